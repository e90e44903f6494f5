"""Marks log records with their job, in the form that `workpulling logs --job` looks for."""

import contextlib
import functools
import io
import json
import logging
import os
import sys
from typing import Any

from ._job import Job, running

_ESCAPES = {code: f"\\x{code:02x}" for code in (*range(0x20), *range(0x7F, 0xA0))}


def log_to_stderr(line: str, job: Job | None = None) -> None:
    """Bypasses the app's log handlers."""
    with contextlib.suppress(OSError):
        os.write(2, f"{_mark_of(job) if job else ''}{line}\n".encode())


def _mark_of(job: Job) -> str:
    return f"[job {job.id.translate(_ESCAPES)}] "


def _mark(line: str, mark: str) -> str:
    """A JSON object gets a member, so that it stays JSON."""
    if line.startswith('{"'):
        with contextlib.suppress(ValueError, RecursionError):
            json.loads(line)
            return f'{line.rstrip()[:-1]},"workpulling":{json.dumps(mark, ensure_ascii=False)}}}'
    return mark + line


class _JobRecord(logging.LogRecord):
    """Marks its text when a formatter asks for it, so that msg and args stay as the app gave them."""

    _job_mark: str

    def _marked(self, text: str) -> str:
        # A QueueHandler makes the formatted text the message of a copy, which is formatted again.
        return "\n".join(line if self._job_mark in line else _mark(line, self._job_mark) for line in text.split("\n"))

    def getMessage(self) -> str:
        return self._marked(super().getMessage())

    def __setattr__(self, name: str, value: Any) -> None:
        is_trace = name in ("exc_text", "stack_info") and isinstance(value, str) and value
        super().__setattr__(name, self._marked(value) if is_trace else value)

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (type(self).__bases__[1], vars(self))


@functools.cache
def _marking(kind: type) -> type:
    """Returns a subclass of the class that the app's record factory has chosen."""
    return type(kind.__name__, (_JobRecord, kind), {})


def _restore(kind: type, attributes: dict[str, object]) -> object:
    record: object = object.__new__(_marking(kind))
    vars(record).update(attributes)
    return record


@functools.cache
def prepare_output() -> None:
    """Makes print write each line at once, and gives log records their job."""
    if isinstance(sys.stdout, io.TextIOWrapper) and not sys.stdout.closed:
        sys.stdout.reconfigure(line_buffering=True)
    make_record = logging.Logger.makeRecord

    # A record factory would run before `extra` is applied, and make extra={"job_id": …} raise KeyError.
    @functools.wraps(make_record)
    def make_job_record(*arguments: Any, **options: Any) -> logging.LogRecord:
        record, job = make_record(*arguments, **options), running.get()
        vars(record).setdefault("job_id", job and job.id)
        if job is not None:
            vars(record)["_job_mark"] = _mark_of(job)
            kind: type = type(record)
            record.__class__ = _marking(kind)
            record.stack_info = record.stack_info  # marks it
        return record

    logging.Logger.makeRecord = make_job_record  # type: ignore[method-assign]

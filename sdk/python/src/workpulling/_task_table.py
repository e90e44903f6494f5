"""What a task declares to its flow's producer, and the table in which a worker announces all its tasks."""

import asyncio
import contextlib
import http
import itertools
import math
import os
import re
from collections.abc import Callable, Mapping
from typing import NamedTuple

from ._codec import JSON, to_json
from ._errors import ConfigurationError, PublicDelay
from ._http import ConnectionPool, Request
from ._job import log

LIMITED = "workpulling-limited"
"""Is "true" in a job's headers if the producer applies its task's declaration."""
APPLIED = "x-workpulling-applied"
"""Names the applied options in a job's headers, unless the producer or the sidecar is older than 0.9."""
OPTIONS = ("concurrency", "startsPerSecond", "onFailure", "attempts")

_POD_SOCKET = "/var/run/workpulling/drain.sock"
_ANSWER_SECONDS = 5
_MAX_TABLE_BYTES = 64 << 10
_MAX_COUNT = 2**31 - 1
_RATE = re.compile(r"([0-9]+(?:\.[0-9]+)?)/(s|sec|second|m|min|minute|h|hour|d|day)")
_SECONDS_BY_INITIAL = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_NOT_APPLIED = "the flow does not apply the task's concurrency, rate, failure task or single attempt yet"
_MAY_REPEAT = (
    "a job of task %s can start again after a crash, although it has attempts=1, "
    "because its producer or this pod's sidecar is older than 0.9; upgrade them"
)


class Parameters(NamedTuple):
    """The names that a task takes. The CLI and the console check jobs against them."""

    required: tuple[str, ...]
    optional: tuple[str, ...]
    others: bool


class Declaration(NamedTuple):
    """The options of a task that only the producer can carry out, and the task's parameters."""

    concurrency: int | None = None
    per: str | None = None
    starts_per_second: float | None = None
    on_failure: str | None = None
    attempts: int | None = None
    parameters: Parameters | None = None

    @property
    def needs_producer(self) -> bool:
        return any((self.concurrency, self.starts_per_second, self.on_failure))

    def is_applied(self, headers: Mapping[str, str]) -> bool:
        """Reports whether a job with these headers may run."""
        if not self.needs_producer and self.attempts != 1:
            return True
        if APPLIED not in headers:
            return not self.needs_producer or headers.get(LIMITED) == "true"
        declared = (self.concurrency, self.starts_per_second, self.on_failure, self.attempts == 1)
        return set(itertools.compress(OPTIONS, declared)) <= set(headers[APPLIED].split(","))

    def entry(self, name: str) -> dict[str, object]:
        names = ("concurrency", "per", "startsPerSecond", "onFailure", "attempts", "parameters")
        members: dict[str, object] = dict(zip(names, self, strict=True))
        if self.parameters is not None:
            members["parameters"] = {member: value for member, value in self.parameters._asdict().items() if value}
        return {"name": name} | {member: value for member, value in members.items() if value is not None}


def table_of(tasks: dict[str, Declaration] | None) -> bytes:
    """Leaves the parameters out of a table that they would make too large."""
    entries = [declaration.entry(name) for name, declaration in (tasks or {}).items()]
    table = {"tasks": entries, "others": tasks is None}
    if len(to_json(table)) > _MAX_TABLE_BYTES:
        for entry in entries:
            entry.pop("parameters", None)
    return to_json(table)


def with_doubt(reason: str, headers: Mapping[str, str]) -> str:
    """Warns whoever would redrive a crashed job that must not repeat, as the producer does after a worker's crash."""
    if "attempts" in headers.get(APPLIED, "").split(","):
        return f"the job may have done its work, and its task has one attempt: {reason}"
    return reason


def declaration_of(
    concurrency: int | None, per: str | None, rate: str | None, on_failure: str | None, attempts: int | None
) -> Declaration:
    """Raises ValueError for a wrong limit."""
    if concurrency is not None and not (type(concurrency) is int and 1 <= concurrency <= _MAX_COUNT):
        raise ValueError(f"concurrency must be a whole number from 1 to {_MAX_COUNT}")
    if per is not None and concurrency is None:
        raise ValueError("per needs a concurrency, such as concurrency=1; a rate always covers the whole task")
    starts = None if rate is None else starts_per_second(rate)
    return Declaration(concurrency, per, starts, on_failure, attempts and min(attempts, _MAX_COUNT))


def starts_per_second(rate: str) -> float:
    parts = _RATE.fullmatch(rate) if isinstance(rate, str) else None
    starts = float(parts[1]) / _SECONDS_BY_INITIAL[parts[2][0]] if parts else 0
    if not 0 < starts < math.inf:
        raise ValueError(f'the rate {rate!r} cannot be read; write a count above 0 and a unit: "2/s", "9/m", "1.5/h"')
    return starts


class Announcer:
    """Tells the sidecar a worker's tasks. tasks returns None if the worker takes jobs of any type."""

    def __init__(self, tasks: Callable[[], dict[str, Declaration] | None]) -> None:
        self.is_due = True
        """The table has changed since the last try, was refused, or had no way to the sidecar."""
        self._tasks = tasks
        self._last_failure = ""
        self._has_warned = False

    def announce(self, job_url: str = "") -> None:
        """Raises ConfigurationError if the sidecar refuses the table.

        An app that the user has started by hand has no socket, so its table stays due until a job brings its URL.
        """
        socket = os.environ.get("WORKPULLING_WORKER_SOCKET")
        if socket or os.path.exists(_POD_SOCKET):
            self._send("http://localhost", socket or _POD_SOCKET)
        elif job_url:
            self._send(job_url)

    def warn_of_repeats(self, task: str) -> None:
        if not self._has_warned:
            self._has_warned = True
            log.warning(_MAY_REPEAT, task)

    async def delay(self, job_url: str) -> PublicDelay:
        """Returns the outcome of a job whose options are not applied. A restarted sidecar needs the table again."""
        try:
            is_announced = await asyncio.to_thread(self._send, job_url)
        except ConfigurationError as error:
            self.is_due = False  # the other tasks go on
            is_announced = self._failed(str(error))
        return PublicDelay(1 if is_announced else 5, _NOT_APPLIED)

    def _send(self, url: str, socket: str | None = None) -> bool:
        """Returns whether the sidecar has the table."""
        self.is_due = False
        table = table_of(self._tasks())
        try:
            with contextlib.closing(ConnectionPool(url, socket)) as pool:
                status, body, _ = pool.send(Request("PUT", "tasks", {"Content-Type": JSON}, table, _ANSWER_SECONDS))
        except ConnectionError as error:
            return self._failed(str(error))
        if status == http.HTTPStatus.BAD_REQUEST:
            self.is_due = True
            raise ConfigurationError(f"the sidecar refuses the tasks: {body.decode(errors='replace').strip()}")
        return status == http.HTTPStatus.NO_CONTENT or self._failed(f"it answered {status}")

    def _failed(self, failure: str) -> bool:
        holds_jobs = any(declaration.needs_producer for declaration in (self._tasks() or {}).values())
        if holds_jobs and failure != self._last_failure:
            self._last_failure = failure
            log.warning("jobs of tasks with limits or on_failure wait until the sidecar takes the tasks: %s", failure)
        return False

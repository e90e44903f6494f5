# mypy: disable-error-code="import-untyped,import-not-found"
"""Retries the storing of a task's result, in the process or thread that ran the task.

Celery publishes a task's retry or successors before it stores the result, so each new run would multiply them.
"""

import contextlib
import dataclasses
import functools
import mmap
import os
import sys
import time
import traceback
from collections.abc import Callable, Iterator
from contextvars import ContextVar
from typing import Any

from billiard.einfo import ExceptionInfo
from celery import exceptions, signals, states
from celery.app import trace
from kombu.exceptions import EncodeError, OperationalError

from .._answer import summary
from .._codec import to_json
from .._django import _close_stale_connections, uses_django
from .._job import log
from .._job_log import JobLog
from .._logs import logging_to, prepare_output, reporting
from .._sidecar import ask_sidecar

_STORE_SECONDS = 300
_FIRST_PAUSE_SECONDS = 0.1
_MAX_PAUSE_SECONDS = 5
_LIMIT_DELAY_SECONDS = 660  # for publishing and then storing
_MAX_PID = 1 << 22
# A byte for each process id, shared with the children of the pool prefork. Only pages in use take memory.
_finishing = mmap.mmap(-1, _MAX_PID)


class Unfinished(Exception):
    """The task has run, but its result is not stored or a successor is not published."""


class NotStarted(BaseException):
    """The backend failed before the task started. Celery would store an Exception as the task's failure."""


@dataclasses.dataclass
class _Run:
    job_url: str | None
    ended: bool = False
    fault: BaseException | None = None
    """Why the job becomes a dead letter, even if Celery handles the error."""
    joining_chord: bool = False
    """Celery counts the task in its chord, in a way that is safe to repeat."""
    body_published: bool = False


_run: ContextVar[_Run | None] = ContextVar("run", default=None)
starting_log: ContextVar[tuple[str, str, int] | None] = ContextVar("starting_log", default=None)
"""The arguments of JobLog for the job whose task the main process is passing to the pool."""


def watch_tasks(pool: Any) -> None:
    """Must be called before the pool starts."""
    apply_async = pool.apply_async
    log_error = trace.TraceInfo._log_error

    def apply_watched(target: Any, args: Any = (), *more: Any, **options: Any) -> Any:
        if target in (trace.fast_trace_task, trace.trace_task_ret):
            return apply_async(_trace_with_log, (starting_log.get(), target, *args), *more, **options)
        return apply_async(target, args, *more, **options)

    def log_as_report(*arguments: Any, **options: Any) -> None:
        with reporting():
            log_error(*arguments, **options)

    pool.apply_async = apply_watched
    trace.TraceInfo._log_error = log_as_report
    signals.task_prerun.connect(_wrap_backends)
    signals.task_internal_error.connect(_on_internal_error)


def delay_time_limits(pool: Any, hub: Any) -> None:
    """Keeps the time limits of a started pool from ending a child that only waits for the backend or the flow."""

    def on_timeout(enforce: Callable[[Any], None], job: Any) -> None:
        if is_finishing(job._worker_pid):
            vars(job).setdefault("_workpulling_limit", time.monotonic() + _LIMIT_DELAY_SECONDS)
        seconds = getattr(job, "_workpulling_limit", 0) - time.monotonic()
        if seconds > 0:
            hub.call_later(seconds, on_timeout, enforce, job)
        elif not job.ready():
            enforce(job)

    children = getattr(pool, "_pool", None)  # only prefork has time limits
    during_shutdown = getattr(children, "_timeout_handler", None)
    for owner in (children, during_shutdown):
        for name in ("on_soft_timeout", "on_hard_timeout"):
            if enforce := getattr(owner, name, None):
                setattr(owner, name, functools.partial(on_timeout, enforce))


def is_finishing(pid: int | None) -> bool:
    """Reports whether a child stores or publishes for a task that has ended."""
    return pid is not None and bool(_finishing[pid])


def is_from_backend(formatted_traceback: str) -> bool:
    calls = ("store_result", "get_task_meta", "on_chord_part_return")
    return any(f", in {call}\n" in formatted_traceback for call in calls)


@contextlib.contextmanager
def publishing() -> Iterator[None]:
    run = _run.get()
    if run is None:
        yield
        return
    with _outside_time_limits(run):
        yield
    run.body_published = run.joining_chord


@contextlib.contextmanager
def _outside_time_limits(run: _Run) -> Iterator[None]:
    pid = os.getpid()
    before = _finishing[pid]
    _finishing[pid] = _has_ended(run)
    try:
        yield
    finally:
        _finishing[pid] = before


def _trace_with_log(log_arguments: tuple[str, str, int] | None, *arguments: Any) -> Any:
    """Adds the log's header to what _trace returns, for TaskRequest. That saves a request for each task."""
    if log_arguments is None:
        return _trace(None, *arguments)
    prepare_output()
    job_log = JobLog(*log_arguments)
    try:
        with logging_to(job_log), contextlib.closing(job_log):
            returned = _trace(job_log.job_url, *arguments)
    except BaseException:
        job_log.send()
        raise
    return (*returned, job_log.header)


def _trace(job_url: str | None, tracer: Callable[..., Any], *arguments: Any) -> Any:
    """Returns what Celery's tracer does: whether the task failed, its result or error, and its duration."""
    run = _Run(job_url)
    token = _run.set(run)
    _finishing[os.getpid()] = False  # a killed child may have had this id
    try:
        try:
            returned = tracer(*arguments)
        except Exception:
            if run.fault is None:
                raise
        if run.fault is not None:
            raise Unfinished(summary(run.fault)) from run.fault
        return returned
    except (Unfinished, NotStarted):
        return True, ExceptionInfo(), 0
    finally:
        _run.reset(token)


def _has_ended(run: _Run) -> bool:
    """Reads the stack, because Celery sends no signal between a task's end and its successors."""
    if not run.ended:
        in_on_error = False
        for frame, _ in traceback.walk_stack(sys._getframe()):
            if frame.f_code.co_qualname == "build_tracer.<locals>.on_error":
                in_on_error = True
            elif frame.f_code.co_qualname == "build_tracer.<locals>.trace_task":
                # The outermost tracer decides, because a task can run another with apply().
                run.ended = in_on_error or frame.f_locals.get("state") == states.SUCCESS
                in_on_error = False
    return run.ended


def _on_internal_error(exception: Exception, request: Any, **_: object) -> None:
    run = _run.get()
    if run is None or request.get("is_eager"):
        return
    if _has_ended(run):
        run.fault = run.fault or exception
    elif is_from_backend("".join(traceback.format_tb(exception.__traceback__))):
        raise NotStarted(summary(exception))


def _wrap_backends(task: Any, **_: object) -> None:
    """Runs before each task, because a thread or a task can have its own backend."""
    for backend in (task.backend, task.app.backend):
        if not hasattr(backend, "_workpulling_wrapped"):
            backend._workpulling_wrapped = True
            _wrap(backend, "store_result", _store_result)
            _wrap(backend, "chord_error_from_stack", _fail_chord)
            # Celery calls these while it publishes a task, a group or a chord.
            for name in ("on_task_call", "add_pending_result", "apply_chord", "set_chord_size"):
                _wrap(backend, name, _retry)
            # Redis keeps a chord's members in a set. A counter could count one twice, and start the body too early.
            if getattr(backend, "_chord_zset", False):
                _wrap(backend, "on_chord_part_return", _join_chord)


def _wrap(backend: Any, name: str, wrapper: Callable[[_Run, Callable[[], Any]], Any]) -> None:
    def wrapped(*arguments: Any, **options: Any) -> Any:
        call = functools.partial(method, *arguments, **options)
        run = _run.get()
        return call() if run is None else wrapper(run, call)

    if hasattr(backend, name):
        method = getattr(backend, name)
        setattr(backend, name, wrapped)


def _retry(run: _Run, call: Callable[[], Any]) -> Any:
    deadline = time.monotonic() + _STORE_SECONDS
    pause = _FIRST_PAUSE_SECONDS
    with _outside_time_limits(run), contextlib.ExitStack() as at_end:
        while True:
            try:
                return call()
            except (EncodeError, OperationalError, exceptions.SoftTimeLimitExceeded, NotImplementedError):
                raise  # the cause is the result, the flow, the task, or a backend without chords
            except Exception as error:
                if run.fault is not None or time.monotonic() >= deadline:
                    if run.ended:
                        run.fault = run.fault or error
                    raise
                if pause == _FIRST_PAUSE_SECONDS:
                    log.warning("the result backend fails; a task waits up to %d s: %s", _STORE_SECONDS, summary(error))
                    # The error's text can quote the result, which the readers of a status may not see.
                    _report(run, f"Warning: the task waits for Celery's result backend ({type(error).__name__})")
                    at_end.callback(_report, run, "")
            time.sleep(pause)
            if uses_django():  # Django keeps a broken connection until the task's end
                _close_stale_connections(in_use=True)
            pause = min(2 * pause, _MAX_PAUSE_SECONDS)


def _report(run: _Run, message: str) -> None:
    """Sets the job's progress message."""
    if run.job_url is not None:
        with contextlib.suppress(ConnectionError):
            ask_sidecar("POST", f"{run.job_url}/progress", to_json({"message": message}), _MAX_PAUSE_SECONDS)


def _store_result(run: _Run, call: Callable[[], Any]) -> Any:
    """Leaves an error of update_state to the task, and one of track_started to a new attempt."""
    return _retry(run, call) if _has_ended(run) else call()


def _join_chord(run: _Run, call: Callable[[], Any]) -> Any:
    run.joining_chord = True
    run.body_published = False
    try:
        return _retry(run, call)
    finally:
        run.joining_chord = False


def _fail_chord(run: _Run, call: Callable[[], Any]) -> Any:
    """Celery fails a chord on any error while it starts the body, and reports the task as a success."""
    error = sys.exception()
    if error is None or isinstance(error, exceptions.ChordError):
        return call()
    functions = [frame.f_code.co_name for frame, _ in traceback.walk_tb(error.__traceback__)]
    if "maybe_throw" in functions or functions[-1] == "join_native":  # the stored error of a member
        return call()
    if run.joining_chord and "apply_async" not in functions:
        if run.body_published:  # only the removal of the chord's keys has failed
            return None
        raise error
    run.fault = run.fault or error
    return call()

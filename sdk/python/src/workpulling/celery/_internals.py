# mypy: disable-error-code="import-untyped,import-not-found"
"""Follows a request in Celery's main process. Read this and _ending.py against the source of each new Celery."""

import contextlib
import os
import signal
import time
from collections.abc import Callable
from typing import Any

import celery
from billiard.einfo import ExceptionInfo, ExceptionWithTraceback
from celery import exceptions
from celery.worker import state
from kombu.exceptions import OperationalError

from .._answer import summary
from .._errors import Cancelled, Delay, Reject
from .._job import Job
from .._logs import logging_to
from ._ending import NotStarted, Unfinished, is_finishing, is_from_backend, starting_log

_KILL_SECONDS = 10
_TRACEBACK_CHARACTERS = 700  # a flow stores 1 KiB of an answer
_BACKEND_DELAY_SECONDS = 5
_RAN = "the task ran, but a step after it failed; a redrive runs it again and repeats its successors"

Outcome = BaseException | None
"""What a handler would raise, or None to confirm the job."""


class Interrupted(Exception):
    """The task has not ended by a fault of its own, so its job runs again."""


def starts_at_most_once(task: Any) -> bool:
    """Reports whether the task or a base class sets acks_late=False itself.

    Task.bind copies the app's setting into a class that has none, but only after it has set __bound__ there.
    """
    if task.acks_late or task.app.conf.task_acks_late:
        return not task.acks_late
    owner = next(base for base in type(task).__mro__ if "acks_late" in vars(base))
    names = [*vars(owner), "__bound__"]
    return owner is not celery.Task and names.index("acks_late") < names.index("__bound__")


class TaskRequest:
    """Reports when one of Celery's requests has really ended, which its acknowledgement does not say."""

    def __init__(self, request: Any, job: Job, on_end: Callable[[Outcome], None]) -> None:
        self.in_pool = False
        self._request = request
        self._job = job
        self._log = job._log
        self._log_arguments = (job.id, job._log.job_url, job._max_log_bytes)
        self._on_end = on_end
        self._kill_at: float | None = None
        self._execute = request.execute_using_pool
        self._on_success = request.on_success
        self._on_failure = request.on_failure
        request.execute_using_pool = self._execute_using_pool
        request.on_success = self._returned
        request.on_failure = self._failed
        request.on_timeout = logging_to(self._log)(request.on_timeout)

    def ignore_eta(self) -> None:
        self._request._eta = None

    def discard(self) -> None:
        """Keeps a request that is not in the pool from starting."""
        self._request._already_revoked = True
        state.task_ready(self._request)

    def fail_unstarted(self, reason: str) -> None:
        """Ends the task as after the loss of its child, so that its result, errbacks and chord learn of it."""
        request = self._request
        self.discard()
        try:
            error = exceptions.WorkerLostError(reason)
            request.task.backend.mark_as_failure(
                request.id, error, request=request._context, store_result=request.store_errors
            )
        finally:
            self._on_end(Reject(reason))

    def stop(self, pool: Any, revoke: bool) -> None:
        """Is called repeatedly until the request has ended. Without revoke, the result is left to a later attempt."""
        request = self._request
        if not self.in_pool:
            self.discard()
            self._on_end(Cancelled("the job ended before its task started"))
        elif request.worker_pid in (None, os.getpid()):  # no child has accepted it yet, or it runs on a thread
            return
        elif self._kill_at is None:
            self._kill_at = time.monotonic() + _KILL_SECONDS
            self._job._note_interruption()  # the task may catch the signal, and return
            request._already_cancelled = True
            pool.terminate_job(request.worker_pid, signal.SIGTERM)
        else:
            if time.monotonic() > self._kill_at:
                pool.terminate_job(request.worker_pid, signal.SIGKILL)
            return
        if revoke:
            request._announce_revoked("cancelled", self.in_pool, signal.SIGTERM, False)

    def _execute_using_pool(self, pool: Any, **options: Any) -> Any:
        self.in_pool = True
        token = starting_log.set(self._log_arguments)
        try:
            result = self._execute(pool, **options)
        except exceptions.TaskRevokedError:
            self._on_end(None)
            raise
        except Exception:  # the pool solo raises an error outside the task here
            return self._failed(ExceptionInfo())
        finally:
            starting_log.reset(token)
        with contextlib.suppress(AttributeError):  # the pool of threads has no callback for an error outside the task
            result.f.add_done_callback(self._thread_ended)
        return result

    def _thread_ended(self, future: Any) -> None:
        if not future.cancelled() and (error := future.exception()):
            self._failed(ExceptionInfo((type(error), error, error.__traceback__)))

    def _returned(self, returned: Any, **options: Any) -> None:
        if isinstance(returned, ExceptionInfo):  # sys.exit in the pools threads and solo
            return self._failed(returned)
        failed, value, seconds, self._log.header = returned
        outcome = self._outcome_of(value, value.internal) if failed else None
        try:
            with logging_to(self._log):
                self._on_success((failed, value, seconds), **options)
        finally:
            self._on_end(outcome)

    def _failed(self, info: Any, *arguments: Any, **options: Any) -> None:
        outcome = self._outcome_of(info, info.internal or not options.get("return_ok"))
        try:
            if isinstance(outcome, Interrupted | Cancelled) or info.type is NotStarted:  # Celery would store a failure
                state.task_ready(self._request)
            else:
                with logging_to(self._log):
                    self._on_failure(info, *arguments, **options)
        finally:
            self._on_end(outcome)

    def _outcome_of(self, info: Any, outside_task: bool) -> Outcome:
        request, task = self._request, self._request.task
        # Retry has an attribute exc too, so the wrapper is recognized by its type.
        error = info.exception.exc if isinstance(info.exception, ExceptionWithTraceback) else info.exception
        report = f"{summary(error)[:250]}\n{info.traceback[-_TRACEBACK_CHARACTERS:]}"
        if self._kill_at is not None:
            return Cancelled("the task's child was ended")
        if request._already_revoked or isinstance(error, exceptions.Retry | exceptions.Ignore):
            return None
        match error:
            case exceptions.Reject(requeue=True) if task.acks_late:
                return Delay(reason="the task has asked to be requeued")
            case Unfinished():
                return Reject(f"{_RAN}: {str(error)[:_TRACEBACK_CHARACTERS]}")
            case exceptions.Reject(reason=OperationalError() as cause):  # retry could not publish
                return Reject(f"{_RAN}: {summary(cause)[:_TRACEBACK_CHARACTERS]}")
            case exceptions.TimeLimitExceeded() if is_finishing(request.worker_pid):
                return Reject(f"{_RAN}: the result backend or the flow did not answer")
            case NotStarted() if starts_at_most_once(task):  # only a delay removes the marker of its start
                return Delay(_BACKEND_DELAY_SECONDS, summary(error)[:250])
            case NotStarted():
                runs_again = True
            case exceptions.Terminated():  # a cold shutdown sets no flag if the backend fails during it
                runs_again = request.id not in state.revoked
            case exceptions.WorkerLostError() | SystemExit():
                is_stopping = state.should_stop is not None or state.should_terminate is not None
                runs_again = is_stopping or (task.acks_late and task.reject_on_worker_lost)
            case exceptions.TimeLimitExceeded():
                acks = getattr(task, "acks_on_timeout", None)  # since Celery 5.7
                runs_again = task.acks_late and not (task.acks_on_failure_or_timeout if acks is None else acks)
            case _:  # Celery stores the state of an expired or revoked task before a pool accepts it
                runs_again = request.worker_pid is None and outside_task and is_from_backend(info.traceback)
        return Interrupted(report) if runs_again else Reject(report)

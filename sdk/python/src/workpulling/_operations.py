"""The operations on one job, and the retries that all requests share."""

import base64
import dataclasses
import datetime
import math
import random
import threading
import time
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple, TypedDict
from urllib.parse import quote

from . import _codec
from ._connection import MAX_LONG_POLLS, Steps
from ._errors import (
    RETRIED_STATUSES,
    InvalidRequest,
    JobCancelled,
    JobFailed,
    NotFinished,
    NotFound,
    Reject,
    ResultUnavailable,
    Unavailable,
    WorkpullingError,
    error_of,
)
from ._http import NotConnected, Request, Response, SilentConnection
from ._job import calling_job, log
from ._warning import EndedJobLog, WarningLog

# A connection to a lost node stays open and silent, while new ones may already reach a standby.
REPEAT_SECONDS = 5
# A long poll ends before the idle timeouts of common proxies.
_POLL_SECONDS = 25
# The first polls are shorter, because a warning about a failing job arrives at the end of one.
_FIRST_POLL_SECONDS = 5
_LOOK_UPS_PER_SECOND = 250
_WARNING_SECONDS = 10
# A token that has just rotated, or a pod that has just started, is accepted a moment later.
_UNAUTHORIZED_RETRIES = 4
# With any other problem, the intake says that it has changed nothing. A proxy's answer has none.
_UNDECIDED_PROBLEMS = (None, "unavailable", "internal")
PAGE_JOBS = 1000
_NOT_READ_YET = (
    "the flow does not know the job {}: its transaction is open or was rolled back, "
    "its row waits in the outbox, or it ended too long ago; "
    "`workpulling status` shows the flow's source"
)
_WAIT_IN_JOB = (
    "a job must not wait for jobs of its own flow {}, because the pool stops once all slots do so; "
    "use task.batch(items, then=other.prepare(...)), or give the App or Client allow_wait_in_job=True"
)

Phase = Literal["scheduled", "blocked", "runnable", "running"]
State = Phase | Literal["retrying", "succeeded", "failed", "cancelled", "dropped"]
"""The word that also selects a job in a filter."""
HttpState = Literal["stored", "confirmed", "cancelled", "dead-lettered", "dropped"]

_FINAL_STATES: dict[str, State] = {"confirmed": "succeeded", "dead-lettered": "failed"}


def job_path(id: str) -> str:
    return f"jobs/{quote(id, safe='')}"


def _batch_path(name: str) -> str:
    return f"batches/{quote(name, safe='')}"


def close_request(batch: str) -> Request:
    return Request("POST", f"{_batch_path(batch)}/close?create=true")


def checked_text(name: str, text: str) -> str:
    """Refuses text that a header would change or cannot carry."""
    if not isinstance(text, str) or not text or text != text.strip() or not text.isprintable():
        raise InvalidRequest(f"the {name} {text!r} must be printable text without spaces around it")
    return text


def _time_of(text: str | None) -> datetime.datetime | None:
    return datetime.datetime.fromisoformat(text) if text else None


def _state_of(job: Mapping[str, Any]) -> State:
    state: State = _FINAL_STATES.get(job["state"], job["state"])
    if job["state"] != "stored":
        return state
    phase: Phase = job.get("phase") or "runnable"
    has_failed = job["attempts"] > 0 or "reason" in job.get("lastFailure", {})
    return "retrying" if has_failed and phase != "running" else phase


class JobOptions(TypedDict, total=False):
    """The options that submit and map share. None is the default of each."""

    key: str | None
    priority: Literal["high", "normal", "low"] | None
    delay: float | datetime.timedelta | None
    not_before: datetime.datetime | None
    expires: float | datetime.timedelta | datetime.datetime | None
    replace: bool | None
    content_type: str | None


def option_headers(options: JobOptions) -> dict[str, str]:
    if unknown := options.keys() - JobOptions.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)}")
    headers = {}
    for name, value in options.items():
        if value is None or value is False or name == "content_type":
            continue
        if name == "replace":
            text = "true"
        elif name in ("key", "priority"):
            text = quote(str(value), safe="")
        elif isinstance(value, datetime.datetime):
            text = value.astimezone(datetime.UTC).isoformat()
        elif isinstance(value, datetime.timedelta | int | float):
            text = f"{max(0, value.total_seconds() if isinstance(value, datetime.timedelta) else value):.3f}s"
        else:
            text = str(value)
        headers["Workpulling-" + name.replace("_", "-").title()] = text
    return headers


@dataclasses.dataclass(frozen=True)
class JobStatus:
    """A job as its flow sees it. attempts counts the failed ones, and details is the intake's whole answer.

    Only a finished job has started_at, ended_at and duration. What the flow does not know is None.
    """

    id: str
    state: State
    phase: Phase | None
    attempts: int
    reason: str | None
    percent: float | None
    message: str | None
    details: Mapping[str, Any] = dataclasses.field(repr=False)
    type: str | None = None
    key: str | None = None
    worker: str | None = None
    stored_at: datetime.datetime | None = None
    started_at: datetime.datetime | None = None
    ended_at: datetime.datetime | None = None
    duration: float | None = None
    """The seconds that the last attempt of a finished job took."""

    @property
    def finished(self) -> bool:
        """The job has succeeded or failed, or was cancelled or dropped."""
        return bool(self.details["state"] != "stored")

    @classmethod
    def _of(cls, job: Mapping[str, Any]) -> "JobStatus":
        progress = job.get("progress", {})
        reason = job.get("reason") or job.get("lastFailure", {}).get("reason")
        return cls(
            job["id"],
            _state_of(job),
            job.get("phase"),
            job["attempts"],
            reason,
            progress.get("percent"),
            progress.get("message"),
            job,
            type=job.get("type"),
            key=job.get("key"),
            worker=job.get("worker"),
            stored_at=_time_of(job.get("storedAt")),
            started_at=_time_of(job.get("startedAt")),
            ended_at=_time_of(job.get("endedAt")),
            duration=job.get("durationSeconds"),
        )


class ResultPage(NamedTuple):
    """Entries of a batch's results."""

    items: list[dict[str, Any]]
    next: int | None
    """The last position, if more follow."""
    total: int
    """The batch's size."""


def outcome_of(item: dict[str, Any]) -> _codec.Result | WorkpullingError:
    """Returns the result or the error of an entry of a batch's results."""
    id = item["id"]
    if item["state"] == "stored":
        return NotFinished(f"the job {id} waits or runs", problem="not-finished", job_id=id)
    if item["state"] == "unknown":
        return ResultUnavailable(f"the flow no longer knows how the job {id} ended", job_id=id)
    if item["state"] == "cancelled":
        return JobCancelled(f"the job {id} was cancelled", problem="cancelled", job_id=id)
    if item["state"] != "confirmed":
        detail = f"the job {id} is {item['state']}: {item.get('reason', '')}".removesuffix(": ")
        return JobFailed(detail, problem="dead-lettered", job_id=id)
    if "error" in item:
        return ResultUnavailable(item["error"], job_id=id)
    body = item["result"].encode() if "result" in item else base64.b64decode(item.get("resultBase64", ""))
    return _codec.Result(body, item.get("contentType", ""))


def decode_outcome(outcome: _codec.Result | WorkpullingError, job_id: str) -> Any:
    """Returns a result as its content type describes it, and an error as it is."""
    return outcome if isinstance(outcome, WorkpullingError) else _codec.decode_result(*outcome)


def _retry_after(response: Response) -> float:
    text = response.headers.get("retry-after", "")
    return float(text) if text.isdecimal() else 0


def _seconds_left(deadline: float | None) -> float:
    return math.inf if deadline is None else deadline - time.monotonic()


class _Wait:
    def __init__(self, timeout: float | None, from_outbox: bool = False) -> None:
        self.from_outbox = from_outbox
        self.began = time.monotonic()
        self.deadline = None if timeout is None else self.began + timeout


class Flow:
    def __init__(self, name: str, retry_for: float, allow_wait_in_job: bool = False) -> None:
        self.name = name
        self.retry_for = retry_for
        self.ended_jobs = EndedJobLog(name)
        self._allow_wait_in_job = allow_wait_in_job
        self._next_warning = 0.0
        self._job_warnings = WarningLog(name)
        self._long_polls = threading.Semaphore(MAX_LONG_POLLS)
        self._pausing: set[_Wait] = set()

    def pause(self, tries: int, cause: object, retry_after: float) -> float:
        """Returns the seconds before a request is repeated, and warns if it has failed for a while."""
        if tries > 3 or retry_after * tries > 1:
            self._warn_of_retry(cause)
        # Jitter keeps clients from returning at the same moment.
        return (retry_after or min(0.05 * 2.0 ** min(tries, 6), 2)) * random.uniform(1, 1.25)

    def _warn_of_retry(self, cause: object) -> None:
        if time.monotonic() >= self._next_warning:
            self._next_warning = time.monotonic() + _WARNING_SECONDS
            log.warning("flow %s: trying again: %s", self.name, cause)

    def send(self, request: Request, job_id: str | None = None, deadline: float | None = None) -> Steps[Response]:
        """Returns a successful response. It repeats the request until the deadline, or else for retry_for."""
        response, _ = yield from self.exchange(request, job_id, deadline)
        return response

    def exchange(self, request: Request, job_id: str | None, deadline: float | None) -> Steps[tuple[Response, bool]]:
        """Is send, but also returns whether an earlier try may have had its effect."""
        if deadline is None:
            deadline = time.monotonic() + self.retry_for
        tries = unauthorized = 0
        may_repeat = request.repeats
        is_resent = False
        while True:
            tries += 1
            retry_after = 0.0
            try:
                try:
                    response = yield request._replace(timeout=REPEAT_SECONDS) if may_repeat else request
                except SilentConnection:
                    if not may_repeat:
                        raise
                    # The producer may only be slow, so this repeat does not depend on retry_for.
                    may_repeat = False
                    is_resent = True
                    response = yield request._replace(reconnect=True)
            except ConnectionError as failure:
                error: WorkpullingError = Unavailable(str(failure), job_id=job_id)
                is_resent |= not isinstance(failure, NotConnected)
            else:
                if response.is_success:
                    return response, is_resent
                problem = _codec.decode_result(response.content, _codec.JSON)
                self._job_warnings.report(problem)
                error = error_of(response.status_code, problem, job_id)
                unauthorized += response.status_code == 401
                if response.status_code not in RETRIED_STATUSES and not (
                    response.status_code == 401 and unauthorized <= _UNAUTHORIZED_RETRIES
                ):
                    raise error
                retry_after = _retry_after(response)
                is_resent |= error.problem in _UNDECIDED_PROBLEMS
            pause, left = self.pause(tries, error, retry_after), _seconds_left(deadline)
            # A request that its own deadline cuts off would only hide this error.
            if left <= (retry_after if request.deadline is None else pause):
                raise error
            yield min(pause, left)

    def batch(self, name: str, query: str = "") -> Steps[Any]:
        return (yield from self.send(Request("GET", _batch_path(name) + query))).json()

    def batch_page(self, name: str, after: int, limit: int = PAGE_JOBS) -> Steps[ResultPage]:
        page = (yield from self.send(Request("GET", f"{_batch_path(name)}/results?after={after}&limit={limit}"))).json()
        return ResultPage(page["items"], page.get("next"), page.get("total", 0))

    def _poll(self, id: str, route: str, wait: _Wait, limit: float = _POLL_SECONDS) -> Steps[Response]:
        """Waits for a job's end until the deadline, but for one long poll at most."""
        path, deadline = job_path(id) + route, wait.deadline
        seconds = min(max(_seconds_left(deadline), 0.001), limit)
        if not self._long_polls.acquire(blocking=False):
            # Further waits repeat a plain look-up, more slowly as they age and as their number grows.
            self._pausing.add(wait)
            try:
                pause = min(time.monotonic() - wait.began, len(self._pausing) / _LOOK_UPS_PER_SECOND)
                yield min(max(pause, 0.05), seconds)
            finally:
                self._pausing.discard(wait)
            return (yield from self.send(Request("GET", path), id, deadline))
        try:
            seconds = min(seconds, max(_FIRST_POLL_SECONDS, (time.monotonic() - wait.began) / 2))
            request = Request("GET", f"{path}?wait=confirmed&timeout={seconds:.3f}s", timeout=seconds + 10, long=True)
            return (yield from self.send(request, id, deadline))
        finally:
            self._long_polls.release()

    def _poll_until_known(self, id: str, route: str, wait: _Wait) -> Steps[Response]:
        """Is _poll, but waits until the flow is up and has read the job, if that was submitted in a transaction."""
        while True:
            try:
                return (yield from self._poll(id, route, wait))
            except (NotFound, Unavailable) as error:
                is_unknown = error.problem == "not-found"
                is_temporary = is_unknown or isinstance(error, Unavailable)
                if not is_temporary or not wait.from_outbox:
                    raise
                cause: WorkpullingError = error
            if is_unknown:
                cause = NotFinished(_NOT_READ_YET.format(id), problem="not-finished", job_id=id)
            waited, left = time.monotonic() - wait.began, _seconds_left(wait.deadline)
            if left <= 0:
                raise cause
            if waited > _WARNING_SECONDS:
                self._warn_of_retry(cause)
            yield min(0.01 + waited / 4, 1, left)

    def _send_about(self, id: str, request: Request, from_outbox: bool) -> Steps[Response]:
        try:
            return (yield from self.send(request, id))
        except NotFound as error:
            if error.problem != "not-found" or not from_outbox:
                raise
            raise NotFound(_NOT_READ_YET.format(id), problem=error.problem, job_id=id) from None

    def status(self, id: str, from_outbox: bool = False) -> Steps[JobStatus]:
        return JobStatus._of((yield from self._send_about(id, Request("GET", job_path(id)), from_outbox)).json())

    def has_ended(self, id: str, seconds: float) -> Steps[bool]:
        """Waits for up to seconds, and returns whether the job has ended."""
        response = yield from self._poll(id, "", _Wait(None), seconds)
        return bool(response.json()["state"] != "stored")

    def _forbids_wait(self) -> bool:
        job = calling_job()
        is_in_own_job = job is not None and job.flow == self.name
        return is_in_own_job and not self._allow_wait_in_job

    def check_wait(self) -> None:
        """Rejects the calling job if it is of this flow. A retry would submit its children again, and fail again."""
        if self._forbids_wait():
            raise Reject(_WAIT_IN_JOB.format(self.name))

    def _check_wait_for(self, id: str, timeout: float | None, from_outbox: bool) -> Steps[None]:
        """Is check_wait, but allows a call that returns at once."""
        if timeout == 0 or not self._forbids_wait():
            return
        try:
            has_ended = (yield from self.status(id)).finished
        except NotFound:
            has_ended = not from_outbox
        if not has_ended:
            self.check_wait()

    def wait(self, id: str, timeout: float | None, from_outbox: bool = False) -> Steps[JobStatus]:
        yield from self._check_wait_for(id, timeout, from_outbox)
        wait = _Wait(timeout, from_outbox)
        while not (status := JobStatus._of((yield from self._poll_until_known(id, "", wait)).json())).finished:
            self._job_warnings.report(status.details)
            if _seconds_left(wait.deadline) <= 0:
                raise NotFinished(
                    f"the job {id} is {status.state} after {timeout:g} s", problem="not-finished", job_id=id
                )
        return status

    def result(self, id: str, timeout: float | None, from_outbox: bool = False) -> Steps[_codec.Result]:
        yield from self._check_wait_for(id, timeout, from_outbox)
        wait = _Wait(timeout, from_outbox)
        while True:
            try:
                response = yield from self._poll_until_known(id, "/result", wait)
            except NotFinished:
                if _seconds_left(wait.deadline) <= 0:
                    raise
            else:
                return _codec.Result(response.content, response.headers.get("content-type", ""))

    def cancel(self, id: str, from_outbox: bool = False) -> Steps[bool]:
        return self._change(id, Request("DELETE", job_path(id)), from_outbox)

    def retry(self, id: str, from_outbox: bool = False) -> Steps[bool]:
        return (yield from self._change(id, Request("POST", f"{job_path(id)}/retry"), from_outbox))

    def _change(self, id: str, request: Request, from_outbox: bool) -> Steps[bool]:
        """Returns False if the job had finished."""
        try:
            yield from self._send_about(id, request, from_outbox)
        except InvalidRequest as error:
            if error.problem == "already-finished":
                return False
            raise
        return True

    def cancel_batch(self, name: str) -> Steps[None]:
        after = 0
        while after is not None:
            response = yield from self.send(Request("POST", f"{_batch_path(name)}/cancel?after={after}"))
            after = response.json().get("next")

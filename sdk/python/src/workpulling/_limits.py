"""The limits of a task, and their declaration to the sidecar as an attempt starts."""

import datetime
from typing import NamedTuple

from ._codec import JSON, decode_result, to_json
from ._errors import Cancelled, Delay
from ._job import Job, log
from ._sidecar import aask_sidecar

Duration = float | datetime.timedelta

_MIN_SECONDS = 0.001
_MAX_SECONDS = 86400
_FAILED = "the task's limits were not declared, because PUT /limits failed: {}"


class Limits(NamedTuple):
    attempts: int | None
    declaration: bytes


def limits_of(
    attempts: int | None, timeout: Duration | None, backoff: tuple[Duration, Duration] | None
) -> Limits | None:
    """Returns None for a task without limits, and raises ValueError for a wrong one."""
    members: dict[str, float] = {}
    if attempts is not None:
        if type(attempts) is not int or attempts < 1:
            raise ValueError("attempts must be a whole number of at least 1")
        members["maxAttempts"] = attempts
    if timeout is not None:
        members["timeoutSeconds"] = _checked_seconds("timeout", timeout)
    if backoff is not None:
        if not isinstance(backoff, tuple | list) or len(backoff) != 2:
            raise ValueError("backoff must be the first and the longest pause in seconds, such as (10, 600)")
        first, longest = (_checked_seconds("each pause of backoff", pause) for pause in backoff)
        if first > longest:
            raise ValueError("backoff must start with the shorter pause, such as (10, 600)")
        members |= {"initialBackoffSeconds": first, "maxBackoffSeconds": longest}
    return Limits(attempts, to_json(members)) if members else None


def _checked_seconds(name: str, value: Duration) -> float:
    seconds = value.total_seconds() if isinstance(value, datetime.timedelta) else value
    if isinstance(seconds, bool) or not isinstance(seconds, int | float) or not _MIN_SECONDS <= seconds <= _MAX_SECONDS:
        raise ValueError(f"{name} must be a number of seconds from {_MIN_SECONDS} to {_MAX_SECONDS}")
    return seconds


class LimitSender:
    """Declares the limits of one worker's tasks."""

    def __init__(self) -> None:
        self._warned_tasks: set[str] = set()

    async def declare(self, limits: Limits, job: Job) -> None:
        """Returns once the sidecar has the limits. Raises Cancelled if the attempt is over, and else Delay."""
        if limits.attempts is not None and job.attempt >= limits.attempts:
            job.last_attempt = True
        url = job.headers.get("workpulling-job-url")  # run_job has none
        if url:
            await self._send(f"{url}/limits", limits, job)

    async def _send(self, url: str, limits: Limits, job: Job) -> None:
        try:
            status, body, _ = await aask_sidecar("PUT", url, limits.declaration)
        except ConnectionError as error:
            # Without its limits, a task that allows one attempt could be retried after a timeout or a crash.
            raise Delay(1, _FAILED.format(error)) from None
        match status:
            case 200:
                answer = decode_result(body, JSON)
                warning = answer.get("warning") if isinstance(answer, dict) else None
                if warning and job.type not in self._warned_tasks:
                    self._warned_tasks.add(job.type)
                    log.warning("task %s: %s", job.type, warning)
            case 410:
                job._cancel()
                raise Cancelled("the attempt ended before its task started")
            case _:
                raise Delay(1, _FAILED.format(body.decode(errors="replace").strip()))

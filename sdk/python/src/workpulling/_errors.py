"""The exceptions that end a job in a worker, and the errors of a client."""

import math
import re

MAX_DELAY_DAYS = 3650


class Reject(Exception):
    """Raise it for a job that can never succeed. The job becomes a dead letter at once."""


class Delay(Exception):
    """Raise it to run the job again later, without using an attempt. More than 3650 days raise ValueError."""

    def __init__(self, seconds: float = 1, reason: str = "") -> None:
        super().__init__(seconds, reason)
        if seconds > MAX_DELAY_DAYS * 86400:
            raise ValueError(f"a Delay is at most {MAX_DELAY_DAYS} days, and not {seconds:g} seconds")
        # Any other value would make Retry-After invalid, and the delay a failure.
        self.seconds = math.ceil(max(1, seconds))
        self.reason = reason

    def __str__(self) -> str:
        return self.reason or f"{self.seconds} s"


class PublicDelay(Delay):
    """Its reason is ASCII and quotes no payload, so the flow's status and logs may show it."""


class UnknownTask(PublicDelay):
    """The worker lacks the job's task."""


def decision_in(error: BaseException, outer: tuple[BaseException, ...] = ()) -> Reject | Delay | None:
    """Returns the Reject or Delay that an error is or has as its cause. A group needs one in every leaf.

    Of several, a Reject takes precedence, and then the longest Delay.
    """
    if isinstance(error, Reject | Delay):
        return error
    if any(error is seen for seen in outer):  # causes can form a cycle
        return None
    if not isinstance(error, BaseExceptionGroup):
        return None if error.__cause__ is None else decision_in(error.__cause__, (*outer, error))
    found = (decision_in(inner, (*outer, error)) for inner in error.exceptions)
    decisions = [decision for decision in found if decision is not None]
    if len(decisions) < len(error.exceptions):
        return None
    return max(decisions, key=lambda decision: decision.seconds if isinstance(decision, Delay) else math.inf)


def first_failure_in(error: BaseException) -> BaseException:
    """Returns the first leaf of a group that is no decision, because all groups have much the same message."""
    if not isinstance(error, BaseExceptionGroup):
        return error
    return first_failure_in(next(inner for inner in error.exceptions if decision_in(inner) is None))


class Cancelled(BaseException):
    """The job was cancelled, or this attempt no longer holds it.

    It is no Exception, because a handler that caught it by accident would confirm unfinished work.
    """


class WorkpullingError(Exception):
    """An error of a client. problem is the last part of the type of the intake's answer, if there was one."""

    def __init__(self, message: str, *, problem: str | None = None, job_id: str | None = None) -> None:
        super().__init__(message)
        self.problem = problem
        self.job_id = job_id


class JobFailed(WorkpullingError):
    """The job is a dead letter, or was dropped as one."""


class JobCancelled(WorkpullingError):
    """The job was cancelled."""


class NotFinished(WorkpullingError, TimeoutError):
    """The timeout has passed, and the job still waits or runs."""


class ResultUnavailable(WorkpullingError):
    """The flow keeps no results, or this one has expired, was erased or was too large.

    If JSON could not hold the result, problem is "result-omitted". The message then has the type and the place, but
    no values. Dict keys appear only if they look like identifiers.
    """


class IdReused(WorkpullingError):
    """Nothing was stored, because the id is that of another job.

    That job has another payload, was cancelled or has failed, or has started and can no longer be replaced.
    """


class InvalidRequest(WorkpullingError):
    """The job or an option breaks a rule, so a repeat cannot help."""


class NotFound(WorkpullingError):
    """The flow or the job is not known."""


class AccessDenied(WorkpullingError):
    """The token is not accepted, or its account lacks a right."""


class Unavailable(WorkpullingError):
    """The flow did not answer or took no jobs for too long. A submitted job may be stored."""

    batch: str | None = None
    """The name of the batch that a task's batch has left incomplete. Its option resume takes it."""


class ConfigurationError(WorkpullingError):
    """The client cannot tell where the flow is, or cannot read its token or CA. Or a sidecar refuses the tasks."""


class InvalidSignature(WorkpullingError):
    """A callback is not signed with the secret, or is too old."""


_BY_PROBLEM: dict[str, type[WorkpullingError]] = {
    "dead-lettered": JobFailed,
    "cancelled": JobCancelled,
    "batch-cancelled": JobCancelled,
    "not-finished": NotFinished,
    "results-off": ResultUnavailable,
}
_BY_STATUS: dict[int, type[WorkpullingError]] = {
    401: AccessDenied,
    403: AccessDenied,
    404: NotFound,
    410: ResultUnavailable,
    422: IdReused,
}
RETRIED_STATUSES = frozenset({408, 429, 500, 502, 503, 504})
# The SDK sends only names that a producer of its own release knows.
_UNKNOWN_NAME = re.compile(
    r'option workpulling-\S+ is unknown|parameter "\S+" is not one of|Unique must be true or false$'
)


def error_of(status: int, problem: object, job_id: str | None) -> WorkpullingError:
    """Returns the error for an answer. problem is its JSON, which a proxy's answer may lack."""
    members = problem if isinstance(problem, dict) else {}
    name = str(members.get("type", "")).rpartition("/")[2]
    title, detail = str(members.get("title", "")), str(members.get("detail", ""))
    text = detail if title.lower() in detail.lower() else f"{title}: {detail}".removesuffix(": ")
    if status == 400 and _UNKNOWN_NAME.search(detail):
        text = f"the producer is older than this SDK, so upgrade the flow: {text}"
    fallback = Unavailable if status in RETRIED_STATUSES else InvalidRequest
    kind = _BY_PROBLEM.get(name) or _BY_STATUS.get(status, fallback)
    return kind(text or f"the server answered {status}", problem=name or None, job_id=job_id)

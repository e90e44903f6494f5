"""Counts, lists and retries the jobs of a flow."""

import dataclasses
import datetime
from typing import Literal, TypedDict
from urllib.parse import urlencode

from ._connection import Steps
from ._errors import AccessDenied, Unavailable
from ._http import Request, Response
from ._operations import PAGE_JOBS, Flow, HttpState, JobStatus, State, checked_text

# A larger number is a Unix time, which as an age would select every job.
_MAX_AGE_SECONDS = 1_000_000_000


@dataclasses.dataclass(frozen=True)
class JobCounts:
    """The unfinished jobs of a flow or a task by phase, and its dead letters."""

    scheduled: int
    blocked: int
    runnable: int
    running: int
    dead_letters: int


class RetryFilter(TypedDict, total=False):
    """Selects the jobs that match all members. since is a time, or how long ago, in seconds or as a timedelta."""

    type: str | None
    key: str | None
    since: float | datetime.timedelta | datetime.datetime | None


class JobFilter(RetryFilter, total=False):
    """Selects jobs like RetryFilter, and by any state or phase."""

    state: State | HttpState | Literal["unfinished"] | None


RetryState = Literal["retrying", "failed", "dead-lettered"]


def query_of(filter: JobFilter) -> dict[str, str]:
    if unknown := filter.keys() - JobFilter.__annotations__.keys():
        raise TypeError(f"unknown option {min(unknown)}")
    task: object = filter.get("type")
    if not isinstance(task, str | None):
        raise TypeError(f"type must be a task's name, and not {task!r}")
    query = {name: str(value) for name, value in filter.items() if value is not None}
    if (since := filter.get("since")) is not None:
        query["since"] = _start_of(since).astimezone(datetime.UTC).isoformat()
    return query


def _start_of(since: object) -> datetime.datetime:
    match since:
        case datetime.datetime():
            return since
        case datetime.timedelta():
            return datetime.datetime.now(datetime.UTC) - since
        case int() | float() if 0 <= since <= _MAX_AGE_SECONDS:
            return _start_of(datetime.timedelta(seconds=since))
    raise TypeError(f"since must be a datetime, or how long ago as a timedelta or in seconds, and not {since!r}")


def count_jobs(flow: Flow, type: str | None) -> Steps[JobCounts]:
    if type is None:
        status = (yield from _browse(flow, "status")).json()
        if (counts := status.get("counts")) is None:
            raise Unavailable(f"flow {flow.name} has no counts in the state {status['state']}; try again later")
    else:
        counts = (yield from _browse(flow, "counts?" + urlencode({"type": checked_text("type", type)}))).json()
    return JobCounts(*(counts[name] for name in ("scheduled", "blocked", "runnable", "running", "deadLetters")))


def job_page(flow: Flow, query: dict[str, str], after: int) -> Steps[tuple[list[JobStatus], int | None]]:
    """Returns a page, which can be empty, and the position of the next one if there is one."""
    page = (yield from _browse(flow, "jobs?" + urlencode(query | {"after": after, "limit": PAGE_JOBS}))).json()
    return [JobStatus._of(job) for job in page["items"]], page.get("next")


def retry_jobs(flow: Flow, query: dict[str, str]) -> Steps[int]:
    retried = forbidden = 0
    after: int | None = 0
    while after is not None:
        page = (yield from _browse(flow, "retries?" + urlencode(query | {"after": after}), "POST")).json()
        retried += page["retried"]
        forbidden += page["forbidden"]
        after = page.get("next")
    if forbidden:
        raise AccessDenied(
            f"retried {retried} of the jobs, but not {forbidden} from schedules or other accounts, "
            "which need the verb update; an admin can use `workpulling jobs retry`",
            problem="forbidden",
        )
    return retried


def _browse(flow: Flow, path: str, method: str = "GET") -> Steps[Response]:
    try:
        return (yield from flow.send(Request(method, path)))
    except AccessDenied as error:
        if error.problem != "forbidden":
            raise
        advice = f"run `workpulling connect {flow.name}` for this app, or set jobsMaySubmit in its pool"
        raise AccessDenied(f"{error}; {advice}", problem=error.problem) from None

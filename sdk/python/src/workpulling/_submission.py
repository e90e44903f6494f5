"""Submits one job."""

import hashlib
import re
import time
import uuid
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple, Unpack
from urllib.parse import quote, unquote

from . import _codec
from ._connection import Steps
from ._errors import AccessDenied, IdReused, InvalidRequest, NotFound
from ._http import Request
from ._job import DEFAULT_TYPE, calling_job
from ._operations import Flow, JobOptions, checked_text, job_path, option_headers
from ._tracing import trace_headers
from ._warning import UNSUCCESSFUL_STATES, describe_ended_job

_UNIQUE_ADVICE = "to run a task after the last of several changes, use the option unique instead of id and replace"
_MAX_UNIQUE_NAME_BYTES = 256
_MAX_ID_BYTES = 256
APP_OWNER = "%app"
HASH_PREFIX = "|sha256|"
FULL_ID = re.compile(r"(\|[^|]+|batches/[^|]+)\|.")
"""Matches the start of the full id of a job that an SDK has submitted, by itself or as a member of a batch."""


class _Receipt(NamedTuple):
    """The intake's answer to a submission."""

    id: str
    state: str
    is_new: bool
    is_resent: bool
    """An earlier request of the same call may have stored the job."""


def request_of(
    payload: tuple[bytes, str],
    type: str | None,
    /,
    id: str | None = None,
    batch: str | None = None,
    timeout: float | None = None,
    unique: bool | str | None = None,
    **options: Unpack[JobOptions],
) -> tuple[Request, str]:
    """Takes a body with its content type, and returns the submission and its idempotency key."""
    deadline = None if timeout is None else time.monotonic() + timeout
    body, content_type = payload
    headers = option_headers(options) | {"Content-Type": options.get("content_type") or content_type}
    if batch is not None:
        if not batch:  # the job would join no batch
            raise InvalidRequest("the name of a batch must not be empty")
        headers["Workpulling-Batch"] = quote(batch, safe="")
    if type is not None:
        headers["Workpulling-Type"] = quote(checked_text("type", type), safe="")
    given = {"id": id, "batch": batch, "timeout": timeout, "unique": unique or None, **options}
    if unique is not None and unique is not False:
        _check_unique_options(given)
        headers["Workpulling-Unique"] = _unique_header(unique)
    key = _new_id() if id is None else checked_text("id", str(id))
    return Request("POST", "jobs", headers, body, deadline=deadline, options=given), key


def submit(flow: Flow, payload: tuple[bytes, str], type: str | None, options: Mapping[str, Any]) -> Steps[str]:
    """Returns the job's message id."""
    request, key = request_of(payload, type, **{name: options[name] for name in options if name != "transaction"})
    batch = options.get("batch")
    receipt = yield from (_replace if options.get("replace") else store)(flow, request, key)
    if options.get("id") is not None and not receipt.is_new:
        is_repeat_expected = receipt.is_resent or batch is not None or _caller_has_run_before()
        if is_repeat_expected:
            flow.ended_jobs.report(key, receipt.state, batch)
        else:
            yield from _check_repeat(flow, request, key, receipt)
    return receipt.id


def _caller_has_run_before() -> bool:
    """Reports whether the calling job may have made the submission in an earlier run, and must be able to go on."""
    job = calling_job()
    return job is not None and (job.attempt > 1 or job.headers.get("ce-workpullingredelivered") == "true")


def _check_repeat(flow: Flow, request: Request, key: str, receipt: _Receipt) -> Steps[None]:
    """Raises IdReused if a call that has stored nothing does not lead to the run that it asks for."""
    if receipt.state in UNSUCCESSFUL_STATES:
        raise IdReused(describe_ended_job(key, receipt.state), problem="id-reused", job_id=key)
    if not request.options.get("replace"):
        return
    cause = "it has ended"
    if receipt.state == "stored":  # an equal job that waits needs no replacement
        job = yield from _look_up(flow, receipt.id, request.deadline)
        if job["state"] == "stored":
            if not job.get("worker"):
                return
            cause = "a worker has it"
    raise IdReused(f"job {key!r} was not replaced, because {cause}; {_UNIQUE_ADVICE}", problem="id-reused", job_id=key)


def _look_up(flow: Flow, id: str, deadline: float | None) -> Steps[dict[str, Any]]:
    return dict((yield from flow.send(Request("GET", job_path(id), deadline=deadline), id, deadline)).json())


def _unique_header(unique: Literal[True] | str) -> str:
    if unique is True:
        return "true"
    name = checked_text("unique name", unique).encode()
    if len(name) > _MAX_UNIQUE_NAME_BYTES:
        raise InvalidRequest(f"the unique name has more than {_MAX_UNIQUE_NAME_BYTES} bytes; shorten or hash it")
    return f"name={quote(name, safe='')}"


def _check_unique_options(options: Mapping[str, object]) -> None:
    for name in ("id", "replace", "batch", "expires", "not_before"):
        value = options.get(name)
        if value is not None and value is not False:
            raise TypeError(f"unique cannot be combined with {name}")


def _new_id() -> str:
    """Returns the digits of a UUID of version 7. Ids that rise with the time share the pages of a queue's index."""
    milliseconds = time.time_ns() // 1_000_000
    return f"{milliseconds:012x}7{uuid.uuid4().hex[13:]}"


def app_id(key: str) -> str:
    """Returns the message id for a key of the flow's app. It must agree with jobid.OfApp."""
    if key.startswith("|"):
        key = f"|{APP_OWNER}|{key}"
    elif len(key.encode()) <= _MAX_ID_BYTES:
        return key
    return f"{HASH_PREFIX}{hashlib.sha256(key.encode()).hexdigest()}"


def store(flow: Flow, request: Request, key: str) -> Steps[_Receipt]:
    request = request._replace(headers={**request.headers, "Idempotency-Key": key, **trace_headers()}, repeats=True)
    response, is_resent = yield from flow.exchange(request, key, request.deadline)
    answer = response.json()
    return _Receipt(answer["id"], answer.get("state", ""), answer.get("new", False), is_resent)


def _replace(flow: Flow, request: Request, key: str) -> Steps[_Receipt]:
    job = yield from _job_with_full_id(flow, key, request.deadline)
    try:
        return (yield from store(flow, request, key) if job is None else _replace_job(flow, request, job))
    except IdReused as error:
        raise IdReused(f"{error}; {_UNIQUE_ADVICE}", problem=error.problem, job_id=key) from None


def _job_with_full_id(flow: Flow, id: str, deadline: float | None) -> Steps[dict[str, Any] | None]:
    """Returns None if the id is one of the caller's own, which can have a separator too."""
    if "|" not in id:
        return None
    try:
        job = yield from _look_up(flow, id, deadline)
    except (NotFound, AccessDenied) as error:
        if not FULL_ID.match(id):
            return None
        advice = "check the id, or begin an id of your own with other text"
        message = f"{id!r} is a full id, and no job with it was found to replace: {error}; {advice}"
        raise type(error)(message, problem=error.problem, job_id=id) from None
    return job if job["id"] == id else None


def _replace_job(flow: Flow, request: Request, job: Mapping[str, Any]) -> Steps[_Receipt]:
    """Replaces a job of any account or source. The intake takes only an event for that, and drops its source and id."""
    id, headers = job["id"], dict(request.headers)
    if "Workpulling-Batch" in headers:
        raise InvalidRequest("a job that is replaced by its full id keeps its batch; leave out batch", job_id=id)
    type = unquote(headers.pop("Workpulling-Type", DEFAULT_TYPE))
    event = _codec.encode_event(type, "unused", "unused", request.body, headers["Content-Type"])
    headers["Content-Type"] = "application/cloudevents+json"
    headers["Workpulling-Replace-Job"] = f"{job['sequence']},{quote(id, safe='')}"
    try:
        return (yield from store(flow, request._replace(headers=headers, body=event), id))
    except InvalidRequest as error:
        if error.problem != "already-finished":
            raise
    current = yield from _look_up(flow, id, request.deadline)
    if current["sequence"] == job["sequence"]:
        raise IdReused(f"job {id!r} was not replaced, because it has ended", problem="id-reused")
    # Either a try whose answer was lost has replaced the job, or a concurrent call has, which counts as the later one.
    return _Receipt(id, current["state"], is_new=True, is_resent=True)

"""Submits the members of a batch and then its final step, so that a retried job adds nothing."""

import collections
import contextlib
import dataclasses
import hashlib
import math
import re
import time
import uuid
from collections.abc import Iterable, Iterator, Mapping
from typing import Any
from urllib.parse import quote

from ._bulk import CHUNK_JOBS, BulkSubmission, Entry
from ._codec import JSON
from ._connection import Steps
from ._errors import Delay, InvalidRequest, Reject, Unavailable, WorkpullingError
from ._http import Request, Response
from ._job import Job, running_job
from ._operations import Flow, JobOptions, checked_text, close_request, option_headers
from ._task_codec import TaskCodec
from ._tracing import trace_headers

FINAL_STEP_PREFIX = "|then|"
"""Precedes the batch's id in the id that the producer gives its final step."""

# A job that waited longer for room could hold the slot that its own members need to make that room.
_STALL_SECONDS_IN_JOB = 5
_DELAY_SECONDS = 5


@dataclasses.dataclass(frozen=True)
class PreparedJob:
    """A call of a task that is not submitted yet. Task.prepare makes it, and Task.batch takes it as then."""

    _flow: str
    _type: str
    _body: bytes = dataclasses.field(repr=False)
    _options: JobOptions = dataclasses.field(repr=False)


@dataclasses.dataclass(frozen=True)
class BatchCounts:
    """The members of a batch by state, without its final step. failed counts dead letters, also dropped ones."""

    total: int
    unfinished: int
    succeeded: int
    failed: int
    cancelled: int


def count_members(flow: Flow, id: str) -> Steps[BatchCounts]:
    batch = yield from flow.batch(id)
    counts = collections.Counter[str](batch["counts"])
    return BatchCounts(
        total=batch["total"],
        unfinished=counts["stored"],
        succeeded=counts["confirmed"],
        failed=counts["deadLettered"] + counts["dropped"],
        cancelled=counts["cancelled"],
    )


def fan_out(
    flow: Flow,
    task: TaskCodec,
    calls: Iterable[tuple[object, ...]],
    options: JobOptions,
    then: PreparedJob | None,
    name: str | None,
    resume: str | None,
    timeout: float | None,
) -> Steps[str]:
    """Returns the batch's id."""
    if then is not None and not isinstance(then, PreparedJob):
        raise TypeError("then takes a call that is not submitted yet; write then=task.prepare(…)")
    if then is not None and then._flow != flow.name:
        raise ValueError(f"the final step must be a task of flow {flow.name}; let one submit the job of {then._flow}")
    if name is not None:
        checked_text("name", name)
    if resume is not None and not (resume and isinstance(resume, str)):
        raise TypeError("resume takes the name of a batch; pass the batch of the error that the earlier call raised")

    job = running_job()
    prefix = re.sub(r"[^A-Za-z0-9_.]+", "-", name or task.name)[:40]
    suffix = uuid.uuid4().hex if job is None else _digest_in_job(job, task.name, then, name)
    batch = resume or f"{prefix}-{suffix}"
    with contextlib.nullcontext() if job is None else _once_in_attempt(job, flow.name, batch, task.name):
        return (yield from _FanOut(flow, task, calls, options, then, batch, timeout).store())


def _digest_in_job(job: Job, task: str, then: PreparedJob | None, name: str | None) -> str:
    """Returns the same digest in each attempt and each SDK. A job that replaces this one has another sequence."""
    sequence = job.headers.get("ce-workpullingsequence", "")
    text = "\0".join([job.id, sequence, task, name or "", then._type if then else "", ""])
    return hashlib.sha256(text.encode() + (then._body if then else b"")).hexdigest()[:24]


@contextlib.contextmanager
def _once_in_attempt(job: Job, flow: str, batch: str, task: str) -> Iterator[None]:
    """Refuses a second use of a name, whose members would pass for repeats if they equal those of the first."""
    use = object()
    if job._fan_outs.setdefault((flow, batch), use) is not use:
        raise ValueError(f"this job has already made this batch of task {task}; give each call another name")
    try:
        yield
    except BaseException:
        del job._fan_outs[flow, batch]  # the job may repeat a call that has failed
        raise


class _FanOut(BulkSubmission):
    def __init__(
        self,
        flow: Flow,
        task: TaskCodec,
        calls: Iterable[tuple[object, ...]],
        options: JobOptions,
        then: PreparedJob | None,
        batch: str,
        timeout: float | None,
    ) -> None:
        super().__init__(flow, calls, batch, options, task.name, task)
        self._then = then
        self._seen = collections.Counter[str]()
        self._in_job = running_job() is not None
        self._deadline = None if timeout is None else time.monotonic() + timeout
        self._give_up_at = math.inf  # the earlier of the deadline and the end of the wait for progress
        self._headers |= {
            "Workpulling-Fan-Out": "without-step" if then is None else "true",
            "Workpulling-Resume": "true",
            "Workpulling-Cancellations": "0",
        }

    def store(self) -> Steps[str]:
        """Returns the batch's id. No final step follows an error about a member."""
        self._note_progress()
        with self._explaining_errors():
            yield from self._name_parent()
        while not self._exhausted:
            self._take(CHUNK_JOBS)
            self._note_progress()  # the iterable's time is not the flow's
            with self._explaining_errors():
                yield from self._store_chunk()
        with self._explaining_errors():
            last = close_request(self.batch) if self._then is None else self._step_request(self._then)
            answer = (yield from self._request(last)).json()
        return str(answer["id"]).removeprefix(FINAL_STEP_PREFIX)

    def _store_chunk(self) -> Steps[None]:
        self._raise_refusal()
        while self._unsent:
            if self._retry_cause is not None:
                now = time.monotonic()
                if now >= self._give_up_at:
                    raise self._retry_cause
                yield max(0, min(self._next_send, self._give_up_at) - now)
            yield from self._send()
            self._raise_refusal()
        self._entries.clear()

    def _step_request(self, step: PreparedJob) -> Request:
        headers = option_headers(step._options) | trace_headers() | self._parent_header
        headers |= {
            "Content-Type": JSON,
            "Idempotency-Key": self._name,
            "Workpulling-Type": quote(step._type, safe=""),
            "Workpulling-After": self._name,
            "Workpulling-Fan-Out": f"members={self._seen.total()}",
            "Workpulling-Cancellations": "0",
        }
        return Request("POST", "jobs", headers, step._body, options=step._options, repeats=True)

    def _request(self, request: Request) -> Steps[Response]:
        if self._deadline is not None and time.monotonic() >= self._deadline:
            raise self._retry_cause or Unavailable("the timeout has passed")
        return self._flow.send(request._replace(deadline=self._deadline), deadline=self._give_up_at)

    def _note_progress(self) -> None:
        stall_seconds = _STALL_SECONDS_IN_JOB if self._in_job else self._flow.retry_for
        self._give_up_at = min(time.monotonic() + stall_seconds, self._deadline or math.inf)

    @contextlib.contextmanager
    def _explaining_errors(self) -> Iterator[None]:
        """Turns the flow's refusal into the outcome of the calling job, or into an error that has the remedy."""
        try:
            yield
        except Unavailable as error:
            # A job whose timeout is too short must use up its attempts, instead of being delayed without end.
            if self._in_job and self._give_up_at != self._deadline:
                raise Delay(_DELAY_SECONDS, f"batch {self.batch} waits for its flow: {error}") from None
            message = (
                f"batch {self.batch} is incomplete: {error}; to continue, repeat the call with that name as resume"
            )
            incomplete = Unavailable(message, problem=error.problem)
            incomplete.batch = self.batch
            raise incomplete from None
        except WorkpullingError as error:
            if error.problem == "batch-sealed":
                message = f"batch {self.batch} already has its final step, and takes no other members"
                if self._in_job:
                    advice = "keep the members' arguments equal in every run, or give each call its own name"
                    raise Reject(f"{advice}, such as that of its page: {message}") from None
                raise InvalidRequest(f"{message}; submit those without resume", problem=error.problem) from None
            if error.problem == "batch-cancelled" and self._in_job:
                raise Reject(f"batch {self.batch} was cancelled; to start again, submit a new job") from None
            raise

    def _raise_refusal(self) -> None:
        for entry in self._entries:
            if isinstance(entry.outcome, WorkpullingError):
                raise entry.outcome

    def _event_id(self, number: int, body: bytes) -> str:
        """Ignores the position, because another attempt can list the members in another order.

        The producer recognises this form, and hides the digest.
        """
        digest = hashlib.sha256(body).hexdigest()[:24]
        earlier = self._seen[digest]
        self._seen[digest] += 1
        return f"{self.batch}-{digest}-{earlier}"

    def _on_stored(self, entry: Entry, answer: Mapping[str, Any]) -> None:
        self._note_progress()

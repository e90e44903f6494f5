"""Sends the jobs of a batch, many in each request."""

import abc
import collections
import dataclasses
import time
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import quote

from . import _codec
from ._connection import Steps
from ._errors import RETRIED_STATUSES, InvalidRequest, WorkpullingError, error_of
from ._http import Request, Response
from ._job import DEFAULT_TYPE, calling_job
from ._operations import Flow, JobOptions, checked_text, option_headers
from ._task_codec import TaskCodec
from ._tracing import trace_headers
from ._values import encode_payload

UNKNOWN = object()
"""Is the outcome of a job that has none yet."""

CHUNK_JOBS = 500
_CHUNK_BYTES = 1 << 20
_CHUNK_SECONDS = 0.05  # a slow source of payloads does not hold back those that it has given


@dataclasses.dataclass(slots=True)
class Entry:
    event: bytes  # emptied once the flow has answered
    id: str = ""
    # position is the expected place in the batch. It only says which page to read: outcomes are matched by id.
    position: int = 0
    outcome: Any = UNKNOWN


class BulkSubmission(abc.ABC):
    """Encodes payloads and sends them until the flow has stored or refused each. With a task, a payload is a tuple
    of its arguments.
    """

    def __init__(
        self,
        flow: Flow,
        payloads: Iterable[Any],
        batch: str,
        options: JobOptions,
        type: str | None,
        task: TaskCodec | None,
    ) -> None:
        self.batch = batch
        self._flow = flow
        self._name = quote(batch, safe="")
        self._payloads = enumerate(payloads, 1)
        self._type = DEFAULT_TYPE if type is None else checked_text("type", type)
        self._task = task
        self._content_type = options.get("content_type")
        self._options: dict[str, object] = dict(options)
        self._headers = option_headers(options) | trace_headers()
        self._headers |= {"Content-Type": "application/cloudevents-batch+json", "Workpulling-Batch": self._name}
        self._parent_header: dict[str, str] = {}

        self._entries: collections.deque[Entry] = collections.deque()  # taken and not yet handled, in order
        self._unsent: list[Entry] = []
        self._exhausted = False
        self._empty = True
        self._refusals = 0
        self._next_send = 0.0
        self._retry_cause: WorkpullingError | None = None  # why the last request has left jobs unsent

    @abc.abstractmethod
    def _event_id(self, number: int, body: bytes) -> str:
        """Returns the id of the payload at a position, which counts from 1."""

    @abc.abstractmethod
    def _on_stored(self, entry: Entry, answer: Mapping[str, Any]) -> None:
        """Takes the intake's answer about a job that it has stored, now or earlier."""

    def _request(self, request: Request) -> Steps[Response]:
        return self._flow.send(request)

    def _name_parent(self) -> Steps[None]:
        """Names the job that submits the batch, so that cancelling that job cancels the batch."""
        job = calling_job()
        if job is None or job.flow != self._flow.name:
            return
        # A producer of release 0.8 would refuse the header.
        capabilities = (yield from self._request(Request("GET", "capabilities"))).json()["capabilities"]
        if "parent" in capabilities:
            self._parent_header = {"Workpulling-Parent": quote(job.id, safe="")}
            self._headers |= self._parent_header

    def _take(self, count: int) -> None:
        size, until = 0, time.monotonic() + _CHUNK_SECONDS
        encode = self._task.encode_call if self._task else encode_payload
        for number, payload in self._payloads:
            entry, self._empty = Entry(b""), False
            self._entries.append(entry)
            try:
                body, content_type = encode(payload)
            except (TypeError, ValueError) as error:
                entry.outcome = InvalidRequest(f"payload {number}: {error}")
            else:
                source, id = f"batches/{self._name}", self._event_id(number, body)
                entry.event = _codec.encode_event(self._type, source, id, body, self._content_type or content_type)
                self._unsent.append(entry)
            count, size = count - 1, size + len(entry.event)
            if count == 0 or size >= _CHUNK_BYTES or time.monotonic() >= until:
                return
        self._exhausted = True

    def _send(self) -> Steps[None]:
        # A large job goes alone, so that the flow's limit on a request refuses no other job with it.
        large = len(self._unsent) > 1 and len(self._unsent[-1].event) > _CHUNK_BYTES
        chunk = self._unsent[:-1] if large else self._unsent
        body = b"[" + b",".join(entry.event for entry in chunk) + b"]"
        try:
            answers = (
                yield from self._request(Request("POST", "jobs", self._headers, body, options=self._options))
            ).json()
        except InvalidRequest as error:
            if error.problem != "too-large":
                raise
            for entry in chunk:
                entry.outcome, entry.event = error, b""
            answers = []
        cause, cancellation, retry_after = None, None, 0
        for entry, answer in zip(chunk, answers, strict=False):
            if "problem" not in answer:
                entry.id = answer["id"]
                entry.event = b""
                self._refusals = 0
                self._on_stored(entry, answer)
            elif answer["status"] in RETRIED_STATUSES:
                cause = error_of(answer["status"], answer["problem"], None)
                retry_after = max(retry_after, answer["problem"].get("retryAfterSeconds", 0))
            elif answer["problem"].get("type", "").endswith("/batch-cancelled"):
                cancellation = error_of(answer["status"], answer["problem"], None)
            else:
                entry.outcome, entry.event = error_of(answer["status"], answer["problem"], answer["id"] or None), b""
        self._unsent = [entry for entry in self._unsent if entry.event]
        if cancellation is not None and self._unsent:  # the caller's own cancel leaves nothing unsent
            raise cancellation
        self._retry_cause = cause
        if cause is not None:
            self._refusals += 1
            self._next_send = time.monotonic() + self._flow.pause(self._refusals, cause, retry_after)

"""Submits payloads as a batch, and returns their outcomes in order."""

import contextlib
import time
import uuid
import weakref
from collections.abc import Iterable, Mapping, Sized
from typing import Any

from ._bulk import CHUNK_JOBS, UNKNOWN, BulkSubmission, Entry
from ._connection import Steps
from ._errors import JobCancelled, JobFailed, NotFound, ResultUnavailable, WorkpullingError
from ._http import Request
from ._job import log
from ._operations import PAGE_JOBS, Flow, JobOptions, decode_outcome, outcome_of
from ._task_codec import TaskCodec
from ._warning import EndedJobLog, WarningLog

END = object()
"""Follows the last outcome."""

_SWEEP_SECONDS = 1
_UNREAD = (
    "flow %s: a map was never read, so it has submitted nothing; "
    "iterate over it, or use a task's batch to start jobs without waiting"
)


class BatchRun(BulkSubmission):
    """The state of one call of map."""

    def __init__(
        self,
        flow: Flow,
        payloads: Iterable[Any],
        batch: str | None,
        resume: bool,
        window: int,
        options: JobOptions,
        type: str | None = None,
        task: TaskCodec | None = None,
    ) -> None:
        if isinstance(payloads, str | bytes | dict):
            raise TypeError("map takes a list or another iterable of payloads; use submit for one")
        if "unique" in options:
            raise TypeError("the option unique is for submit, not for map")
        if window < 1:
            raise ValueError("window must be at least 1")
        if resume and batch is None:
            raise ValueError("resume needs the name of the batch")
        flow.check_wait()  # not at the first read, or a job that never reads its map would succeed
        super().__init__(flow, payloads, uuid.uuid4().hex if batch is None else batch, options, type, task)
        self._window = window
        self._replaces = options.get("replace")
        self._options["batch"] = batch

        self._running: dict[str, Entry] = {}  # stored and without an outcome, in the order of their positions
        self._stored = self._skipped = 0
        self._named, self._resumes = batch is not None, resume
        self._begun = self._closed = False
        self._next_sweep = time.monotonic() + _SWEEP_SECONDS
        self._page_size = PAGE_JOBS
        self._warnings = WarningLog(flow.name)
        self._ended_jobs = EndedJobLog(flow.name)
        self._unread = weakref.finalize(self, log.warning, _UNREAD, flow.name)
        if isinstance(payloads, Sized) and not len(payloads):  # zip(payloads, results) would not read it
            self._unread.detach()

    def next(self) -> Steps[Any]:
        """Returns the next outcome, or END. After an exception, another call continues."""
        if not self._begun:
            self._unread.detach()
            yield from self._begin()
            self._begun = True
        while True:
            sent = yield from self._submit()
            if not self._entries:
                return END
            # Results can expire, so those behind a slow job are read early.
            if time.monotonic() >= self._next_sweep:
                yield from self._sweep()
            head = self._entries[0]
            if head.outcome is not UNKNOWN:
                self._entries.popleft()
                load = decode_outcome if self._task is None else self._task.load_outcome
                return load(head.outcome, head.id)
            if sent:
                continue
            seconds = max(
                0.001, min(self._next_send - time.monotonic(), _SWEEP_SECONDS) if self._unsent else _SWEEP_SECONDS
            )
            if head.id:
                yield from self._await(head, seconds)
            else:
                yield seconds

    def cancel(self) -> Steps[None]:
        self._unread.detach()
        for entry in self._unsent:
            entry.outcome = JobCancelled("the batch was cancelled before the job was stored", problem="cancelled")
        self._unsent, self._exhausted = [], True
        with contextlib.suppress(NotFound):  # no job has joined it
            yield from self._flow.cancel_batch(self.batch)
        yield from self._close()

    def _event_id(self, number: int, body: bytes) -> str:
        return str(number)

    def _on_stored(self, entry: Entry, answer: Mapping[str, Any]) -> None:
        self._stored += 1
        entry.position = self._stored
        self._running[entry.id] = entry
        if self._resumes and answer.get("state") == "confirmed":
            self._skipped += 1
        if not self._replaces:
            self._ended_jobs.report(entry.id, answer.get("state", ""), self.batch)

    def _begin(self) -> Steps[None]:
        """Decides whether the batch is resumed, and notes its cancellations."""
        yield from self._name_parent()
        batch: dict[str, Any] = {}
        if self._named:
            with contextlib.suppress(NotFound):
                batch = yield from self._flow.batch(self.batch, "?own=true")
        self._resumes = self._resumes or batch.get("resumable", False)
        self._headers["Workpulling-Resume"] = str(self._resumes).lower()
        self._headers["Workpulling-Cancellations"] = str(batch.get("cancellations", 0))
        if batch and batch["counts"]["confirmed"] and not self._resumes and not self._replaces:
            log.warning(
                "flow %s: batch %s has run before. Jobs that ended before the flow's deduplication window "
                "will run again; resume=True skips those that have succeeded.",
                self._flow.name,
                self.batch,
            )

    def _submit(self) -> Steps[bool]:
        """Sends one request of jobs if there is room, and returns whether it did."""
        room = self._window - len(self._entries)
        if not self._unsent and not self._exhausted and room >= min(CHUNK_JOBS, self._window / 2):
            try:
                self._take(min(room, CHUNK_JOBS))
            except Exception:
                if self._unsent:  # the payloads before the iterable's failure
                    yield from self._send()
                raise
        due = bool(self._unsent) and time.monotonic() >= self._next_send
        if due:
            yield from self._send()
        if self._exhausted and not self._unsent and not self._closed:
            # A named batch without payloads completes too, because its callback may start the next stage.
            yield from self._close("?create=true" if self._named and self._empty else "")
            if self._skipped:
                log.warning(
                    "flow %s: batch %s was resumed; skipped jobs that had succeeded: %d",
                    self._flow.name,
                    self.batch,
                    self._skipped,
                )
        return due

    def _close(self, query: str = "") -> Steps[None]:
        with contextlib.suppress(NotFound):  # no job has joined it
            yield from self._flow.send(Request("POST", f"batches/{self._name}/close{query}"))
        self._closed = True

    def _await(self, head: Entry, seconds: float) -> Steps[None]:
        try:
            if not (yield from self._flow.has_ended(head.id, seconds)):
                return
        except NotFound:
            pass  # the batch may still know how the job ended
        before = len(self._running)
        yield from self._read_page(head.position - 1, self._page_size)
        self._page_size = min(max(2 * (before - len(self._running)), 16), PAGE_JOBS)
        if head.outcome is UNKNOWN:
            try:
                head.outcome = yield from self._flow.result(head.id, None)
            except (JobFailed, JobCancelled, ResultUnavailable, NotFound) as error:
                head.outcome = error
            del self._running[head.id]

    def _sweep(self) -> Steps[None]:
        read: int | None = 0
        before = len(self._running)
        for position in [entry.position for entry in self._running.values()]:
            if read is not None and position > read:
                read = yield from self._read_page(position - 1, PAGE_JOBS)
        if self._running and len(self._running) == before and self._warnings.due:
            with contextlib.suppress(WorkpullingError):  # a warning is worth neither a retry nor the map's end
                response = yield from self._flow.send(Request("GET", f"batches/{self._name}"), deadline=0)
                self._warnings.report(response.json())
        self._next_sweep = time.monotonic() + _SWEEP_SECONDS

    def _read_page(self, after: int, limit: int) -> Steps[int | None]:
        """Records the outcomes of a page, and returns its last position if more follow."""
        try:
            page = yield from self._flow.batch_page(self.batch, after, limit)
        except NotFound:
            return None
        for item in page.items:
            if item["state"] not in ("stored", "unknown") and (entry := self._running.pop(item["id"], None)):
                entry.outcome = outcome_of(item)
        return page.next

"""One attempt of a job, and its reports to the sidecar."""

import asyncio
import contextvars
import hashlib
import json
import logging
import math
import re
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple
from urllib.parse import unquote

from ._codec import JSON, decode_result, to_json
from ._errors import Cancelled, Reject
from ._job_log import JobLog
from ._sidecar import ask_sidecar
from ._values import encode_checkpoint

log = logging.getLogger("workpulling")

DEFAULT_TYPE = "dev.workpulling.job"
WORKER_TOKEN = "workpulling-worker-token"
_REPORT_INTERVAL = 0.5
_GONE = 410
_TOO_LARGE = 413
_MAX_CHECKPOINT_BYTES = 1 << 20
# The sidecar waits this long once in an outage, and then answers at once.
_SAVE_ROUTE = "checkpoint?wait=2s"


class Failure(NamedTuple):
    """The dead letter for which the job of a failure task runs."""

    id: str
    reason: str


class Job:
    """What a handler knows about its job. The methods can be called from any thread."""

    def __init__(self, headers: Mapping[str, str]) -> None:
        self.headers: Mapping[str, str] = {name: text for name, text in headers.items() if name != WORKER_TOKEN}
        self.id = unquote(headers["ce-workpullingmessageid"])
        self.attempt = int(headers.get("ce-workpullingattempt", 1))
        self.last_attempt = headers.get("x-workpulling-last-attempt") == "true"
        """No counted attempt remains after this one. It is False if that is not known."""
        self.key = unquote(headers.get("workpulling-key", "")) or None
        self.flow = headers.get("x-workpulling-flow")
        """The name of the job's flow."""
        self.type = unquote(headers.get("ce-type", DEFAULT_TYPE))
        """The type of the job's event, which is the name of its task."""
        failed = unquote(headers.get("ce-workpullingfailed", ""))
        self.failure = Failure(failed, unquote(headers.get("ce-workpullingreason", ""))) if failed else None
        """The dead letter, if the job was stored for another task's on_failure."""
        self.checkpoint: Any = None
        """The value that was saved last, in this or an earlier attempt."""

        self._max_log_bytes = int(headers.get("workpulling-max-log-bytes", 0))
        self._log = JobLog(self.id, headers.get("workpulling-job-url", ""), self._max_log_bytes)
        self._cancelled = self._draining = self._watched = self._ended = self._replaces_worker = False
        self._is_answered = False  # follows _ended, once the outcome has been logged and reported
        self._cancel_requested = False  # as opposed to an attempt that has lost its job
        self._interrupted = False  # the handler has learnt that it is to stop, so a success may be partial
        self._checkpoint_pending = False
        self._drain_ends: float | None = None
        self._on_cancel: Callable[[], object] | None = None
        self._call_jobs: list[Job] = []
        self._fan_outs: dict[tuple[str, str], object] = {}  # by the names of their flow and batch
        self._watch_lock = threading.Lock()

        self._report_lock = threading.RLock()  # keeps reports in order, and guards the fields below
        self._unsent: dict[str, float | str] = {}
        self._next_report = self._extension = 0.0
        self._timer: threading.Timer | None = None

    @property
    def cancelled(self) -> bool:
        """Somebody cancelled the job, or the attempt has timed out or lost its job."""
        cancelled = self._is_cancelled()
        if cancelled:
            self._note_interruption()
        return cancelled

    @property
    def draining(self) -> bool:
        """The worker is going to stop. A job that cannot finish in time saves a checkpoint and raises Delay."""
        self._watch()
        return self._draining

    @property
    def drain_deadline(self) -> float | None:
        """The seconds until a draining worker is told to stop, if they are known."""
        self._watch()
        ends = self._drain_ends
        return None if ends is None else max(0.0, ends - time.monotonic())

    def raise_if_cancelled(self) -> None:
        """Raises Cancelled. In a batched call, it does so only when all the call's jobs are cancelled."""
        if all(job._is_cancelled() for job in (self, *self._call_jobs)):
            self._note_interruption()
            raise Cancelled("the job was cancelled, or the attempt has ended")

    def progress(self, percent: float | None = None, message: str | None = None, *, extend_timeout: float = 0) -> None:
        """Reports progress, and makes the timeout at least extend_timeout seconds from now. Raises Cancelled.

        About two reports a second are sent, from another thread, so they also work while the handler computes.
        The worker cuts a message above 256 bytes, and logs that.
        """
        with self._report_lock:
            if percent is not None and not math.isnan(percent):
                self._unsent["percent"] = min(max(float(percent), 0), 100)
            if message is not None:
                self._unsent["message"] = str(message)[:1000]
            if extend_timeout > 0:
                self._unsent["extendTimeoutSeconds"] = min(extend_timeout, 86400)
            wait = self._report_wait()
            # The caller sends the report itself, because its next call may hold the GIL for minutes.
            if wait <= 0 or extend_timeout > self._extension:
                self._extension = extend_timeout
                self._report()
            elif self._timer is None:
                self._timer = threading.Timer(wait, self._report)
                self._timer.daemon = True
                self._timer.start()
        self.raise_if_cancelled()

    def save_checkpoint(self, value: object) -> bool:
        """Stores a JSON value for the next attempt, and returns whether it is durable. Raises Cancelled.

        It raises TypeError for a value that would lose data or get other keys, such as a dict with int keys.
        It raises Reject for more than 1 MiB, because each retry would repeat the work since the last value that fits.

        While the queue is away it returns False without waiting, and the worker stores the newest value later.

        Only the first call of an outage waits, for about 2 s.
        """
        body = encode_checkpoint(value)
        if len(body) > _MAX_CHECKPOINT_BYTES:
            raise Reject(
                f"a checkpoint has at most 1 MiB, and not {len(body)} bytes; keep large data in your own store"
            )
        notice = self._send("PUT", _SAVE_ROUTE, body)  # empty if the checkpoint is durable
        if notice is not None:
            self.checkpoint = json.loads(body)
            if notice and not self._checkpoint_pending:
                log.warning("job %r: %s", self.id, notice.decode().strip())
            self._checkpoint_pending = bool(notice)
        self.raise_if_cancelled()
        return notice == b""

    async def asave_checkpoint(self, value: object) -> bool:
        """Is save_checkpoint for async handlers."""
        return await asyncio.to_thread(self.save_checkpoint, value)

    def replace_worker(self) -> None:
        """Asks for a fresh worker in place of this one, once the handler has returned or raised.

        In a batched call, one job is enough. With processes=True, only the job's process is replaced.
        """
        self._replaces_worker = True

    def batch_name(self, suffix: str = "") -> str:
        """Returns a name for a batch of this job's children. It depends only on the job's id and the suffix."""
        text = f"{self.id}\0{suffix}"
        # The digest keeps names apart whose readable parts are equal.
        readable = "-".join(re.findall(r"[A-Za-z0-9_]+", text))[-100:]
        return f"{readable}-{hashlib.sha256(text.encode()).hexdigest()[:16]}".lstrip("-")

    def _is_cancelled(self) -> bool:
        self._watch()
        return self._cancelled

    def _note_interruption(self) -> None:
        """A batched call that stops for one job may leave any of the others unfinished."""
        for job in (self, *self._call_jobs):
            job._interrupted = True

    def _load_checkpoint(self) -> None:
        body = self._send("GET", "checkpoint")
        if body is None:  # starting without it would repeat finished work
            raise ConnectionError("the job's checkpoint cannot be read")
        self.checkpoint = decode_result(body, JSON)

    def _report_wait(self) -> float:
        return self._next_report - time.monotonic()

    def _report(self) -> None:
        with self._report_lock:
            if self._timer is not None:
                self._timer.cancel()
            report, self._unsent, self._timer = self._unsent, {}, None
            self._next_report = time.monotonic() + _REPORT_INTERVAL
            if report and (state := self._send("POST", "progress", to_json(report))):
                self._update(state)

    def _watch(self) -> None:
        """Starts the long poll for cancellations and drain notices. Short jobs end without one."""
        if self._watched:
            return
        with self._watch_lock:
            if not self._watched:
                self._watched = True
                threading.Thread(target=self._poll, name="workpulling-cancellation", daemon=True).start()

    def _poll(self) -> None:
        while not self._cancelled and (state := self._send("GET", "cancellation")):
            self._update(state)
        self._cancel()  # without its sidecar, nobody receives the attempt's outcome

    def _update(self, answer: bytes) -> None:
        state = json.loads(answer)
        seconds = state.get("deadlineSeconds")
        self._drain_ends = None if seconds is None else time.monotonic() + seconds
        self._draining = state.get("draining", False)
        if state["cancelled"]:
            self._cancel_requested = True
            self._cancel()

    def _cancel(self) -> None:
        with self._watch_lock:
            first, self._cancelled = not self._cancelled, True
        if first and not self._ended and (on_cancel := self._on_cancel) is not None:
            on_cancel()

    def _send(self, method: str, route: str, body: bytes = b"") -> bytes | None:
        """Returns the sidecar's answer, or None after a failure."""
        if self._ended:
            return None
        try:
            response = ask_sidecar(method, f"{self.headers['workpulling-job-url']}/{route}", body)
        except ConnectionError as error:
            failure = repr(error)
        else:
            if response.is_success:
                return response.content
            if response.status_code == _GONE:
                self._cancel()
                return None
            failure = response.content.decode(errors="replace").strip()
            if response.status_code == _TOO_LARGE:  # a sidecar or producer of 0.8 takes less
                raise Reject(failure)
        if not self._ended:
            outer = running.set(self)  # a report's own thread belongs to no job
            log.warning("job %r: %s /%s failed: %s", self.id, method, route.partition("?")[0], failure)
            running.reset(outer)
        return None


running: contextvars.ContextVar[Job | None] = contextvars.ContextVar("workpulling.job", default=None)
only_job: list[Job] = []
"""Has the job of a process that runs one at a time, for the threads that the job starts."""


def running_job() -> Job | None:
    """Ignores a job that is over. On free-threaded Python, a pool's thread keeps the context of its first job."""
    job = running.get()
    return None if job is None or job._is_answered else job


def calling_job() -> Job | None:
    """Returns the unfinished job on whose behalf the caller runs, if that is known."""
    job = running_job() or next(iter(only_job), None)
    return None if job is None or job._ended else job


def is_in_handler() -> bool:
    """Reports whether a job has started the calling code. That includes a batched call with several jobs."""
    return running in contextvars.copy_context() or bool(only_job)


def current_job() -> Job:
    """Returns the job that the calling task or handler runs, or raises LookupError."""
    if (job := running_job()) is None:
        raise LookupError(
            "no job runs here; submit the task, test it with run_job, or pass the job to a thread that you start"
        )
    return job

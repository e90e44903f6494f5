# mypy: disable-error-code="import-untyped,import-not-found"
"""Passes the sidecar's jobs to Celery's consumer, and answers each when its task has ended."""

import asyncio
import contextlib
import dataclasses
import sys
import uuid
from collections.abc import Callable
from typing import Any

from celery import signals
from celery.concurrency import prefork
from kombu.utils import json

from .._answer import summary
from .._errors import Cancelled, Delay, Reject, UnknownTask
from .._job import Job
from .._logs import logging_to
from .._sidecar import aask_sidecar
from .._worker import Route, _Service
from ._fairness import warn_unless_keyed
from ._flows import Flows, Message, start_of, warn_once
from ._internals import Interrupted, Outcome, TaskRequest, starts_at_most_once
from ._main_thread import MainThread
from ._server import ServerThread

# The checkpoints of a task that starts at most once.
_STARTED = "celery-task-started"
_REJECTED = "celery-task-rejected"
_EXTENSION = b'{"extendTimeoutSeconds": 86400}'
_RENEWAL_SECONDS = 3600
# A forked task that ends sooner needs no extension. A pool's shortest timeout is a second.
_FIRST_EXTENSION_SECONDS = 0.1
_STOP_CHECK_SECONDS = 0.5
_OTHER_QUEUE_SECONDS = 5
# A healthy job can lose two attempts to another job's crashes, so it runs in at least three.
_MIN_RUNS = 3


@dataclasses.dataclass(eq=False)
class _Attempt:
    job: Job
    queue: str
    message: Message
    refusal: str | None
    """Why the task fails instead of starting."""
    loop: asyncio.AbstractEventLoop
    changed: asyncio.Event = dataclasses.field(default_factory=asyncio.Event)
    request: TaskRequest | None = None
    ended: bool = False
    outcome: Outcome = None

    def wake(self) -> None:
        self.loop.call_soon_threadsafe(self.changed.set)

    def end(self, outcome: Outcome) -> None:
        """Can be called from any thread. The first outcome counts."""
        if not self.ended:
            self.outcome = outcome
            self.ended = True
            self.wake()


class JobConsumer(_Service):
    """Its coroutines run on the server's thread, and its other methods on Celery's."""

    def __init__(self, consumer: Any, flows: Flows) -> None:
        super().__init__(None)
        self.main_thread = MainThread()
        self.queues: dict[str, Callable[[Message], object]] = {}
        """Celery's callback for each queue that it consumes."""
        self._reporting_scopes = {}  # the libraries have their own integrations with Celery
        self._consumer = consumer
        self._flows = flows
        self._attempts: dict[str, _Attempt] = {}  # by delivery tag
        self._server: ServerThread | None = None
        self._stopping = False
        self._checked_flows: set[str] = set()

    def start(self) -> None:
        signals.task_received.connect(self._on_received, sender=self._consumer)
        self._server = ServerThread(self)

    def stop_taking_jobs(self) -> None:
        self._stopping = True
        if self._server is not None:
            self._server.stop_listening()
        for attempt in list(self._attempts.values()):
            if attempt.request is None or not attempt.request.in_pool:
                attempt.end(Delay(reason="Celery is stopping"))
                if attempt.request is not None:
                    attempt.request.discard()

    def close(self) -> None:
        self.stop_taking_jobs()
        for attempt in list(self._attempts.values()):
            attempt.end(Interrupted("Celery has stopped before the task ended"))
        if self._server is not None:
            self._server.flush()

    def _route(self, job: Job) -> Route:
        job._log.limit = 0  # offsets allow one writer, which is the task's process or thread
        return Route(_decode, self._process)

    async def _process(self, payload: tuple[str, Message], job: Job) -> Outcome:
        task = self._consumer.app.tasks.get(payload[1]["headers"]["task"])
        attempt = _Attempt(job, *payload, _refusal(job), asyncio.get_running_loop())
        at_most_once = attempt.refusal is None and task is not None and starts_at_most_once(task)
        flow = self._flows.name_for(attempt.queue)
        # The checks and the checkpoint can wait, and a task in this process can hold the GIL.
        is_forked = isinstance(self._consumer.pool, prefork.TaskPool)
        extend_first = flow not in self._checked_flows or at_most_once or not is_forked
        if extend_first:
            await self._extend_timeout(job)
        if flow not in self._checked_flows:
            self._checked_flows.add(flow)
            await self._check_pool(job)
            await self._check_fairness(flow, job)
        while at_most_once and not await job.asave_checkpoint(_STARTED):  # noqa: ASYNC110 (it retries a request)
            await asyncio.sleep(1)
        await self._run(attempt, _RENEWAL_SECONDS if extend_first else _FIRST_EXTENSION_SECONDS)
        if at_most_once and isinstance(attempt.outcome, Delay):  # it has not started
            await job.asave_checkpoint(None)
        elif job.checkpoint == _STARTED and isinstance(attempt.outcome, Reject):
            await job.asave_checkpoint(_REJECTED)
        return attempt.outcome

    async def _run(self, attempt: _Attempt, extend_after: float) -> None:
        job, tag = attempt.job, uuid.uuid4().hex
        attempt.message["properties"]["delivery_tag"] = tag
        redelivered = job.headers.get("ce-workpullingredelivered") == "true"
        attempt.message["properties"]["delivery_info"]["redelivered"] = redelivered
        job._on_cancel = attempt.wake
        self._attempts[tag] = attempt
        if self._stopping:
            attempt.end(Delay(reason="Celery is stopping"))
        self.main_thread.call(self._deliver, attempt)
        while not attempt.ended:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(_STOP_CHECK_SECONDS if job._cancelled else extend_after):
                    await attempt.changed.wait()
            attempt.changed.clear()
            if job._cancelled:
                self.main_thread.call(self._stop, attempt)
            elif not attempt.ended:
                with contextlib.suppress(OSError, Cancelled):  # the job's long poll notices both
                    await self._extend_timeout(job)
                    extend_after = _RENEWAL_SECONDS
        del self._attempts[tag]

    async def _extend_timeout(self, job: Job) -> None:
        """Leaves the task's end to Celery's time limits, and makes scale-downs and rollouts wait for it."""
        response = await aask_sidecar("POST", f"{job.headers['workpulling-job-url']}/progress", _EXTENSION)
        if response.status_code != 200:
            raise Cancelled("the attempt has ended")

    async def _check_pool(self, job: Job) -> None:
        response = await aask_sidecar("GET", f"{job.headers['workpulling-job-url']}/pool", b"")
        if response.status_code == 200:
            pool = response.json()
            self.main_thread.call(self._warn_of_differences, pool["concurrency"], pool["flows"])

    async def _check_fairness(self, flow: str, job: Job) -> None:
        queues = [queue for queue in sorted(self.queues) if self._flows.name_for(queue) == flow]
        if len(queues) > 1:
            await asyncio.to_thread(warn_unless_keyed, flow, queues, job.id, self._consumer.conninfo.transport.options)

    def _warn_of_differences(self, concurrency: int, flows: list[str]) -> None:
        own = getattr(self._consumer.controller, "max_concurrency", None) or self._consumer.pool.limit
        if own != concurrency:
            warn_once(
                f"Celery's concurrency is {own} and the pool's is {concurrency}, so only {min(own, concurrency)} "
                "tasks can run at once; give --concurrency and spec.concurrency the same value"
            )
        for queue in self.queues:
            if (flow := self._flows.name_for(queue)) not in flows:
                warn_once(
                    f"this worker gets no task of queue {queue!r}; add {flow} to the pool's spec.flows, or set -Q"
                )

    def _deliver(self, attempt: _Attempt) -> None:
        if attempt.ended:
            return
        if attempt.queue not in self.queues:
            cause = f"this worker does not consume the queue {attempt.queue[:100]!a}"
            warn_once(f"{cause}, so its tasks wait; add it to -Q, or give it its own flow with the option flows")
            return attempt.end(UnknownTask(_OTHER_QUEUE_SECONDS, f"{cause}; the job waits for a worker that does"))
        try:
            with logging_to(attempt.job._log):
                self.queues[attempt.queue](attempt.message)
        except Exception as error:
            attempt.end(error)

    def _on_received(self, request: Any, **_: object) -> None:
        if attempt := self._attempts.get(request.message.delivery_tag):
            attempt.request = TaskRequest(request, attempt.job, attempt.end)
            if attempt.refusal is not None:
                attempt.request.fail_unstarted(attempt.refusal)
            if start_of(attempt.message):  # the flow has waited, or somebody has started the job early
                attempt.request.ignore_eta()

    def _stop(self, attempt: _Attempt) -> None:
        if attempt.request is not None and not attempt.ended:
            attempt.request.stop(self._consumer.pool, revoke=attempt.job._cancel_requested)

    def on_acknowledged(self, tag: str) -> None:
        """Ends a job for which Celery has made no request, as for an expired or revoked task."""
        if (attempt := self._attempts.get(tag)) and attempt.request is None:
            # Celery also acknowledges a message that it cannot decode, while it handles that error.
            error = sys.exception()
            attempt.end(Reject(summary(error)) if isinstance(error, Exception) else None)

    def on_rejected(self, tag: str, requeue: bool) -> None:
        if (attempt := self._attempts.get(tag)) and attempt.request is None:
            is_known = attempt.job.type in self._consumer.app.tasks
            cause = "Celery has refused the message; its log says why" if is_known else "NotRegistered"
            attempt.end(Delay() if requeue else Reject(f"{cause}: {attempt.job.type}"))


def _decode(body: bytes, content_type: str) -> tuple[str, Message]:
    with contextlib.suppress(ValueError):
        match json.loads(body):
            case {
                "queue": str(queue),
                "message": {"headers": {"task": str(), "id": _}, "properties": {"delivery_info": {}}} as message,
            }:
                return queue, message
    raise Reject("the job is no message of Celery; submit it with delay, apply_async or send_task")


def _refusal(job: Job) -> str | None:
    # A redrive keeps the checkpoint, and starts again at attempt 1. The loss of a rejection counts as an attempt.
    is_redriven = job.checkpoint == _REJECTED and job.attempt == 1
    if job.checkpoint is not None and not is_redriven:
        return "the task has acks_late=False, and may have started before; redrive its job to run it again"
    # After one more crash, no worker would be left to tell the result backend.
    if job.last_attempt and job.attempt > _MIN_RUNS:
        return f"the task was interrupted in {job.attempt - 1} attempts; their reasons are in the job's history"
    return None

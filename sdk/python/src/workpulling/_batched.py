"""Collects concurrent jobs into one call of a handler."""

import asyncio
import contextlib
import dataclasses
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ._answer import summary
from ._errors import Cancelled, Delay, decision_in
from ._hooks import caller_of
from ._job import Job, log, running
from ._scopes import REPORTING, enter
from ._signature import Handler, parameters_of
from ._worker import Route, Startup, Worker


@dataclasses.dataclass(eq=False, slots=True)
class _Waiting:
    payload: object
    job: Job
    due: float
    outcome: asyncio.Future[object] | None

    def end(self, value: object) -> None:
        if self.outcome is not None and not self.outcome.done():
            self.outcome.set_result(value)
        self.outcome = None  # an exception's frames must not live as long as the rest of the group


class _Collector:
    """Runs one call at a time. All its methods run on the event loop."""

    def __init__(self, invoke: Callable[[object, object], Awaitable[object]], max_size: int, max_wait: float) -> None:
        self._invoke = invoke
        self._max_size = max_size
        self._max_wait = max_wait
        self._waiting: list[_Waiting] = []
        self._full = asyncio.Event()
        self._calls: asyncio.Task[None] | None = None

    async def process(self, payload: object, job: Job) -> object:
        loop = asyncio.get_running_loop()
        outcome: asyncio.Future[object] = loop.create_future()
        entry = _Waiting(payload, job, time.monotonic() + self._max_wait, outcome)
        job._on_cancel = lambda: loop.call_soon_threadsafe(self._withdraw, entry)
        self._waiting.append(entry)
        if self._calls is None or self._calls.done():
            self._full = asyncio.Event()  # an Event belongs to one loop, and each test may have its own
            self._calls = asyncio.create_task(self._call_all())
        if len(self._waiting) >= self._max_size:
            self._full.set()
        return await outcome

    def _withdraw(self, entry: _Waiting) -> None:
        others = [other for other in self._waiting if other is not entry]
        if len(others) < len(self._waiting):
            self._waiting = others
            entry.end(Cancelled("the job ended while it waited for a call"))

    async def _call_all(self) -> None:
        while self._waiting:
            if len(self._waiting) < self._max_size:
                self._full.clear()
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._full.wait(), self._waiting[0].due - time.monotonic())
            await self._call(self._take_group())

    def _take_group(self) -> list[_Waiting]:
        """Keeps retries apart from fresh jobs, because a job that has failed is likely to spoil its call again."""
        group: list[_Waiting] = []
        others: list[_Waiting] = []
        for entry in self._waiting:
            alike = (entry.job.attempt > 1) == (self._waiting[0].job.attempt > 1)
            (group if alike and len(group) < self._max_size else others).append(entry)
        self._waiting = others
        return group

    async def _call(self, entries: list[_Waiting]) -> None:
        for entry in entries:
            if entry.job._cancelled:
                entry.end(Cancelled("the job ended while it waited for a call"))
        group = [entry for entry in entries if entry.outcome is not None and not entry.outcome.done()]
        if not group or await self._try(group):
            return
        # The failed call's frames can hold the memory that it ran out of. This lets the loop drop them.
        await asyncio.sleep(0)
        if len(group) > 1:
            await self._call(group[: len(group) // 2])
            await self._call(group[len(group) // 2 :])

    async def _try(self, group: list[_Waiting]) -> bool:
        """Returns False if the call has failed. Several jobs then have no outcome yet."""
        jobs = [entry.job for entry in group]
        for job in jobs:
            job._call_jobs = jobs
        running.set(jobs[0] if len(jobs) == 1 else None)
        called = self._invoke([entry.payload for entry in group], list(jobs))
        # gather also returns a CancelledError that the handler lets out, which would otherwise end all calls.
        (returned,) = await asyncio.gather(called, return_exceptions=True)
        jobs.clear()  # without a cycle, the jobs are freed at once
        outcomes = _outcomes(returned, len(group))
        if isinstance(outcomes, BaseException) and isinstance(decision_in(outcomes), Delay):
            outcomes = [outcomes] * len(group)
        if isinstance(outcomes, list):
            for entry, outcome in zip(group, outcomes, strict=True):
                entry.end(outcome)
            return True
        if len(group) == 1:
            group[0].end(outcomes)
        else:
            log.warning("a call with %d jobs failed, so each half is tried: %s", len(group), summary(outcomes))
            outcomes.__traceback__ = outcomes.__context__ = outcomes.__cause__ = None  # its frames may refer to it
        return False


def _outcomes(returned: Any, count: int) -> list[object] | BaseException:
    if isinstance(returned, BaseException):
        return returned
    try:
        if not isinstance(returned, str | bytes | dict | set) and len(returned) == count:
            return list(returned)
    except TypeError:
        pass
    return TypeError(f"the handler must return a list with one outcome for each of its {count} payloads")


def batched_worker(
    *, max_size: int, max_wait: float = 0.05, startup: Startup | None = None
) -> Callable[[Handler], Worker]:
    """Makes a worker of a function of a list of payloads and a list of jobs, which returns an outcome for each.

    A call starts with max_size jobs, or when its first job has waited for max_wait seconds. An outcome is a result or
    an exception. If the call raises anything but Delay, each half of its jobs is tried, down to one.

    Delay applies to all jobs of the call. Jobs that are being retried do not share a call with new ones. A job that
    is cancelled during a call still succeeds, unless its outcome is an error. A failed call's memory is released
    before its halves run.
    """
    if max_size < 1 or max_wait < 0:
        raise ValueError("max_size must be at least 1, and max_wait at least 0")

    def decorate(handler: Handler) -> Worker:
        decode, bind = parameters_of(handler, batched=True)
        caller = caller_of(handler, None)

        async def invoke(payloads: object, jobs: object) -> object:
            with enter(REPORTING, running.get()):
                return await caller(bind(payloads, jobs), None)

        batched = Worker(handler, Route(decode, _Collector(invoke, max_size, max_wait).process), startup)
        batched._batched = True
        batched._reporting_scopes = {}  # later calls would inherit those of the job that has started the collector
        return batched

    return decorate

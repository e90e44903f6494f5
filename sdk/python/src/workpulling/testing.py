"""Records the jobs that code submits, and runs them through their worker without a server."""

import asyncio
import contextlib
import contextvars
import dataclasses
import json
import threading
from collections.abc import Hashable, Iterable, Iterator, Mapping
from typing import Any, Literal, NamedTuple, TypedDict, Unpack
from urllib.parse import quote

from . import _codec
from ._answer import Answer
from ._connection import interceptor_of_job, interceptors
from ._errors import ConfigurationError, NotFinished, UnknownTask
from ._http import Request, Response
from ._job import DEFAULT_TYPE, Failure, Job
from ._per_value import per_value
from ._process import PlainRunner, runner_of_test
from ._scopes import current_flask_app
from ._task_table import APPLIED, OPTIONS, Declaration
from ._tasks import App, Task
from ._test_intake import MemoryIntake, StoredJob
from ._test_loop import on_this_thread, on_thread_of_async_test, on_worker_thread, run_to_end
from ._test_turns import Turns
from ._values import encode_checkpoint, encode_payload
from ._worker import Worker, _Service

__all__ = ["Capture", "CapturedJob", "Outcome", "Progress", "arun_job", "capture", "run_job"]

_State = Literal["succeeded", "failed", "rejected", "delayed", "cancelled"]
_STATES: dict[int, _State] = {200: "succeeded", 204: "succeeded", 422: "rejected", 503: "delayed", 500: "failed"}
_MAX_CHAIN_JOBS = 1000
_POLL_SECONDS = 0.01
_DELIVERED_HEADERS = ("traceparent", "tracestate", "ce-workpullingfailed", "ce-workpullingreason")

_running: contextvars.ContextVar["CapturedJob | None"] = contextvars.ContextVar("workpulling.captured", default=None)


class Progress(NamedTuple):
    percent: float | None
    message: str | None


@dataclasses.dataclass(frozen=True)
class Outcome:
    """How a job ended. result is what a client would receive or raise, and error what the handler raised,
    or why its result is omitted.
    """

    state: _State
    result: Any
    error: BaseException | None
    checkpoint: Any
    progress: list[Progress]
    replace_worker: bool = False
    submitted: list["CapturedJob"] = dataclasses.field(default_factory=list, compare=False)
    """The captured jobs that this attempt has submitted."""


class _Options(TypedDict, total=False):
    id: str
    attempt: int
    last_attempt: bool
    key: str
    flow: str
    checkpoint: object
    cancelled: bool
    draining: bool
    failure: Failure


class _RecordedJob(Job):
    """Records its reports instead of sending them."""

    def __init__(self, stored: StoredJob, options: _Options) -> None:
        super().__init__(
            {
                "content-type": stored.content_type,
                "ce-workpullingmessageid": quote(options.get("id", stored.id)),
                "ce-workpullingattempt": str(options.get("attempt", stored.failures + 1)),
                "ce-workpullingredelivered": "false" if stored.answer is None else "true",
                "ce-workpullingsequence": str(stored.sequence),
                "workpulling-key": quote(options.get("key", str(stored.options.get("key", "")))),
                "x-workpulling-flow": options.get("flow", stored.flow),
                "ce-type": quote(stored.type),
                APPLIED: ",".join(OPTIONS),
            }
            | {name: stored.headers[name] for name in _DELIVERED_HEADERS if name in stored.headers}
            | ({"ce-workpullingafter": quote(batch)} if (batch := stored.followed_batch) else {})
        )
        self.checkpoint = json.loads(encode_checkpoint(options.get("checkpoint")))
        self.last_attempt = options.get("last_attempt", False)
        self.failure = options.get("failure", self.failure)
        self.reports: list[Progress] = []
        self._cancelled = options.get("cancelled", False)
        self._draining = options.get("draining", False)
        self._watched = True

    def _report_wait(self) -> float:
        return 0

    def _send(self, method: str, route: str, body: bytes = b"") -> bytes | None:
        if route == "progress":
            report = json.loads(body)
            self.reports.append(Progress(report.get("percent"), report.get("message")))
        return b""


class CapturedJob:
    """A job that was submitted during a test."""

    def __init__(self, session: "_Session", stored: StoredJob, service: _Service | None) -> None:
        self.id = stored.id
        self.flow = stored.flow
        self.type = stored.type
        """The name of the job's task."""
        self.outcome: Outcome | None = None
        """The outcome of the last attempt."""
        self._session = session
        self._stored = stored
        self._service = service
        self._flask_app = current_flask_app()
        self._submitted: list[CapturedJob] = []
        self._failure_job: CapturedJob | None = None
        self._ancestors: int = parent._ancestors + 1 if (parent := _running.get()) else 0

    @property
    def payload(self) -> Any:
        """The payload as it travels. That of a task is a dict of the arguments' JSON values by name."""
        return self._stored.payload

    @property
    def options(self) -> Mapping[str, object]:
        """The options as the submitter gave them."""
        return self._stored.options

    @property
    def _declaration(self) -> Declaration:
        return ((self._service and self._service._declarations()) or {}).get(self.type, Declaration())

    def _groups(self) -> dict[Hashable, int]:
        """Returns the limit of each group of jobs that this one counts in."""
        groups: dict[Hashable, int] = {name: 1} if (name := self._stored.unique_name) else {}
        concurrency, per = self._declaration.concurrency, self._declaration.per
        if concurrency:
            groups[self._service, self.type, per and per_value(self._stored.body, per)] = concurrency
        return groups

    def __repr__(self) -> str:
        return f"CapturedJob(type={self.type!r}, payload={self.payload!r}, options={self.options!r})"

    def run(self, **options: Unpack[_Options]) -> Outcome:
        """Runs an attempt with the options of run_job. A further call is a retry, and has the last checkpoint."""
        return run_to_end(self._run(on_this_thread, options))

    async def arun(self, **options: Unpack[_Options]) -> Outcome:
        """Is run for async tests."""
        return await self._run(on_thread_of_async_test, options)

    async def _run(self, runner: PlainRunner, options: _Options) -> Outcome:
        outcome = await self._attempt(runner, options)
        await self._session.run_if_eager(runner)
        return outcome

    async def _attempt(self, runner: PlainRunner, options: _Options) -> Outcome:
        self._stored.running = True
        self._submitted = []
        if self._failure_job and self._failure_job._stored.waits:  # the test retries, so the failure was not final
            self._failure_job._stored.state = "cancelled"
        self._failure_job = None
        self._stored.is_retried = False
        try:
            job = _RecordedJob(self._stored, {"checkpoint": self.outcome and self.outcome.checkpoint, **options})
            async with self._session.turns.take(self.id, self._groups()):
                with self._session.intercepting():
                    answer = await asyncio.create_task(self._answer(job, runner))  # with its own context variables
        finally:
            self._stored.running = False
        state = _STATES[answer.status]
        if state != "succeeded" and job.cancelled:
            state = "cancelled"
        self._record(state, answer)
        self._session.follow_up(self, state)
        result = self._result(answer) if state == "succeeded" else None
        self.outcome = Outcome(
            state, result, answer.error, job.checkpoint, job.reports, job._replaces_worker, self._submitted
        )
        return self.outcome

    async def _answer(self, job: Job, runner: PlainRunner) -> Answer:
        if self._service is None:
            raise ConfigurationError(
                f"the test has captured the job {self.id} of flow {self.flow}, but has no worker for it; pass that "
                "flow's App to capture, or test with run_job and give the client a socket or a url"
            )
        if self._ancestors >= _MAX_CHAIN_JOBS:
            raise RecursionError(
                f"{_MAX_CHAIN_JOBS} jobs have each submitted the next, the last of type {self.type}; "
                "call run on single jobs, instead of Capture.run or eager"
            )
        runner_of_test.set(runner)
        interceptor_of_job.set(self._session)
        _running.set(self)
        await asyncio.create_task(self._service._start())  # which must not change this context
        # What startup has set may lead to the real database. Under capture, the test's context takes precedence,
        # and so does the Flask app of the request that has submitted the job.
        needs_context = self._flask_app is not None and current_flask_app() is None
        with self._flask_app.app_context() if needs_context else contextlib.nullcontext():
            of_test = set(contextvars.copy_context()) if self._session.all_clients or needs_context else set()
            variables = {name: value for name, value in self._service._variables.items() if name not in of_test}
            return await self._service._answer(self._stored.body, job, variables)

    def _record(self, state: _State, answer: Answer) -> None:
        self._stored.answer = answer
        match state:
            case "failed" | "rejected":
                self._stored.failures += 1
                self._stored.state = "dead-lettered"
            case "delayed":
                self._stored.state = "stored"
            case "succeeded":
                self._stored.state = "confirmed"
            case "cancelled":
                self._stored.state = state

    def _result(self, answer: Answer) -> object:
        result = _codec.Result(answer.body, answer.content_type)
        if isinstance(self._service, App) and answer.error is None:
            return self._service._codecs[self.type].load_outcome(result, self.id)
        return _codec.decode_result(*result)


class _Session:
    """Answers the clients during one capture or run_job, and decides when their jobs run."""

    def __init__(self, apps: Iterable[App], all_clients: bool, eager: bool = False, raise_errors: bool = True) -> None:
        self.all_clients = all_clients
        self.submitted: list[CapturedJob] = []
        self.turns = Turns()
        self._apps = {app.client._flow.name: app for app in apps}
        self._eager = eager
        self._raise_errors = raise_errors
        self._intakes: dict[str, MemoryIntake] = {}
        self._jobs: dict[StoredJob, CapturedJob] = {}
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def intercepting(self) -> Iterator[None]:
        interceptors.append(self)
        try:
            yield
        finally:
            interceptors.remove(self)

    def send(self, flow: str, request: Request) -> Response:
        return run_to_end(self.asend(flow, request, on_this_thread))

    async def asend(self, flow: str, request: Request, runner: PlainRunner | None = None) -> Response:
        runner = runner or runner_of_test.get() or on_thread_of_async_test
        intake = self._intakes.setdefault(flow, MemoryIntake(flow, self._record))
        if awaited := intake.awaited(request):
            await self._wait(self._jobs[awaited], runner)
        response = intake.answer(request)
        await self.run_if_eager(runner)
        return response

    def follow_up(self, job: CapturedJob, state: _State) -> None:
        """Does what a producer does after an attempt that has not succeeded."""
        if job._stored not in self._jobs:  # as in run_job
            return
        intake, task = self._intakes[job.flow], job._declaration.on_failure
        if state in ("delayed", "failed", "rejected") and intake.is_superseded(job._stored):
            job._stored.state = "cancelled"
        elif state in ("failed", "rejected") and task and (stored := intake.store_failure_job(job._stored, task)):
            job._failure_job = self._jobs[stored]
            job._failure_job._flask_app = job._flask_app
            job._failure_job._ancestors = job._ancestors + 1

    async def run_if_eager(self, runner: PlainRunner) -> None:
        if self._eager and _running.get() is None:  # the jobs that a job submits wait for its end
            await self.run(runner, also_delayed=False)

    async def run(self, runner: PlainRunner, also_delayed: bool) -> list[Outcome]:
        outcomes: dict[CapturedJob, Outcome] = {}
        has_run = True
        while has_run:  # a job can submit others, and release a final step that precedes it
            has_run = False
            for job in list(self._jobs.values()):
                is_due = job not in outcomes and (also_delayed or job.outcome is None or job._stored.is_retried)
                if is_due and job._service is not None and self._claim(job):
                    has_run = True
                    outcomes[job] = await job._attempt(runner, {})
                    ended = [outcomes[job]]
                    # The failure task runs before its cause is raised.
                    if (failure_job := job._failure_job) and self._claim(failure_job):
                        outcomes[failure_job] = await failure_job._attempt(runner, {})
                        ended.append(outcomes[failure_job])
                    self._check(ended)
        return list(outcomes.values())

    def _check(self, outcomes: list[Outcome]) -> None:
        for outcome in outcomes:
            has_failed = outcome.state in ("failed", "rejected") or isinstance(outcome.error, UnknownTask)
            if self._raise_errors and has_failed and outcome.error is not None:
                raise outcome.error

    async def _wait(self, job: CapturedJob, runner: PlainRunner) -> None:
        if job._stored.is_blocked:
            await self._wait_for_members(job, runner)
        if self._claim(job):
            outcome = await job._attempt(runner, {})
            if outcome.state == "delayed":  # the client would go on waiting, perhaps without end
                message = f"the captured job {job.id} was delayed: {outcome.error}; wait again to run it again"
                raise NotFinished(message, problem="not-finished", job_id=job.id)
        elif job._stored.running:
            await asyncio.sleep(_POLL_SECONDS)

    async def _wait_for_members(self, final_step: CapturedJob, runner: PlainRunner) -> None:
        members = list(final_step._stored.members.values())
        for member in members:
            await self._wait(self._jobs[member], runner)
        if holder := next((member for member in members if member.state not in ("stored", "confirmed")), None):
            message = (
                f"the captured final step {final_step.id} is held by the member {holder.id}, which is {holder.state}; "
                "replace that or run it again, or call the step's own run"
            )
            raise NotFinished(message, problem="not-finished", job_id=final_step.id)
        if surplus := final_step._stored.surplus:
            message = (
                f"the captured final step {final_step.id} is held, because its submitter did not repeat {surplus} "
                "of the members; keep their arguments equal in every run, or call the step's own run"
            )
            raise NotFinished(message, problem="not-finished", job_id=final_step.id)

    def _claim(self, job: CapturedJob) -> bool:
        """Returns whether the job waits, and then keeps other threads from starting it."""
        with self._lock:
            if not job._stored.waits or job._stored.is_blocked:
                return False
            job._stored.running = True
            return True

    def _record(self, stored: StoredJob) -> None:
        job = CapturedJob(self, stored, self._apps.get(stored.flow))
        self._jobs[stored] = job
        self.submitted.append(job)
        if parent := _running.get():
            parent._submitted.append(job)


class Capture:
    """The jobs of a test. The function capture makes it."""

    def __init__(self, session: _Session) -> None:
        self.submitted = session.submitted
        """Each job that was stored, in order."""
        self._session = session

    def run(self) -> list[Outcome]:
        """Runs each waiting job once, whatever its delay, and then the jobs that they have submitted."""
        return run_to_end(self._session.run(on_this_thread, also_delayed=True))

    async def arun(self) -> list[Outcome]:
        """Is run for async tests. Async tasks run on the test's event loop."""
        return await self._session.run(on_thread_of_async_test, also_delayed=True)


@contextlib.contextmanager
def capture(*apps: App, eager: bool = False, raise_errors: bool = True) -> Iterator[Capture]:
    """Records what any client of this process submits, instead of sending it.

    A job of one of the apps runs when the test calls run or waits on its handle, or with eager, when it is submitted.
    With raise_errors, Capture.run and an eager submission raise the exception of a task that fails.
    """
    if not all(isinstance(app, App) for app in apps):
        raise TypeError("capture takes the App whose jobs it can run; test a worker or a single task with run_job")
    session = _Session(apps, all_clients=True, eager=eager, raise_errors=raise_errors)
    with session.intercepting():
        yield Capture(session)


def _job_for(worker: Worker | Task[..., Any, Any], payload: object) -> CapturedJob:
    """Returns a job in the test's capture, or else in a session that leaves clients with an address alone."""
    captures = [session for session in interceptors if isinstance(session, _Session) and session.all_clients]
    session = captures[-1] if captures else _Session([worker._app] if isinstance(worker, Task) else [], False)
    if not isinstance(worker, Task):
        return CapturedJob(session, StoredJob("test", "test", DEFAULT_TYPE, *encode_payload(payload)), worker)
    if not isinstance(payload, Mapping):
        raise TypeError(f"the payload of task {worker.name} is a dict of its arguments by name")
    stored = StoredJob(worker._app.client._flow.name, "test", worker.name, *worker._codec.encode_call((), payload))
    return CapturedJob(session, stored, worker._app)


def run_job(worker: Worker | Task[..., Any, Any], payload: object, **options: Unpack[_Options]) -> Outcome:
    """Passes one job through the worker's startup, checks, handler and encoding, and captures what it submits.

    For a task, the payload is a dict of its arguments by name.
    """
    return _job_for(worker, payload).run(**options)


async def arun_job(worker: Worker | Task[..., Any, Any], payload: object, **options: Unpack[_Options]) -> Outcome:
    """Is run_job for async tests.

    Outside a capture, plain handlers run on threads as in a worker, so that concurrent calls overlap.
    Such calls can share a call of a batched worker.
    """
    job = _job_for(worker, payload)
    return await job._run(on_thread_of_async_test if job._session.all_clients else on_worker_thread, options)

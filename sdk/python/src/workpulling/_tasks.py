"""Named tasks: functions that one App serves, and that callers submit with their arguments."""

import copy
import functools
import inspect
import sys
import threading
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Iterator, Sized
from typing import Any, Generic, ParamSpec, Protocol, Self, TypedDict, TypeVar, Unpack, overload
from urllib.parse import unquote

from ._batch_results import member_outcome
from ._client import (
    NO_TRANSACTION,
    AsyncBatchHandle,
    AsyncClient,
    AsyncJobHandle,
    AsyncResults,
    BatchHandle,
    Client,
    JobHandle,
    Results,
    given_options,
)
from ._connection import Location, Steps
from ._errors import Delay, Reject, UnknownTask, WorkpullingError
from ._fan_out import PreparedJob, fan_out
from ._hooks import Around
from ._job import DEFAULT_TYPE, Job, log, running_job
from ._limits import Duration, limits_of
from ._main_module import make_importable, other_copies
from ._map import BatchRun
from ._operations import JobOptions, option_headers
from ._task_codec import TaskCodec, UnknownArgument
from ._task_table import Declaration, declaration_of
from ._transaction import DEFAULT_OUTBOX
from ._worker import Route, Startup, _Service, process_of

P = ParamSpec("P")
R = TypeVar("R")
Returned = TypeVar("Returned")
A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")

_ROLLOUT_DELAY_SECONDS = 5
_WARNING_SECONDS = 60
_MAX_WARNINGS = 20  # in that time


class Task(Generic[P, R, Returned]):
    """A function of an App. R is its job's result, and Returned what a call returns: R, or a coroutine of it."""

    def __init__(self, app: "App", function: Callable[P, Returned], name: str, per: str | None = None) -> None:
        functools.update_wrapper(self, function, updated=())
        self.name = name
        """The type of the task's jobs."""
        self._app = app
        self._function = function
        self._codec = TaskCodec(function, name, per)
        self._options: dict[str, Any] = {}

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> Returned:
        """Calls the function here, without a job."""
        if self._options:
            raise TypeError(f"options apply only to jobs; call {self.name}.options(…).submit(…)")
        return self._function(*args, **kwargs)

    def options(
        self,
        *,
        id: str | None = None,
        batch: str | None = None,
        timeout: float | None = None,
        unique: bool | str | None = None,
        transaction: object = NO_TRANSACTION,
        **options: Unpack[JobOptions],
    ) -> Self:
        """Returns a copy of the task that submits with these options of Client.submit.

        timeout limits the submitting call. The timeout of App.task limits an attempt.
        """
        option_headers(options)  # refuses unknown ones
        if options.get("content_type"):
            raise TypeError("a task's payload is JSON, so it takes no content_type")
        given = given_options(id=id, batch=batch, timeout=timeout, unique=unique, transaction=transaction)
        task = copy.copy(self)
        task._options = self._options | given | dict(options)
        return task

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> JobHandle[R]:
        """Returns once the job is stored. It raises TypeError if an argument would not arrive equal."""
        payload = self._codec.encode_call(args, kwargs)
        return self._app.client._submit(payload, self.name, self._options, self._codec.load_result)

    async def asubmit(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncJobHandle[R]:
        """Is submit for asyncio."""
        payload = self._codec.encode_call(args, kwargs)
        return await self._app.async_client._submit(payload, self.name, self._options, self._codec.load_result)

    def job(self, id: str) -> JobHandle[R]:
        """Returns the handle of an earlier job of this task, by its handle's id or by the id that you gave it."""
        client = self._app.client
        load, transaction = self._codec.load_result, self._options.get("transaction", NO_TRANSACTION)
        return JobHandle(id, client._flow, client._connection, client._outbox, load, _transaction=transaction)

    def ajob(self, id: str) -> AsyncJobHandle[R]:
        """Is job for asyncio."""
        client = self._app.async_client
        load, transaction = self._codec.load_result, self._options.get("transaction", NO_TRANSACTION)
        return AsyncJobHandle(id, client._flow, client._connection, client._outbox, load, _transaction=transaction)

    # A ParamSpec cannot be turned into iterables, so only the first three are checked.
    @overload
    def map(
        self: Callable[[A], object], a: Iterable[A], /, *, resume: bool = False, window: int = 10_000
    ) -> Results[R | WorkpullingError]: ...
    @overload
    def map(
        self: Callable[[A, B], object], a: Iterable[A], b: Iterable[B], /, *, resume: bool = False, window: int = 10_000
    ) -> Results[R | WorkpullingError]: ...
    @overload
    def map(
        self: Callable[[A, B, C], object],
        a: Iterable[A],
        b: Iterable[B],
        c: Iterable[C],
        /,
        *more: Iterable[object],
        resume: bool = False,
        window: int = 10_000,
    ) -> Results[R | WorkpullingError]: ...
    def map(self, /, *iterables: Iterable[object], resume: bool = False, window: int = 10_000) -> Results[Any]:
        """Is Client.map with one iterable for each positional argument, like the built-in map."""
        client = self._app.client
        return Results(self._batch_run(client, iterables, resume, window), client._connection)

    @overload
    def amap(
        self: Callable[[A], object], a: Iterable[A], /, *, resume: bool = False, window: int = 10_000
    ) -> AsyncResults[R | WorkpullingError]: ...
    @overload
    def amap(
        self: Callable[[A, B], object], a: Iterable[A], b: Iterable[B], /, *, resume: bool = False, window: int = 10_000
    ) -> AsyncResults[R | WorkpullingError]: ...
    @overload
    def amap(
        self: Callable[[A, B, C], object],
        a: Iterable[A],
        b: Iterable[B],
        c: Iterable[C],
        /,
        *more: Iterable[object],
        resume: bool = False,
        window: int = 10_000,
    ) -> AsyncResults[R | WorkpullingError]: ...
    def amap(self, /, *iterables: Iterable[object], resume: bool = False, window: int = 10_000) -> AsyncResults[Any]:
        """Is map for `async for`."""
        client = self._app.async_client
        return AsyncResults(self._batch_run(client, iterables, resume, window), client._connection)

    @overload
    def batch(
        self: Callable[[A], object],
        a: Iterable[A],
        /,
        *,
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> BatchHandle: ...
    @overload
    def batch(
        self: Callable[[A, B], object],
        a: Iterable[A],
        b: Iterable[B],
        /,
        *,
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> BatchHandle: ...
    @overload
    def batch(
        self: Callable[[A, B, C], object],
        a: Iterable[A],
        b: Iterable[B],
        c: Iterable[C],
        /,
        *more: Iterable[object],
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> BatchHandle: ...
    def batch(
        self,
        /,
        *iterables: Iterable[object],
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> BatchHandle:
        """Submits a job for each item, as map does, and returns once all are stored. It does not wait for them.

        then is the final step, from another task's prepare. It starts when every member has succeeded.

        If a later attempt of a job repeats the call, that adds nothing. Outside a job, each call makes a new batch.
        name begins the batch's name, and tells apart the calls of one job that have the same task and then.

        It raises InvalidRequest at the first item that cannot be stored. Earlier ones can run, but then does not.

        If the flow takes nothing, it raises Delay after five seconds in a job, and elsewhere Unavailable after
        retry_for. At the timeout of options, it raises Unavailable too. To continue without running a member twice,
        repeat the call with that error's batch as resume.
        """
        client = self._app.client
        return client.batch(client._connection.run(self._fan_out(client, iterables, then, name, resume)))

    @overload
    async def abatch(
        self: Callable[[A], object],
        a: Iterable[A],
        /,
        *,
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> AsyncBatchHandle: ...
    @overload
    async def abatch(
        self: Callable[[A, B], object],
        a: Iterable[A],
        b: Iterable[B],
        /,
        *,
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> AsyncBatchHandle: ...
    @overload
    async def abatch(
        self: Callable[[A, B, C], object],
        a: Iterable[A],
        b: Iterable[B],
        c: Iterable[C],
        /,
        *more: Iterable[object],
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> AsyncBatchHandle: ...
    async def abatch(
        self,
        /,
        *iterables: Iterable[object],
        then: PreparedJob | None = None,
        name: str | None = None,
        resume: str | None = None,
    ) -> AsyncBatchHandle:
        """Is batch for asyncio."""
        client = self._app.async_client
        return client.batch(await client._connection.run(self._fan_out(client, iterables, then, name, resume)))

    def prepare(self, /, *args: P.args, **kwargs: P.kwargs) -> PreparedJob:
        """Returns a call to pass to batch as then. It submits nothing, and takes only the options key and priority."""
        options = self._options_for("prepare", refused=self._options.keys() - {"key", "priority"})
        body, _ = self._codec.encode_call(args, kwargs)
        return PreparedJob(self._app.client._flow.name, self.name, body, options)

    def results(self, batch: str | None = None) -> Iterator[R | WorkpullingError]:
        """Yields the result of each member of a batch of this task, in the order of submission. It does not wait.

        In a final step, batch defaults to the one that it follows.

        A member that has not succeeded yields a WorkpullingError, such as JobFailed, JobCancelled or NotFinished.
        If one has succeeded and its result is missing, the iteration raises ResultUnavailable.
        """
        items = self._app.client._batch_items(_followed_batch() if batch is None else batch)
        return (member_outcome(self._codec, item) for item in items)

    def aresults(self, batch: str | None = None) -> AsyncIterator[R | WorkpullingError]:
        """Is results for `async for`."""
        items = self._app.async_client._batch_items(_followed_batch() if batch is None else batch)
        return (member_outcome(self._codec, item) async for item in items)

    def _batch_run(
        self, client: Client | AsyncClient, iterables: tuple[Iterable[object], ...], resume: bool, window: int
    ) -> BatchRun:
        calls = self._calls("map", iterables)
        client._outbox.refuse_transaction("map", self._options)
        options = self._options_for("map", refused={"id", "timeout", "unique"})
        return BatchRun(
            client._flow, calls, options.pop("batch", None), resume, window, options, self.name, self._codec
        )

    def _fan_out(
        self,
        client: Client | AsyncClient,
        iterables: tuple[Iterable[object], ...],
        then: PreparedJob | None,
        name: str | None,
        resume: str | None,
    ) -> Steps[str]:
        calls = self._calls("batch", iterables)
        client._outbox.refuse_transaction("batch", self._options)
        options = self._options_for("batch", refused={"id", "unique", "batch", "replace"})
        timeout = options.pop("timeout", None)
        return fan_out(client._flow, self._codec, calls, options, then, name, resume, timeout)

    def _calls(self, method: str, iterables: tuple[Iterable[object], ...]) -> Iterable[tuple[object, ...]]:
        if not iterables or any(isinstance(iterable, str | bytes | dict) for iterable in iterables):
            raise TypeError(f"{method} takes a list or another iterable for each argument; use submit for one job")
        self._codec.check_arity(len(iterables))
        empty = all(isinstance(iterable, Sized) and not len(iterable) for iterable in iterables)
        return () if empty else zip(*iterables, strict=True)

    def _options_for(self, method: str, refused: set[str]) -> Any:
        """Returns the options that are set, as JobOptions."""
        options = {name: value for name, value in self._options.items() if value is not None and value is not False}
        if names := options.keys() & refused:
            raise TypeError(f"the option {min(names)} is for submit, not for {method}")
        return options


def _followed_batch() -> str:
    job = running_job()
    if job is None or "ce-workpullingafter" not in job.headers:
        raise LookupError("no final step of a batch runs here; pass the batch's id to results")
    return unquote(job.headers["ce-workpullingafter"])


class _TaskOptions(TypedDict, total=False):
    name: str | None
    attempts: int | None
    timeout: Duration | None
    backoff: tuple[Duration, Duration] | None
    concurrency: int | None
    per: str | None
    rate: str | None
    on_failure: Task[..., Any, Any] | None
    transactional: bool | None


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class App(_Service):
    """The tasks of one flow. It submits them, and is their worker. It connects only when it first submits.

    startup and around are those of the decorator worker, and the other options those of Client.

    A module can import the App from the worker's main program, once that program has created it.
    """

    def __init__(
        self,
        flow: str,
        *,
        startup: Startup | None = None,
        around: Around | None = None,
        retry_for: float = 120,
        outbox: str = DEFAULT_OUTBOX,
        transaction: object = None,
        allow_wait_in_job: bool = False,
        **location: Unpack[Location],
    ) -> None:
        super().__init__(startup)
        if sys._getframe(1).f_globals is vars(sys.modules["__main__"]):  # a job's process gives it another name
            make_importable()
        options: dict[str, Any] = {"retry_for": retry_for, "outbox": outbox, "allow_wait_in_job": allow_wait_in_job}
        options["transaction"] = transaction
        self.client = Client(flow, **options, **location)
        """The flow's client, for example to close a batch."""
        self._new_async_client = functools.partial(AsyncClient, flow, **options, **location)
        self._of_thread = threading.local()
        self._around = around
        self._routes: dict[str, Route] = {}
        self._codecs: dict[str, TaskCodec] = {}
        self._warned: set[str] = set()
        self._warned_until = 0.0

    @property
    def async_client(self) -> AsyncClient:
        """Is client for asyncio. Each thread has its own, because each can run its own event loop."""
        if not hasattr(self._of_thread, "client"):
            self._of_thread.client = self._new_async_client()
            self._of_thread.client._outbox.transactional = self.client._outbox.transactional
        client: AsyncClient = self._of_thread.client
        return client

    @overload
    def task(
        self, function: Callable[P, Coroutine[Any, Any, R]], /, **options: Unpack[_TaskOptions]
    ) -> Task[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def task(self, function: Callable[P, R], /, **options: Unpack[_TaskOptions]) -> Task[P, R, R]: ...
    @overload
    def task(self, /, **options: Unpack[_TaskOptions]) -> _Decorator: ...
    def task(
        self,
        function: Callable[..., Any] | None = None,
        /,
        *,
        name: str | None = None,
        attempts: int | None = None,
        timeout: Duration | None = None,
        backoff: tuple[Duration, Duration] | None = None,
        concurrency: int | None = None,
        per: str | None = None,
        rate: str | None = None,
        on_failure: Task[..., Any, Any] | None = None,
        transactional: bool | None = None,
    ) -> Any:
        """Makes a task of a plain or async function. name is the function's by default.

        attempts lowers the flow's limit for this task, and timeout replaces the seconds that the pool gives an attempt.
        With attempts=1, a job starts once, unless it delays itself or is redriven.
        A node drain does not wait for a timeout above the pool's.
        backoff is the first and the longest pause before a retry, in seconds.

        concurrency is the most jobs that run at once in the whole flow, or for each value of the parameter that per
        names. rate, such as "2/s", "100/m", "1000/h" or "5/d", spaces the starts of all the task's jobs evenly.

        on_failure is another task of this App. It gets a job with the same arguments for each that becomes a dead
        letter, also by a timeout or a crash. There, current_job().failure has the dead letter's id and reason.

        transactional sends each call with a unique name through the outbox, so that none overtakes another. Without
        it, such a call cannot be in a transaction. The default is whether the App has a default transaction.
        """
        limits = limits_of(attempts, timeout, backoff)
        declaration = declaration_of(concurrency, per, rate, self._failure_task_name(on_failure), attempts)
        if function is None:
            return functools.partial(
                self.task,
                name=name,
                attempts=attempts,
                timeout=timeout,
                backoff=backoff,
                concurrency=concurrency,
                per=per,
                rate=rate,
                on_failure=on_failure,
                transactional=transactional,
            )
        if not callable(function):
            raise TypeError(f"task takes a function; to name one, write task(name={function!r})")
        name = getattr(function, "__name__", "") if name is None else name
        if name in ("", "<lambda>", DEFAULT_TYPE) or name != name.strip() or not name.isprintable():
            raise ValueError(f"{name!r} cannot be the name of a task; pass printable text as name")
        if name in self._routes:
            raise ValueError(f"the app already has a task {name!r}; give one of them another with task(name=…)")
        task: Task[..., Any, Any] = Task(self, function, name, per)
        if on_failure is not None:
            on_failure._codec.check_takes_calls_of(task._codec)

        def decode(body: bytes, _: str) -> object:
            try:
                return task._codec.decode_call(body)
            except UnknownArgument as error:
                raise self._delay(str(error), Delay) from None

        process = process_of(function, lambda arguments, _: functools.partial(function, **arguments), self._around)
        announced = declaration._replace(parameters=task._codec.parameters())
        self._routes[name] = Route(decode, process, task._codec.dump_result, limits, announced)
        self._codecs[name] = task._codec
        if transactional is not None:
            self.client._outbox.transactional[name] = bool(transactional)
        self._async_handlers.add(inspect.iscoroutinefunction(function))
        self._announcer.is_due = True
        return task

    def _failure_task_name(self, task: Task[..., Any, Any] | None) -> str | None:
        if task is None:
            return None
        if not isinstance(task, Task) or task._app is not self:
            raise TypeError("on_failure takes a task of the same App; decorate the function with this App's task")
        if task._options:
            raise TypeError(f"a failure job takes no options; pass on_failure={task.name} without them")
        return task.name

    def _declarations(self) -> dict[str, Declaration]:
        return {name: route.declaration for name, route in list(self._routes.items())}

    async def _start(self) -> None:
        await super()._start()
        for codec in self._codecs.values():  # a wrong annotation stops the rollout, instead of failing jobs
            codec.converters()
        self._report_second_app()

    def _report_second_app(self) -> None:
        for module, other in other_copies(self):
            if isinstance(other, App) and (missing := other._routes.keys() - self._routes.keys()):
                log.error(
                    "the task %r cannot run, because this program was loaded twice, as __main__ and as %s, and has "
                    "made two Apps; move the App to a module that both the program and its tasks import",
                    min(missing),
                    module,
                )

    def _route(self, job: Job) -> Route:
        if route := self._routes.get(job.type):
            return route
        if job.type == DEFAULT_TYPE:
            raise Reject("the job names no task; submit it with the task's submit, or add --type TASK to the command")
        raise self._delay(f"this worker has no task {job.type[:100]!a}", UnknownTask)

    def _delay(self, cause: str, kind: type[Delay]) -> Delay:
        """Returns the outcome of a job that a later revision may understand."""
        if (now := time.monotonic()) >= self._warned_until:
            self._warned, self._warned_until = set(), now + _WARNING_SECONDS
        if cause not in self._warned and len(self._warned) < _MAX_WARNINGS:
            self._warned.add(cause)
            log.warning("%s, so such jobs are delayed; deploy or import the code that has it, or cancel them", cause)
        return kind(_ROLLOUT_DELAY_SECONDS, f"{cause}; the job waits for a worker that has it")

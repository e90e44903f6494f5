"""The worker: an ASGI app that passes the sidecar's requests to a handler."""

import abc
import asyncio
import contextlib
import contextvars
import inspect
import sys
import traceback
from collections.abc import AsyncIterator, Awaitable, Callable, MutableMapping
from typing import Any, NamedTuple, overload

from . import _codec
from ._answer import REPLACE_WORKER, UNINTERRUPTED, Answer, Dump, answer_of, answer_unless_job
from ._errors import Cancelled
from ._hooks import Around, caller_of
from ._interpreter import handover
from ._job import Job, log, running
from ._limits import Limits, LimitSender
from ._logs import prepare_output
from ._process import call, finish_imports, restore_signals_in_children, warn_of_blocked_loop
from ._scopes import REPORTING, enter
from ._signature import Handler, PayloadDecoder, parameters_of
from ._task_table import APPLIED, Announcer, Declaration

Process = Callable[[Any, Job], Awaitable[object]]
"""Takes a decoded payload, and returns what the handler returns or raises."""
Startup = Callable[[], object]
Variables = dict[contextvars.ContextVar[Any], object]
Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]

# Jobs that end sooner than this need no long poll for their cancellation.
_WATCH_AFTER = 0.1
_SIDECAR_ADDRESSES = ("127.0.0.1", "::1", "::ffff:127.0.0.1")


class Route(NamedTuple):
    """How jobs of one type are run."""

    decode: _codec.Decoder
    process: Process
    dump: Dump | None = None
    limits: Limits | None = None
    declaration: Declaration = Declaration()


class _Service(abc.ABC):
    """The ASGI app that Worker and App share."""

    def __init__(self, startup: Startup | None) -> None:
        self._startup = startup
        self._batched = False
        self._reporting_scopes = REPORTING
        self._limit_sender = LimitSender()
        self._announcer = Announcer(self._declarations)
        self._started = False
        self._starting = asyncio.Lock()
        self._variables: Variables = {}  # as startup has left them
        self._async_handlers: set[bool] = set()  # whether each handler is async

    @abc.abstractmethod
    def _route(self, job: Job) -> Route:
        """Raises the outcome of a job that it has no handler for."""

    def _declarations(self) -> dict[str, Declaration] | None:
        """Returns the tasks by name, or None if jobs of any type are handled."""
        return None

    def _handler_names(self) -> list[str]:
        """Tells this service from another one in a process that has loaded the same program."""
        return list(self._declarations() or ())

    def run(self, port: int | None = None, *, processes: bool = False, preload: bool = False) -> None:
        """Serves jobs on loopback until SIGTERM. The port is that in PORT, or 8080.

        With processes, a job that hangs or crashes does not harm the others. Each process loads the program without
        its __main__ block, runs startup, and then one job at a time. Other systems than Linux use threads, with a
        warning. Reaching the container's memory limit can still end all of them.

        With preload, the processes are forked from this one instead, and share its memory. The worker then refuses
        to start while a connection is open.
        """
        if processes and self._batched:
            raise ValueError("the jobs of a batched call share one process; run it without processes=True")
        if preload and not processes:
            raise ValueError("preload=True applies only to processes; add processes=True, or leave it out")
        prepare_output()
        if handover is not None:
            from ._child import run_child

            run_child(self, handover)

        from ._server import default_port, serve  # clients and children need not load Uvicorn

        if processes and sys.platform == "linux":
            from ._supervisor import Supervisor  # it needs Linux

            return Supervisor(self, preload).serve(port or default_port())
        if processes:
            log.warning("processes=True needs Linux, so jobs run on threads; to isolate them, use a container")
        serve(self, self._start_plain, port or default_port(), all(self._async_handlers))

    def _start_plain(self) -> None:
        """Runs a plain startup hook on this thread, before there is an event loop."""
        if self._startup is not None and not inspect.iscoroutinefunction(self._startup):
            pending = self._startup()
            self._startup = (lambda: pending) if inspect.isawaitable(pending) else None
        self._variables = dict(contextvars.copy_context())

    @property
    def endpoint(self) -> Any:
        """Is the worker, for FastAPI's add_route. That takes ASGI apps, although its annotation does not say so."""
        return self

    @contextlib.asynccontextmanager
    async def lifespan(self, app: object = None) -> AsyncIterator[None]:
        """Runs the startup hook, and announces the tasks. Pass it to FastAPI as its lifespan."""
        restore_signals_in_children()
        prepare_output()
        await self._start_serving()
        watch = asyncio.create_task(warn_of_blocked_loop()) if any(self._async_handlers) else None
        try:
            yield
        finally:
            if watch is not None:
                watch.cancel()

    async def _start_serving(self, job_url: str = "") -> None:
        """Is not for the test helpers, whose tasks must not replace those of a worker in the same pod."""
        await self._start()  # startup may add tasks
        if self._announcer.is_due:
            self._announcer.announce(job_url)

    async def _start(self) -> None:
        finish_imports()
        async with self._starting:
            if self._startup is not None:
                before, of_thread = contextvars.copy_context(), contextvars.copy_context()
                is_async = inspect.iscoroutinefunction(self._startup)
                if isinstance(error := await call(is_async, self._startup, context=of_thread), BaseException):
                    raise error
                # Only the changes are kept, because the rest may belong to the request that came first.
                for after in (of_thread, contextvars.copy_context()):
                    self._variables |= {v: after[v] for v in after if v not in before or before[v] is not after[v]}
            self._startup, self._started = None, True

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            return await self._serve_lifespan(receive, send)
        headers = {name.decode("latin-1"): value.decode("latin-1") for name, value in scope["headers"]}
        # An app's own port may be public, and a job makes the worker send requests to the job's URL.
        local = (scope.get("client") or ("",))[0] in _SIDECAR_ADDRESSES
        answer = answer_unless_job(scope["method"], headers, local)
        if answer is None:
            if (body := await _read_body(receive)) is None:
                return None
            answer = await self._serve_job(body, Job(headers))

        fields = [(b"content-type", answer.content_type.encode()), *answer.headers]
        if answer.body:
            fields.append((b"content-length", b"%d" % len(answer.body)))
        await send({"type": "http.response.start", "status": answer.status, "headers": fields})
        await send({"type": "http.response.body", "body": answer.body})

    async def _serve_lifespan(self, receive: Receive, send: Send) -> None:
        await receive()
        try:
            async with self.lifespan():
                await send({"type": "lifespan.startup.complete"})
                await receive()
        except Exception:
            return await send({"type": "lifespan.startup.failed", "message": traceback.format_exc()})
        await send({"type": "lifespan.shutdown.complete"})

    async def _serve_job(self, body: bytes, job: Job) -> Answer:
        # The app that mounts the worker has not used its lifespan, has imported a task since, or has no socket.
        if not self._started or self._announcer.is_due:
            try:
                await self._start_serving(job.headers["workpulling-job-url"])
            except Exception as error:
                return answer_of(job, error, None)
        prepare_output()
        return await self._answer(body, job, self._variables)

    async def _answer(self, body: bytes, job: Job, variables: Variables) -> Answer:
        for variable, setting in variables.items():
            variable.set(setting)
        running.set(job)
        try:
            with enter(self._reporting_scopes, job):
                answer = await self._attempt(body, job)
        finally:
            running.set(None)
            job._is_answered = True
            job._log.close()
        if job._log.header:
            answer = answer._replace(headers=(*answer.headers, (b"workpulling-log", job._log.header)))
        if answer.status < 300 and not job._interrupted:
            answer = answer._replace(headers=(*answer.headers, UNINTERRUPTED))
        if job._replaces_worker:
            return answer._replace(headers=(*answer.headers, REPLACE_WORKER))
        return answer

    async def _attempt(self, body: bytes, job: Job) -> Answer:
        watch = asyncio.get_running_loop().call_later(_WATCH_AFTER, job._watch)
        dump = None
        try:
            decode, process, dump, limits, declaration = self._route(job)
            if not declaration.is_applied(job.headers):
                raise await self._announcer.delay(job.headers["workpulling-job-url"])
            if declaration.attempts == 1 and APPLIED not in job.headers:
                self._announcer.warn_of_repeats(job.type)
            if limits is not None:  # before decode, which runs the app's validators
                await self._limit_sender.declare(limits, job)
            payload = decode(body, job.headers.get("content-type", ""))
            if "workpulling-checkpoint-bytes" in job.headers:
                await asyncio.to_thread(job._load_checkpoint)
            value = await process(payload, job)
        except (Exception, Cancelled) as error:
            value = error
        finally:
            watch.cancel()
            job._ended, job._on_cancel = True, None
        return answer_of(job, value, dump)


class Worker(_Service):
    """An ASGI app that runs jobs. Make one with the decorator worker or batched_worker."""

    def __init__(self, handler: Callable[..., Any], route: Route, startup: Startup | None) -> None:
        super().__init__(startup)
        self.handler = handler
        """The function that was decorated."""
        self._only_route = route
        self._async_handlers.add(inspect.iscoroutinefunction(handler))

    async def _start(self) -> None:
        await super()._start()
        if isinstance(self._only_route.decode, PayloadDecoder):
            self._only_route.decode.resolve()  # a wrong annotation stops the rollout, instead of failing jobs

    def _handler_names(self) -> list[str]:
        return [getattr(self.handler, "__qualname__", type(self.handler).__name__)]

    def _route(self, job: Job) -> Route:
        return self._only_route


async def _read_body(receive: Receive) -> bytes | None:
    """Returns None if the request breaks off, so that no handler sees a part of a payload."""
    parts = []
    while (message := await receive())["type"] == "http.request":
        parts.append(message.get("body", b""))
        if not message.get("more_body"):
            return b"".join(parts)
    return None


def process_of(handler: Handler, bind: Callable[[Any, Job], Callable[[], object]], around: Around | None) -> Process:
    caller = caller_of(handler, around)

    def invoke(payload: object, job: Job) -> Awaitable[object]:
        return caller(bind(payload, job), job)

    async def process_async(payload: object, job: Job) -> object:
        loop, task = asyncio.get_running_loop(), asyncio.ensure_future(invoke(payload, job))
        request = asyncio.current_task()

        def is_shutting_down() -> bool:
            return request is not None and request.cancelling() > 0

        def interrupt() -> None:
            handler_runs = job._on_cancel is not None
            if handler_runs and task.cancel():
                job._note_interruption()

        job._on_cancel = lambda: loop.call_soon_threadsafe(interrupt)
        if job._cancelled:
            interrupt()
        try:
            value = await task
        except asyncio.CancelledError as error:
            if is_shutting_down():
                raise
            return Cancelled("the job was cancelled, or the attempt has ended") if job._cancelled else error
        if is_shutting_down():  # the handler has caught the CancelledError
            job._note_interruption()
        return value

    return process_async if inspect.iscoroutinefunction(handler) else invoke


@overload
def worker(handler: Handler, /, *, startup: Startup | None = None, around: Around | None = None) -> Worker: ...
@overload
def worker(*, startup: Startup | None = None, around: Around | None = None) -> Callable[[Handler], Worker]: ...
def worker(
    handler: Handler | None = None, /, *, startup: Startup | None = None, around: Around | None = None
) -> Worker | Callable[[Handler], Worker]:
    """Makes a worker of a plain or async function of a payload and a job.

    Returning confirms the job. Reject makes it a dead letter, Delay puts it off, and after any other exception
    it is retried. The worker takes no job until startup has returned. around takes a job, and returns a context
    manager that the handler runs in.

    Each job starts with the context variables that startup has set, and the jobs share the objects in them. The
    undecorated function is the worker's attribute handler.

    Async handlers share Django's database connections, so while their jobs overlap, only broken ones are closed.
    """

    def decorate(handler: Handler) -> Worker:
        decode, bind = parameters_of(handler, batched=False)
        return Worker(handler, Route(decode, process_of(handler, bind, around)), startup)

    return decorate if handler is None else decorate(handler)

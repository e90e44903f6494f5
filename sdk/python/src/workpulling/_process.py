"""The threads, child processes and event loop that handlers run on."""

import asyncio
import contextlib
import contextvars
import functools
import heapq
import importlib
import inspect
import os
import queue
import signal
import threading
import time
import traceback
from collections.abc import Awaitable, Callable

from ._errors import Cancelled
from ._job import log
from ._sidecar import sidecar_transport

_Inbox = queue.SimpleQueue[tuple[Callable[[], object], asyncio.Future[object]] | None]


class _Threads:
    """Runs each function on the first free thread. Calls that do not overlap therefore share one thread,
    which ThreadPoolExecutor does not promise and which SQLite connections and CUDA settings need.

    The pool's spec.concurrency limits the jobs. A second limit here would make jobs time out while they wait.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = threading.Lock()
        self._free: list[tuple[int, _Inbox]] = []
        self._count = 0

    def start(self, function: Callable[[], object]) -> asyncio.Future[object]:
        """function must not raise."""
        with self._lock:
            if self._free:
                _, inbox = heapq.heappop(self._free)
            else:
                self._count, inbox = self._count + 1, _Inbox()
                threading.Thread(target=self._serve, args=(self._count, inbox), name="workpulling", daemon=True).start()
        future = asyncio.get_running_loop().create_future()
        inbox.put((function, future))
        return future

    def lend(self, background: Callable[[], None]) -> None:
        """Makes the calling thread the first one, until background has ended on another."""
        rank, inbox = -threading.get_ident(), _Inbox()

        def run() -> None:
            try:
                background()
            finally:
                inbox.put(None)

        with self._lock:
            heapq.heappush(self._free, (rank, inbox))
        threading.Thread(target=run, name="workpulling-server", daemon=True).start()
        self._serve(rank, inbox)
        with self._lock:
            self._free = sorted(entry for entry in self._free if entry[1] is not inbox)

    def _serve(self, rank: int, inbox: _Inbox) -> None:
        while True:
            try:
                # Only the main thread runs signal handlers, and a signal does not always end its wait.
                task = inbox.get(timeout=0.2 if rank < 0 else None)
            except queue.Empty:
                continue
            if task is None:
                return
            value, future = task[0](), task[1]
            with self._lock:
                heapq.heappush(self._free, (rank, inbox))
            with contextlib.suppress(RuntimeError):  # the loop has ended
                future.get_loop().call_soon_threadsafe(_resolve, future, value)
            del task, value, future  # an idle thread must not keep a payload or a result in memory


def _resolve(future: asyncio.Future[object], value: object) -> None:
    if not future.done():
        future.set_result(value)


threads = _Threads()

PlainRunner = Callable[[Callable[[], object]], Awaitable[object]]
runner_of_test: contextvars.ContextVar[PlainRunner | None] = contextvars.ContextVar("workpulling.runner", default=None)
"""Is set while a test runs a job, and then calls plain functions in place of threads.start."""


async def call(
    is_async: bool, function: Callable[..., object], *arguments: object, context: contextvars.Context | None = None
) -> object:
    """Returns what a function returns or raises. A plain one runs in a thread, in context or a copy of this one."""

    def outcome() -> object:
        try:
            return function(*arguments)
        except BaseException as error:  # even sys.exit ends only its own job
            return error

    if is_async:
        value = outcome()
    else:
        context = contextvars.copy_context() if context is None else context
        value = await (runner_of_test.get() or threads.start)(functools.partial(context.run, outcome))
    try:
        return await value if inspect.isawaitable(value) else value
    except (Exception, Cancelled, SystemExit) as error:
        return error


@functools.cache
def finish_imports() -> None:
    """Imports what the worker's threads would import during a job.

    A child that a handler forks during an import would wait for that module's lock without end.
    """
    sidecar_transport()
    for name in ("ast", "concurrent.futures.thread", "encodings.idna", "encodings.utf_8_sig", "unicodedata"):
        importlib.import_module(name)
    traceback.format_stack(limit=1)


@functools.cache
def restore_signals_in_children() -> None:
    """A forked child would inherit the server's handler and ignore SIGTERM, so a process pool could not end."""
    if not hasattr(os, "register_at_fork"):
        return

    def in_child() -> None:
        threads.reset()
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        unblock()

    # The signal is blocked during the fork, because it can arrive before the child has replaced the handler.
    block = functools.partial(signal.pthread_sigmask, signal.SIG_BLOCK, [signal.SIGTERM])
    unblock = functools.partial(signal.pthread_sigmask, signal.SIG_UNBLOCK, [signal.SIGTERM])
    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=in_child)


async def warn_of_blocked_loop() -> None:
    while True:
        began = time.monotonic()
        await asyncio.sleep(0.5)
        if (seconds := time.monotonic() - began - 0.5) > 2:
            return log.warning(
                "the event loop was blocked for %.0f s, which can make other jobs time out; "
                "call blocking code with asyncio.to_thread, or make the handler a plain function",
                seconds,
            )

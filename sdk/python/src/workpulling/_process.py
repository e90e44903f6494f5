"""The threads, child processes and event loop that handlers run on."""

import asyncio
import contextvars
import functools
import importlib
import inspect
import os
import signal
import time
import traceback
from collections.abc import Awaitable, Callable

from ._errors import Cancelled
from ._job import log
from ._threads import Threads

threads = Threads("workpulling")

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
    for name in ("ast", "concurrent.futures.thread", "encodings.idna", "encodings.utf_8_sig", "unicodedata"):
        importlib.import_module(name)
    traceback.format_stack(limit=1)


@functools.cache
def restore_signals_in_children() -> None:
    """A forked child would inherit the server's handler and ignore SIGTERM, so a process pool could not end."""
    if not hasattr(os, "register_at_fork"):
        return

    def in_child() -> None:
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

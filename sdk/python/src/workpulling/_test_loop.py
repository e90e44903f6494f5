"""Runs a worker's coroutines for a test, and its plain functions on the test's thread, outside any event loop."""

import asyncio
import atexit
import contextlib
import importlib
import os
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from typing import Any, TypeVar

from ._django import django_connections, uses_django
from ._process import PlainRunner, threads

T = TypeVar("T")

# Loops are used again, because the connections of an async startup or task belong to the loop that has opened them.
_idle: list[asyncio.Runner] = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_idle.clear)


def run_to_end(coroutine: Coroutine[Any, Any, T]) -> T:
    """Is like asyncio.run, but can be called while a loop runs, as by submit in an async view."""
    try:
        runner = _idle.pop()
    except IndexError:
        runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
        atexit.register(runner.close)
    try:
        with _outside_event_loop():
            return runner.get_loop().run_until_complete(coroutine)
    finally:
        _idle.append(runner)


async def on_this_thread(function: Callable[[], object]) -> object:
    with _outside_event_loop():
        value = function()
    if isinstance(value, KeyboardInterrupt):  # it is meant for the test, not for its job
        raise value
    return value


def on_thread_of_async_test(function: Callable[[], object]) -> Awaitable[object]:
    """An async test of Django has its transaction on the thread that sync_to_async uses."""
    if not uses_django():
        return on_this_thread(function)
    run: PlainRunner = importlib.import_module("asgiref.sync").sync_to_async(lambda function: function())
    return run(function)


def on_worker_thread(function: Callable[[], object]) -> Awaitable[object]:
    return threads.start(django_connections()(function))


@contextlib.contextmanager
def _outside_event_loop() -> Iterator[None]:
    """Hides the running loop, under which Django's ORM and asyncio.run refuse to work.

    asyncio exports these functions for other implementations of loops and tasks.
    """
    with contextlib.ExitStack() as restore:
        if (loop := asyncio._get_running_loop()) is not None:
            if (task := asyncio.current_task()) is not None:
                asyncio._leave_task(loop, task)
                restore.callback(asyncio._enter_task, loop, task)
            asyncio._set_running_loop(None)
            restore.callback(asyncio._set_running_loop, loop)
        yield

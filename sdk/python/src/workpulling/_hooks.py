"""Calls a handler inside the app's hook and the scopes of its libraries."""

import contextlib
import functools
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from ._django import async_django_connections, uses_django
from ._job import Job
from ._process import call, runner_of_test
from ._scopes import ASYNC_HANDLER, PLAIN_HANDLER, Scopes, enter

Around = Callable[[Job], contextlib.AbstractContextManager[object] | contextlib.AbstractAsyncContextManager[object]]
Caller = Callable[[Callable[[], Any], Any], Awaitable[object]]
"""Takes a handler with its arguments bound, and the hook's argument. It returns what the handler returns or raises."""


def caller_of(handler: Callable[..., object], around: Around | None) -> Caller:
    if inspect.iscoroutinefunction(handler):
        return functools.partial(call, True, _call_async, around or contextlib.nullcontext)
    if around is not None and inspect.isasyncgenfunction(inspect.unwrap(around)):
        raise TypeError(f"{handler!r} runs on a thread, so around must be a plain context manager, not an async one")
    return functools.partial(call, False, _call_plain, around or contextlib.nullcontext)


def _scopes_of_handler(scopes: Scopes, job: Job) -> contextlib.AbstractContextManager[object]:
    """In a test, the handler keeps the test's transaction and connections instead."""
    return enter({} if runner_of_test.get() else scopes, job)


class _Hook:
    """Is the app's context manager, but cannot suppress the handler's exception, which would confirm the job."""

    def __init__(self, manager: Any) -> None:
        self._manager = manager

    def __enter__(self) -> None:
        self._manager.__enter__()

    def __exit__(self, *failure: object) -> None:
        self._manager.__exit__(*failure)

    async def __aenter__(self) -> None:
        if isinstance(self._manager, contextlib.AbstractContextManager):
            self.__enter__()
        else:
            await self._manager.__aenter__()

    async def __aexit__(self, *failure: object) -> None:
        if isinstance(self._manager, contextlib.AbstractContextManager):
            self.__exit__(*failure)
        else:
            await self._manager.__aexit__(*failure)


def _call_plain(around: Callable[[Job], Any], bound: Callable[[], object], job: Job) -> object:
    with _scopes_of_handler(PLAIN_HANDLER, job), _Hook(around(job)):
        return bound()


async def _call_async(around: Callable[[Job], Any], bound: Callable[[], Awaitable[object]], job: Job) -> object:
    async with async_django_connections() if uses_django() else contextlib.nullcontext():
        try:
            with _scopes_of_handler(ASYNC_HANDLER, job):
                async with _Hook(around(job)):
                    return await bound()
        except Exception as error:
            return error  # sync_to_async would raise it again on its thread, which keeps its frames in memory
        finally:
            if job is not None:  # a cancellation during Django's cleanup would discard finished work
                job._on_cancel = None

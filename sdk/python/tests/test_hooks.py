"""What runs before and around a handler."""

import asyncio
import contextlib
import contextvars
import threading

import pytest
from test_worker import post

from workpulling import App, Delay, batched_worker, worker
from workpulling.testing import run_job

setting = contextvars.ContextVar("setting", default="unset")


def as_async(function):
    async def wrapper(value=None):
        return function(value)

    return wrapper


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize("is_task", [False, True])
def test_the_hook_surrounds_the_handler_on_its_thread(is_async, is_task):
    events = []

    @contextlib.contextmanager
    def around(job):
        events.append((job.id, threading.get_ident()))
        setting.set("hooked")
        try:
            yield
        except KeyError:
            raise Delay from None
        finally:
            events.append(("after", threading.get_ident()))

    def handler(value=None):
        events.append((setting.get(), threading.get_ident()))
        raise KeyError

    function = as_async(handler) if is_async else handler
    if is_task:
        outcome = run_job(App("f", around=around).task(function), {})
    else:
        outcome = run_job(worker(function, around=around), 1)
    assert outcome.state == "delayed"
    assert events == [(name, events[0][1]) for name in ("test", "hooked", "after")]


@contextlib.contextmanager
def forgets_to_raise(_):
    with contextlib.suppress(Exception):
        yield


@contextlib.asynccontextmanager
async def async_forgets_to_raise(_):
    with contextlib.suppress(Exception):
        yield


@pytest.mark.parametrize(
    ("around", "is_async"), [(forgets_to_raise, False), (forgets_to_raise, True), (async_forgets_to_raise, True)]
)
@pytest.mark.parametrize(("error", "status"), [(KeyError, 500), (Delay, 503)])
def test_a_hook_cannot_suppress_the_handlers_exception(around, is_async, error, status):
    def handler(_):
        raise error

    assert post(worker(as_async(handler) if is_async else handler, around=around)).status_code == status


def test_an_async_hook_needs_an_async_handler():
    @contextlib.asynccontextmanager
    async def around(job):
        setting.set(await asyncio.sleep(0, job.id))
        yield

    assert run_job(worker(as_async(lambda _: setting.get()), around=around), 1).result == "test"
    with pytest.raises(TypeError, match="plain context manager"):
        worker(lambda _: 1, around=around)


@pytest.mark.parametrize("startup", [lambda: setting.set("set"), as_async(lambda _: setting.set("set"))])
def test_each_job_starts_with_the_context_of_startup(startup):
    def handler(_):
        return setting.set("changed").old_value

    batched = batched_worker(max_size=1, startup=startup)(lambda payloads: [handler(payloads)])
    for app in (worker(handler, startup=startup), worker(as_async(handler), startup=startup), batched):
        assert [post(app).text for _ in range(2)] == ["set", "set"]
    assert setting.get() == "unset"

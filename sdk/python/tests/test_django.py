"""Needs Django, which sdk/conda-packages-newest.txt has. The Celery example tests it with PostgreSQL."""

import asyncio

import pytest
from test_worker import JOB, post

from workpulling import App, batched_worker, worker
from workpulling.testing import arun_job, capture, run_job

django = pytest.importorskip("django")

from asgiref.sync import async_to_sync, sync_to_async  # noqa: E402
from django.conf import settings  # noqa: E402
from django.db import connection, transaction  # noqa: E402


@pytest.fixture(scope="module", autouse=True)
def database(tmp_path_factory):
    name = tmp_path_factory.mktemp("django") / "db"
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": name}})
    django.setup()


def query(value=None):
    """Returns whether the thread had a connection already."""
    reused = connection.connection is not None
    connection.cursor().execute("select 1")
    return reused


async def async_query(value=None):
    return await sync_to_async(query)()


def test_no_kind_of_worker_keeps_a_stale_connection():
    for app in (
        worker(query, startup=query),
        worker(async_query, startup=async_query),
        batched_worker(max_size=1)(lambda _: [query()]),
        App("f").task(query)._app,
    ):
        assert [post(app, headers=JOB | {"ce-type": "query"}).json() for _ in range(2)] == [False, False]


def test_the_hook_can_hold_a_transaction():
    app = worker(lambda _: connection.in_atomic_block, around=lambda _: transaction.atomic())
    assert run_job(app, 1).result is True


def test_an_async_job_does_not_close_the_connection_of_another():
    @worker
    async def outer(_):
        await async_query()
        await arun_job(worker(async_query), 1)
        return await async_query()

    assert asyncio.run(arun_job(outer, 1)).result is True


def test_a_captured_job_keeps_the_connection_and_transaction_of_its_test():
    app = App("f")
    task = app.task(lambda: [query(), connection.in_atomic_block], name="t")

    async def async_test():
        return await (await task.asubmit()).result()

    query()
    with capture(app):
        assert task.submit().result() == [True, False]
        with transaction.atomic():
            assert task.submit().result() == async_to_sync(async_test)() == [True, True]

"""What a submission in a transaction does without a database. test_transaction.py has the rest."""

import asyncio
import datetime
import types

import pytest

from workpulling import App, Client, InvalidRequest, NotFound, current_job
from workpulling.testing import capture, run_job

NOW = datetime.datetime.now(datetime.UTC)
HOUR = datetime.timedelta(hours=1)

app = App("shop")
connection = object()


@app.task(transactional=True)
def confirm(order: int) -> tuple[int, str | None]:
    return order, current_job().key


@app.task
def place(order: int) -> None:
    confirm.options(transaction=connection).submit(order)


@pytest.mark.parametrize("options", [{"batch": "b"}, {"timeout": 2}])
def test_options_that_need_the_flow_are_refused(options):
    with pytest.raises(TypeError, match=f"transaction cannot be combined with {min(options)}"):
        confirm.options(transaction=connection, **options).submit(1)


def test_none_is_no_direct_submission():
    """Django's `with transaction.atomic() as tx` gives None."""
    with pytest.raises(TypeError, match="transaction is None"):
        confirm.options(transaction=None)
    with pytest.raises(TypeError, match="transaction is None"):
        Client("shop").submit(1, transaction=None)


@pytest.mark.parametrize("method", ["map", "batch", "prepare"])
def test_only_submit_takes_a_transaction(method):
    with pytest.raises(TypeError, match=f"transaction is for submit, not for {method}"):
        getattr(confirm.options(transaction=connection), method)([1])


@pytest.mark.parametrize(
    "options",
    [
        {"id": ""},
        {"key": ""},
        {"key": "a\0"},
        {"key": "é" * 129},
        {"priority": "urgent"},
        {"delay": "soon"},
        {"delay": NOW},
        {"delay": NOW.timestamp()},
        {"delay": 1, "not_before": NOW},
        {"not_before": 60},
        {"expires": 0},
        {"expires": 60, "delay": 60},
        {"expires": NOW + HOUR, "not_before": NOW + 2 * HOUR},
        {"expires": datetime.datetime.fromtimestamp(0, datetime.UTC)},
        {"unique": "é" * 129},
        {"content_type": "a\nb"},
        {"type": " "},
    ],
)
def test_a_job_that_the_flow_would_refuse_is_not_inserted(options):
    with pytest.raises(InvalidRequest, match=next(iter(options))):
        Client("shop", transaction=connection).submit(1, **options)


@pytest.mark.parametrize("payload", [b"\xff", "a\0", b""])
def test_a_payload_must_be_text(payload):
    with pytest.raises(InvalidRequest, match="UTF-8 text"):
        Client("shop").submit(payload, transaction=connection)


def test_a_capture_records_the_job_without_the_database(caplog):
    options = {"transaction": connection, "id": "order-1", "key": "é", "expires": NOW - HOUR}
    task = confirm.options(**options)
    with capture(app) as jobs:
        handle = task.submit(1)
        assert task.options(transaction=False).submit(1).id == asyncio.run(task.asubmit(1)).id == handle.id
        task.submit(2)
        assert "row aside" in caplog.text
        assert [(job.id, job.payload, job.options) for job in jobs.submitted] == [("order-1", {"order": 1}, options)]
        assert confirm.job("order-1").result() == (1, "é")


def test_a_capture_revives_a_cancelled_job_only_with_replace(caplog):
    task = confirm.options(transaction=connection, id="order-1")
    with capture(app) as jobs:
        assert task.submit(1).cancel()
        assert (task.submit(1).status().state, jobs.run()) == ("cancelled", [])
        assert "row aside" in caplog.text
        handle = task.options(replace=True).submit(2)
        assert [outcome.result for outcome in jobs.run()] == [(2, None)]
        for wait in (handle.result, handle.wait):
            with pytest.raises(InvalidRequest, match="cannot be awaited"):
                wait()


def test_a_capture_takes_a_cancellation_in_a_transaction():
    task = confirm.options(transaction=connection)
    with capture(app) as jobs:
        first, second = task.submit(1), task.submit(2)
        assert task.job(first.id).cancel()
        assert asyncio.run(confirm.ajob(second.id).cancel(transaction=connection))
        assert task.job("unknown").cancel()
        assert jobs.run() == []
        with pytest.raises(NotFound):
            task.job("unknown").cancel(transaction=False)


@pytest.mark.parametrize("id", ["|ana|17", "||failure|1.1"])
def test_a_transaction_takes_no_full_id(id):
    task = confirm.options(transaction=connection)
    for call in (task.job(id).cancel, lambda: task.options(id=id, replace=True).submit(1)):
        with pytest.raises(InvalidRequest, match="pass transaction=False"):
            call()


@pytest.mark.parametrize(
    ("default", "transactional", "options", "route"),
    [
        (None, None, {}, "direct"),
        (None, None, {"transaction": connection}, "declare the task with transactional=True"),
        (None, None, {"transaction": connection, "unique": True}, "row"),
        (None, True, {"transaction": connection}, "row"),
        (None, True, {}, "pass a connection"),
        (None, True, {"unique": True}, "direct"),
        (connection, None, {}, "row"),
        (connection, None, {"transaction": False}, "pass a connection"),
        (lambda: None, None, {}, "pass a connection"),
        (connection, False, {}, "declare the task with transactional=True"),
        (connection, False, {"transaction": False}, "direct"),
    ],
)
def test_a_unique_name_has_one_route(default, transactional, options, route):
    shop = App("shop", transaction=default)
    task = shop.task(lambda: None, name="a", transactional=transactional)
    options = {"unique": "name"} | options
    calls = [
        task.options(**options).submit,
        lambda: asyncio.run(task.options(**options).asubmit()),
        lambda: shop.client.submit({}, type="a", **options),
    ]
    with capture(shop):
        for call in calls:
            if route in ("row", "direct"):
                assert call()._from_outbox == (route == "row")
            else:
                with pytest.raises(TypeError, match=route):
                    call()


def test_a_captured_job_can_submit_a_transactional_name():
    shop = App("shop", transaction=lambda: None)
    index = shop.task(lambda: None, name="index")
    parent = shop.task(lambda: index.options(unique="a").submit() and None, name="parent")
    assert [job.type for job in run_job(parent, {}).submitted] == ["index"]


def test_unique_calls_merge_and_have_no_handle():
    task = confirm.options(transaction=connection, unique="order")
    with capture(app) as jobs:
        task.submit(1)
        handle = task.submit(2)
        assert [outcome.result for outcome in jobs.run()] == [(2, None)]
        for use in (lambda: handle.id, handle.status, handle.wait, handle.result, handle.cancel, handle.retry):
            with pytest.raises(InvalidRequest, match="has no handle"):
                use()
    with pytest.raises(TypeError, match="unique cannot be combined with expires"):
        task.options(expires=60).submit(1)


EXCLUDED = {
    "timeout": lambda task, client, **options: asyncio.run(task.options(timeout=9, **options).asubmit(1)),
    "batch": lambda task, client, **options: task.options(**options).batch([1], then=task.prepare(2)),
    "map": lambda task, client, **options: list(task.options(**options).map([1])),
    "a client's batch": lambda task, client, **options: client.submit(1, batch="b", **options),
    "a client's map": lambda task, client, **options: client.map([], **options),
}


@pytest.mark.parametrize("call", EXCLUDED.values(), ids=EXCLUDED)
def test_a_default_transaction_excludes_a_call_unless_that_opts_out(call):
    current = [connection]
    shop = App("shop", transaction=lambda: current[0])
    task = shop.task(lambda order: None, name="a")
    with capture(shop) as jobs:
        with pytest.raises(TypeError, match="pass transaction=False"):
            call(task, shop.client)
        assert not jobs.submitted
        call(task, shop.client, transaction=False)
        current[0] = None
        call(task, shop.client)


def test_a_captured_job_does_not_join_the_transaction_of_its_test():
    shop = App("shop", transaction=lambda: types.SimpleNamespace(in_atomic_block=True))
    member = shop.task(lambda order: None, name="member")
    parent = shop.task(lambda: member.batch([1]).id, name="parent")
    with capture(shop, eager=True) as jobs:
        parent.submit()
        assert [(job.options, job.outcome.state) for job in jobs.submitted] == [({}, "succeeded")] * 2


def test_run_job_records_what_a_task_submits():
    assert [job.payload for job in run_job(place, {"order": 1}).submitted] == [{"order": 1}]

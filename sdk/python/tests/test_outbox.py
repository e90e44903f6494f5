"""What a submission in a transaction does without a database. test_transaction.py has the rest."""

import asyncio
import datetime
import json
from pathlib import Path

import pytest

from workpulling import App, Client, InvalidRequest, current_job
from workpulling._outbox import Row, row_id
from workpulling.testing import capture, run_job

VECTORS = json.loads((Path(__file__).parents[3] / "internal/source/testdata/job-ids.json").read_bytes())
NOW = datetime.datetime.now(datetime.UTC)
HOUR = datetime.timedelta(hours=1)

app = App("shop")
connection = object()


@app.task
def confirm(order: int) -> tuple[int, str | None]:
    return order, current_job().key


@app.task
def place(order: int) -> None:
    confirm.options(transaction=connection).submit(order)


@pytest.mark.parametrize("vector", VECTORS)
def test_ids_agree_with_the_source(vector):
    id = row_id(vector["userId"]) if vector["userId"] else vector["uuid"]
    row = Row(vector["flow"], id, vector["payload"], vector["contentType"], vector["key"], vector["attributes"])
    assert (id, row.job_id()) == (vector["uuid"], vector["jobId"])


@pytest.mark.parametrize("options", [{"unique": True}, {"replace": True}, {"batch": "b"}, {"timeout": 2}])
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
        {"content_type": "a\nb"},
        {"type": " "},
    ],
)
def test_a_job_that_the_flow_would_refuse_is_not_inserted(options):
    with pytest.raises(InvalidRequest, match=next(iter(options))):
        Client("shop").submit(1, transaction=connection, **options)


@pytest.mark.parametrize("payload", [b"\xff", "a\0"])
def test_a_payload_must_be_text(payload):
    with pytest.raises(InvalidRequest, match="UTF-8 text"):
        Client("shop").submit(payload, transaction=connection)


def test_a_capture_records_the_job_without_the_database():
    options = {"transaction": connection, "id": "order-1", "key": "é", "expires": NOW - HOUR}
    task = confirm.options(**options)
    with capture(app) as jobs:
        handle = task.submit(1)
        assert task.submit(1) == handle
        assert asyncio.run(task.asubmit(2)).id != handle.id
        assert [(job.type, job.payload, job.options) for job in jobs.submitted] == [
            ("confirm", {"order": order}, options) for order in (1, 2)
        ]
        assert confirm.job(handle.id).result() == (1, "é")
        assert [outcome.result for outcome in jobs.run()] == [(2, "é")]


def test_run_job_records_what_a_task_submits():
    assert [job.payload for job in run_job(place, {"order": 1}).submitted] == [{"order": 1}]

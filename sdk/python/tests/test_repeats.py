"""A single submission leads to a run or raises."""

import contextlib
import json
import socket
import time

import pytest
from test_client import intake

from workpulling import AccessDenied, App, Client, Delay, IdReused, NotFound, current_job
from workpulling.testing import capture, run_job


def repeat_of(state):
    return 200, {}, json.dumps({"id": "a", "new": False, "state": state})


def problem(status, name):
    return status, {}, json.dumps({"type": f"https://workpulling.dev/problems/{name}"})


def status(state, worker=None):
    return 200, {}, json.dumps({"id": "a", "state": state, "attempts": 0, "worker": worker})


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr(time, "sleep", lambda _: None)


@pytest.mark.parametrize(
    ("options", "answers", "error"),
    [
        ({}, [repeat_of("stored")], None),
        ({}, [repeat_of("confirmed")], None),
        ({}, [repeat_of("cancelled")], "that of a cancelled job; to run it, pass replace=True"),
        ({}, [repeat_of("dead-lettered")], "replace=True"),
        ({}, [repeat_of("dropped")], "replace=True"),
        ({"replace": True}, [repeat_of("confirmed")], "not replaced, because it has ended; .* unique"),
        ({"replace": True}, [repeat_of("stored"), status("stored", "w")], "a worker has it"),
        ({"replace": True}, [repeat_of("stored"), status("confirmed", "w")], "it has ended"),
        ({"replace": True}, [repeat_of("stored"), status("stored")], None),
        ({"batch": "b"}, [repeat_of("cancelled")], None),
        ({"batch": "b", "replace": True}, [repeat_of("confirmed")], None),
        # The first request may have stored the job.
        ({}, [None, repeat_of("dead-lettered")], None),
        ({}, [problem(503, "unavailable"), repeat_of("dead-lettered")], None),
        ({"replace": True}, [(502, {}, "<html>"), repeat_of("confirmed")], None),
        # It has not.
        ({}, [problem(429, "no-credit"), repeat_of("cancelled")], "replace=True"),
        ({}, [problem(503, "no-active-producer"), repeat_of("cancelled")], "replace=True"),
    ],
)
def test_a_repeat_raises_if_nothing_will_run(options, answers, error):
    with intake(*answers) as server:
        client = Client("f", url=server.url)
        if error is None:
            assert client.submit(1, id="a", **options).id == "a"
        else:
            with pytest.raises(IdReused, match=error):
                client.submit(1, id="a", **options)
    assert not server.answers


def test_a_refused_connection_is_no_resend(monkeypatch):
    with intake(repeat_of("cancelled")) as server:
        client = Client("f", url=server.url)
        connect = socket.socket.connect

        def refuse_once(*_):
            monkeypatch.setattr(socket.socket, "connect", connect)
            raise ConnectionRefusedError

        monkeypatch.setattr(socket.socket, "connect", refuse_once)
        with pytest.raises(IdReused):
            client.submit(1, id="a")
    assert socket.socket.connect is connect


def test_cancelled_members_warn_once_for_their_batch(caplog):
    with intake(*[repeat_of("cancelled")] * 3) as server:
        client = Client("f", url=server.url)
        for id in "abc":
            client.submit(1, id=id, batch="b")
    assert caplog.text.count("replace=True") == 1


app = App("shop")


@app.task
def remind(again: bool = False) -> None:
    if again:
        remind.options(id=current_job().id, replace=True).submit(True)


@app.task
def parent() -> None:
    remind.options(id="child").submit().cancel()
    if current_job().checkpoint is None:
        current_job().save_checkpoint(1)
        raise Delay()


def test_a_capture_raises_as_a_flow_does():
    with capture(app) as jobs:
        remind.options(id="a").submit().cancel()
        with pytest.raises(IdReused, match="cancelled"):
            remind.options(id="a").submit()
        remind.options(id="a", replace=True).submit().result()
        with pytest.raises(IdReused, match="has ended"):
            remind.options(id="a", replace=True).submit()
        remind.options(id="b").submit(True)
        with pytest.raises(IdReused, match="a worker has it"):
            jobs.run()


def test_a_job_that_has_run_before_goes_on():
    with capture(app) as jobs:
        parent.submit()
        assert [jobs.submitted[0].run().state for _ in range(2)] == ["delayed", "succeeded"]
        assert isinstance(run_job(parent, {}, checkpoint=1).error, IdReused)
        assert run_job(parent, {}, checkpoint=1, attempt=2).state == "succeeded"


def found(id, sequence):
    return 200, {}, json.dumps({"id": id, "state": "stored", "sequence": sequence})


CREATED = 201, {}, json.dumps({"id": "a", "new": True})
MISSING, FORBIDDEN, GONE = problem(404, "not-found"), problem(403, "forbidden"), problem(409, "already-finished")


@pytest.mark.parametrize(
    ("id", "answers", "headers", "error"),
    [
        ("|ana|1", [found("|ana|1", 7), CREATED], ["7,%7Cana%7C1"], None),
        ("crm|1", [found("crm|1", 7), CREATED], ["7,crm%7C1"], None),
        ("a|1", [found("a|1", 7), GONE, found("a|1", 7)], ["7,a%7C1"], IdReused),
        ("a|1", [found("a|1", 7), None, GONE, found("a|1", 8)], ["7,a%7C1"] * 2, None),  # the first answer is lost
        ("|ana|1", [MISSING], [], NotFound),
        ("batches/b|1", [MISSING], [], NotFound),
        ("|bo|1", [FORBIDDEN], [], AccessDenied),
        # The id is the caller's own.
        ("1", [CREATED], [None], None),
        ("crm|1", [found("|ana|crm|1", 7), CREATED], [None], None),
        ("crm|1", [MISSING, CREATED], [None], None),
        ("crm|1", [FORBIDDEN, CREATED], [None], None),
    ],
)
def test_replace_tells_a_full_id_from_an_own_one(id, answers, headers, error):
    with intake(*answers) as server, pytest.raises(error) if error else contextlib.nullcontext():
        Client("f", url=server.url).submit(1, id=id, replace=True)
    submissions = [request for request in server.requests if "idempotency-key" in request]
    assert ([request["workpulling-replace-job"] for request in submissions], server.answers) == (headers, [])

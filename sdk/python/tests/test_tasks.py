"""Tasks without a server. test_run.py submits them to a real run."""

import json
from pathlib import Path

import pytest
from test_client import intake
from test_worker import JOB, post

import workpulling
from workpulling import App, current_job
from workpulling.testing import run_job


def deliver(app, type, payload):
    with intake((200, {}, "{}")) as sidecar:
        headers = JOB | {"ce-type": type, "x-workpulling-flow": "shop", "workpulling-job-url": sidecar.url}
        return post(app, headers=headers, content=payload if isinstance(payload, bytes) else json.dumps(payload))


def test_a_submission_has_the_type_and_only_the_given_arguments():
    with intake() as server:

        @App("shop", url=server.url).task(name="mail/sénd")
        def send(to: str, subject: str = "Hello", size: int = None, **rest: int): ...  # noqa: RUF013

        send.options(delay=5, id="a").options(batch="may 1").submit("ana", size=None, copies=2)
        send.submit("ana")
        with pytest.raises(TypeError, match="only to jobs"):
            send.options(delay=5)("ana")
    first, second = ({n: v for n, v in r.items() if n.startswith("Workpulling")} for r in server.requests)
    assert second == {"Workpulling-Type": "mail%2Fs%C3%A9nd"}
    assert first == second | {"Workpulling-Delay": "5.000s", "Workpulling-Batch": "may%201"}
    assert server.bodies == [b'{"to":"ana","size":null,"copies":2}', b'{"to":"ana"}']


def test_a_producer_that_does_not_know_an_option_needs_an_upgrade():
    refusal = (400, {}, json.dumps({"detail": "the option workpulling-type is unknown; the options are …"}))
    with intake(refusal) as server, pytest.raises(workpulling.InvalidRequest, match="upgrade the flow"):
        App("shop", url=server.url).task(lambda: 1, name="one").submit()


def test_what_cannot_be_a_task_is_refused():
    app = App("shop")
    task = app.task(lambda value: 1, name="taken")
    for function, options, fault in [
        (lambda: 1, {"name": "taken"}, "already has"),
        (lambda: 1, {}, "cannot be the name"),
        (lambda: 1, {"name": "dev.workpulling.job"}, "cannot be the name"),
        (lambda: 1, {"name": "a", "attempts": 0}, "at least 1"),
        (lambda *values: 1, {"name": "a"}, "by name"),
        (lambda: (yield), {"name": "a"}, "yields"),
        ("send", {}, "name='send'"),
    ]:
        with pytest.raises((TypeError, ValueError), match=fault):
            app.task(function, **options)
    for call in [
        lambda: task.options(countdown=5),
        lambda: task.options(id="a").map([1]),
        lambda: task.map("text"),
        lambda: task.map([1], [2]),
    ]:
        with pytest.raises(TypeError):
            call()


@pytest.mark.parametrize(
    ("type", "payload", "status", "text"),
    [
        ("send", {"to": "ana"}, 200, "send ana in shop"),
        ("s%C3%A9nd", {}, 503, "has no task 's\\xe9nd'"),
        ("send", {"to": "ana", "copy": "bo"}, 503, "has no parameter 'copy'"),
        ("send", {}, 500, "lacks the argument to"),
        ("send", b"", 500, "lacks the argument to"),
        ("send", {"to": "nobody"}, 500, "LookupError"),
        ("send", {"to": 1}, 422, "to of type int does not fit str"),
        ("send", ["ana"], 422, "type list"),
        ("send", b"\xff{", 422, "not text"),
        ("dev.workpulling.job", {"to": "ana"}, 422, "--type TASK"),
    ],
)
def test_the_type_and_the_arguments_decide_the_outcome(type, payload, status, text):
    app = App("shop")

    @app.task(attempts=3)
    async def send(to: str) -> str:
        if to == "nobody":
            raise LookupError
        return f"{current_job().type} {to} in {current_job().flow}"

    response = deliver(app, type, payload)
    assert (response.status_code, text in response.text.partition("\n")[0]) == (status, True)
    assert ("no task" in response.headers.get("workpulling-reason", "")) == ("no task" in text)


def test_an_exception_that_cannot_be_printed_is_named():
    class Unprintable(Exception):
        def __str__(self):
            raise ValueError

    app = App("shop")

    @app.task(attempts=3)
    def fail():
        raise Unprintable

    response = deliver(app, "fail", {})
    assert (response.status_code, response.text.partition("\n")[0]) == (500, "Unprintable")
    assert "raise Unprintable" in response.text


def test_each_unknown_task_is_logged_once_in_a_while(caplog):
    app = App("shop")
    for type in ["a", "b", "a", "b"]:
        deliver(app, type, {})
    app._warned_until = 0
    deliver(app, "a", {})
    assert [text.split("'")[1] for text in caplog.messages] == ["a", "b", "a"]


def test_there_is_no_current_job_outside_a_job():
    task = App("shop").task(lambda: current_job().id, name="which")
    assert run_job(task, {}, id="a").result == "a"
    with pytest.raises(LookupError, match="run_job"):
        task()


def test_mypy_accepts_right_calls_and_refuses_wrong_ones(monkeypatch):
    monkeypatch.setenv("MYPYPATH", str(Path(workpulling.__file__).parents[1]))
    report, errors, status = pytest.importorskip("mypy.api").run(
        ["--strict", str(Path(__file__).with_name("typed_tasks.py"))]
    )
    assert status == 0, report + errors

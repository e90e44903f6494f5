"""The declaration of a task's limits, against a scripted sidecar. test/sdk has a real one."""

import asyncio
import contextlib
import datetime
import json

import pytest
from test_client import intake
from test_worker import JOB, post

from workpulling import App, current_job
from workpulling._sidecar import aask_sidecar
from workpulling.testing import run_job

ANSWER = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}"


def deliver(app, sidecar, type, headers=JOB):
    return post(app, headers=headers | {"ce-type": type, "workpulling-job-url": sidecar.url}, content=b"{}")


@pytest.mark.parametrize(
    ("name", "value"),
    [("timeout", value) for value in (0, -1, True, "30", float("nan"), 86401)]
    + [("backoff", value) for value in (10, (1,), (2, 1), (0, 1), (1, None))],
)
def test_a_wrong_limit_is_refused_at_definition(name, value):
    with pytest.raises(ValueError, match=name):
        App("f").task(**{name: value})


def test_limits_are_declared_before_the_hook():
    declared = []
    app = App("f", around=lambda _: contextlib.nullcontext(declared.append(len(sidecar.bodies))))
    app.task(lambda: 1, name="plain")
    app.task(name="limited", attempts=3, timeout=0.5, backoff=(10, datetime.timedelta(minutes=10)))(lambda: 1)
    with intake((200, {}, "{}")) as sidecar:
        assert [deliver(app, sidecar, type).status_code for type in ("plain", "limited")] == [200, 200]
    want = {"maxAttempts": 3, "timeoutSeconds": 0.5, "initialBackoffSeconds": 10, "maxBackoffSeconds": 600}
    assert (declared, sidecar.paths, json.loads(sidecar.bodies[0])) == ([0, 1], ["/limits"], want)


@pytest.mark.parametrize(
    ("answer", "limit", "requests", "runs", "warnings"),
    [
        ((200, {}, '{"warning": "raise it"}'), "timeout", 3, 3, ["task a: raise it", "task b: raise it"]),
        ((404, {}, ""), "attempts", 3, 0, []),
        ((410, {}, ""), "timeout", 3, 0, []),
        ((400, {}, "wrong"), "timeout", 3, 0, []),
        (None, "timeout", 3, 0, []),
    ],
)
def test_each_answer_of_the_sidecar(caplog, answer, limit, requests, runs, warnings):
    app, ran = App("f"), []
    for name in "ab":
        app.task(lambda: ran.append(1), name=name, **{limit: 3})
    refusal = 500 if answer and answer[0] == 410 else 503
    with intake(*[answer] * 3) as sidecar:
        assert {deliver(app, sidecar, name).status_code for name in "aab"} == {204 if runs else refusal}
    assert (len(sidecar.requests), len(ran)) == (requests, runs)
    assert all(want in got for want, got in zip(warnings, caplog.messages, strict=True))


@pytest.mark.parametrize(
    ("attempts", "last_of_flow", "want"),
    [(None, False, False), (None, True, True), (3, False, False), (3, True, True), (2, False, True), (1, False, True)],
)
def test_last_attempt(attempts, last_of_flow, want):
    app = App("f")
    task = app.task(lambda: current_job().last_attempt, name="a", attempts=attempts)
    assert run_job(task, {}, attempt=2, last_attempt=last_of_flow).result is want
    headers = JOB | {"ce-workpullingattempt": "2"} | ({"x-workpulling-last-attempt": "true"} if last_of_flow else {})
    with intake((200, {}, "{}")) as sidecar:
        assert deliver(app, sidecar, "a", headers).json() is want


def test_a_connection_is_kept_until_the_sidecar_closes_it():
    accepted = []

    async def answer_twice(reader, writer):
        accepted.append(writer)
        with contextlib.closing(writer):
            for _ in range(2):
                await reader.readuntil(b"{}")
                writer.write(ANSWER)

    async def send():
        async with await asyncio.start_server(answer_twice, "127.0.0.1", 0) as server:
            url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/limits"
            return [(await aask_sidecar("PUT", url, b"{}"))[:2] for _ in range(4)]

    assert (asyncio.run(send()), len(accepted)) == ([(200, b"{}")] * 4, 2)

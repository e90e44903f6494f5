"""Limits and failure tasks, against a scripted sidecar and under capture. test/sdk has a real flow."""

import asyncio
import collections
import contextlib
import json
import random
import socketserver
import tempfile
import threading

import pytest
from test_client import Intake, intake
from test_worker import JOB, post

from workpulling import (
    App,
    ConfigurationError,
    Delay,
    Failure,
    JobCancelled,
    NotFinished,
    Reject,
    current_job,
    worker,
)
from workpulling._task_table import starts_per_second
from workpulling.testing import capture, run_job

TAKEN = (204, {}, "")


class TableHandler(Intake):
    def log_message(self, *_):
        """A Unix socket's peer has no address to log."""


@pytest.fixture
def sidecar(monkeypatch):
    with (
        tempfile.TemporaryDirectory() as directory,
        socketserver.UnixStreamServer(f"{directory}/s", TableHandler) as server,
    ):
        server.answers, server.requests, server.bodies, server.paths = [], [], [], []
        monkeypatch.setenv("WORKPULLING_WORKER_SOCKET", server.server_address)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


def start(service):
    async def enter():
        async with service.lifespan():
            pass

    asyncio.run(enter())


def book(account: int, cents: int = 0) -> None:
    pass


@pytest.mark.parametrize(
    ("options", "message"),
    [({"concurrency": value}, "concurrency must be") for value in (0, -1, 1.0, True, "1", 2**31)]
    + [({"rate": value}, "cannot be read") for value in (2, "", "2", "0/s", "-1/s", "2/w", "2/s\n", "1e3/s", "٢/s")]
    + [({"rate": "9" * 400 + "/s"}, "cannot be read"), ({"per": "account", "rate": "1/s"}, "needs a concurrency")]
    + [({"concurrency": 1, "per": value}, "no parameter .* account, cents") for value in ("acount", "", ["account"])],
)
def test_a_wrong_limit_is_refused_at_definition(options, message):
    with pytest.raises(ValueError, match=message):
        App("f").task(book, **options)


def test_a_rate_is_its_count_over_its_unit_or_is_refused():
    units = {1: "s sec second", 60: "m min minute", 3600: "h hour", 86400: "d day"}
    pick = random.Random(1)
    for seconds, names in units.items():
        for unit in names.split() * 20:
            count = pick.randint(1, 10**6) / pick.choice([1, 8, 1000])
            text = f"{count}/{unit}".replace(".0/", "/")
            assert starts_per_second(text) == count / seconds
            place = pick.randint(0, len(text))
            with pytest.raises(ValueError, match="cannot be read"):
                starts_per_second(text[:place] + pick.choice(" -+/,xS\n") + text[place:])


def of_text(account: str, cents: int = 0): ...
def of_number(account: float, cents: int | None = None, note: str = ""): ...


@pytest.mark.parametrize(
    ("function", "failure", "message"),
    [
        (book, book, None),
        (book, of_number, None),
        (book, lambda **arguments: None, None),
        (book, lambda account: None, "give it the parameter cents"),
        (book, lambda account, cents: None, "give its parameter cents a default"),
        (book, of_text, "annotate its parameter account with int instead of str"),
        (lambda **rest: None, lambda: None, r"give it \*\*rest"),
    ],
)
def test_a_failure_task_must_take_the_arguments(function, failure, message):
    app = App("f")
    with pytest.raises(TypeError, match=message) if message else contextlib.nullcontext():
        app.task(function, name="a", on_failure=app.task(failure, name="b"))
    assert ("a" in app._routes) == (message is None)


def test_a_failure_task_is_a_plain_task_of_the_same_app():
    app = App("f")
    for wrong in (book, "book", App("f").task(book)):
        with pytest.raises(TypeError, match="task of the same App"):
            app.task(on_failure=wrong)
    with pytest.raises(TypeError, match="takes no options"):
        app.task(on_failure=app.task(book).options(delay=1))


def test_the_argument_of_per_is_always_sent():
    task = App("f").task(lambda cents=0, account=7: None, name="a", concurrency=1, per="account")
    with capture() as jobs:
        task.submit()
        task.submit(1, 7)
        task.submit(account=8)
    assert [job.payload for job in jobs.submitted] == [{"account": 7}, {"cents": 1, "account": 7}, {"account": 8}]


def test_parameters_give_way_to_many_tasks(sidecar):
    app, names = App("f"), [f"task{i}" for i in range(1000)]
    for name in names:
        app.task(book, name=name)
    sidecar.answers += [TAKEN]
    start(app)
    assert json.loads(sidecar.bodies[0])["tasks"] == [{"name": name} for name in names]


def test_all_tasks_are_announced_after_startup_and_after_a_change(sidecar):
    app = App("f", startup=lambda: app.task(lambda: 1, name="locate", rate="30/m"))
    app.task(book, concurrency=1, per="account", on_failure=app.task(book, name="mark"))
    sidecar.answers += [TAKEN] * 3
    start(app)
    app.task(lambda **_: 1, name="late")
    assert [post(app, headers=JOB | {"ce-type": "late"}).status_code for _ in range(2)] == [200, 200]
    start(worker(lambda _: None))

    of_book = {"required": ["account"], "optional": ["cents"]}
    tasks = [
        {"name": "mark", "parameters": of_book},
        {"name": "book", "concurrency": 1, "per": "account", "onFailure": "mark", "parameters": of_book},
        {"name": "locate", "startsPerSecond": 0.5, "parameters": {}},
    ]
    assert sidecar.paths == ["/tasks"] * 3
    assert list(map(json.loads, sidecar.bodies)) == [
        {"tasks": tasks, "others": False},
        {"tasks": [*tasks, {"name": "late", "parameters": {"others": True}}], "others": False},
        {"tasks": [], "others": True},
    ]


def test_an_app_without_a_socket_announces_at_its_first_job(monkeypatch, tmp_path):
    monkeypatch.delenv("WORKPULLING_WORKER_SOCKET")
    monkeypatch.setattr("workpulling._task_table._POD_SOCKET", str(tmp_path / "missing"))
    app = App("f")
    app.task(lambda: 1, name="plain")
    app.task(book, concurrency=1)
    start(app)
    with intake(TAKEN) as attempt:
        headers = JOB | {"ce-type": "plain", "workpulling-job-url": f"{attempt.url}/job"}
        assert [post(app, headers=headers).status_code for _ in range(2)] == [200, 200]
    assert attempt.paths == ["/job/tasks"]
    assert json.loads(attempt.bodies[0])["tasks"] == [
        {"name": "plain", "parameters": {}},
        {"name": "book", "concurrency": 1, "parameters": {"required": ["account"], "optional": ["cents"]}},
    ]


def test_only_a_refusal_stops_the_start(sidecar, caplog):
    sidecar.answers += [(404, {}, ""), None, (400, {}, "too many")]
    start(App("f"))
    start(App("f"))
    assert not caplog.messages
    with pytest.raises(ConfigurationError, match="refuses the tasks: too many"):
        start(App("f"))


@pytest.mark.parametrize("option", ["concurrency", "rate", "on_failure"])
@pytest.mark.parametrize(("answer", "seconds"), [(TAKEN, 1), ((405, {}, ""), 5), ((400, {}, ""), 5), (None, 5)])
def test_a_job_that_the_producer_does_not_limit_is_delayed(sidecar, caplog, option, answer, seconds):
    app, ran = App("f"), []
    values = {"concurrency": 1, "rate": "1/s", "on_failure": app.task(lambda: None, name="b")}
    app.task(lambda: ran.append(1), name="a", **{option: values[option]})
    sidecar.answers.append(TAKEN)
    with intake(answer, answer) as attempt:
        for _ in range(2):
            response = post(app, headers=JOB | {"ce-type": "a", "workpulling-job-url": f"{attempt.url}/job"})
            assert (response.status_code, response.headers["retry-after"]) == (503, str(seconds))
            assert "does not apply" in response.headers["workpulling-reason"]
    assert (attempt.paths, attempt.bodies) == (["/job/tasks"] * 2, sidecar.bodies * 2)
    assert (ran, len(caplog.messages)) == ([], seconds // 5)
    assert post(app, headers=JOB | {"ce-type": "a", "workpulling-limited": "true"}).status_code == 204
    assert ran == [1]


def test_a_task_with_one_attempt_runs_only_if_its_start_is_recorded_or_cannot_be(sidecar, caplog):
    app = App("f")
    app.task(lambda: None, name="a", attempts=1)
    sidecar.answers.append(TAKEN)
    with intake(TAKEN, *[(200, {}, "{}")] * 3) as attempt:
        job = JOB | {"ce-type": "a", "workpulling-job-url": f"{attempt.url}/job"}
        assert post(app, headers=job | {"x-workpulling-applied": "none"}).status_code == 503
        assert json.loads(attempt.bodies[0])["tasks"] == [{"name": "a", "attempts": 1, "parameters": {}}]
        assert post(app, headers=job | {"x-workpulling-applied": "attempts"}).status_code == 204
        assert not caplog.messages
        assert [post(app, headers=job).status_code for _ in range(2)] == [204, 204]
    assert ["older than 0.9" in message for message in caplog.messages] == [True]


def test_the_helpers_run_a_limited_task_and_announce_nothing(sidecar):
    task = App("f").task(lambda: current_job().failure, name="a", concurrency=1, rate="1/d")
    assert run_job(task, {}).state == "succeeded"
    assert run_job(task, {}, failure=Failure("x", "why")).result == ["x", "why"]
    assert not sidecar.bodies


def failing_app(error):
    app, marked = App("f"), []

    @app.task(on_failure=app.task(lambda n: marked.append("twice"), name="never"))
    def mark(n: int) -> None:
        marked.append((n, current_job().key, *current_job().failure))
        raise Reject("it triggers no further job")

    @app.task(on_failure=mark)
    def load(n: int) -> None:
        if current_job().attempt == 1:
            raise error

    return app, load, marked


@pytest.mark.parametrize("error", [ValueError("no café"), Reject("no café")])
def test_a_captured_failure_task_runs_before_the_error_is_raised(error):
    app, load, marked = failing_app(error)
    with capture(app) as jobs:
        id = load.options(key="k").submit(7).id
        with pytest.raises(type(error)) as raised:
            jobs.run()
        assert (raised.value, jobs.run()) == (error, [])
    assert marked == [(7, "k", id, f"{type(error).__name__}: no café")]


def test_a_retry_withdraws_the_captured_failure_job():
    app, load, marked = failing_app(ValueError())
    with capture(app) as jobs:
        load.submit(7)
        assert [jobs.submitted[0].run().state for _ in range(2)] == ["failed", "succeeded"]
        assert (jobs.run(), marked) == ([], [])


@pytest.mark.parametrize("route", ["redrive", "newer call", "replacement"])
def test_later_work_cancels_a_captured_failure_job(route):
    app, seen = App("f"), []

    @app.task(on_failure=app.task(lambda body: seen.append("failure"), name="mark"))
    def index(body: str) -> None:
        seen.append(body)
        if len(seen) == 1:
            raise Reject("the index is down")

    with capture(app, raise_errors=False) as jobs:
        task = index.options(unique="7") if route == "newer call" else index.options(id="7")
        older = task.submit("draft")
        jobs.submitted[0].run()
        if route == "redrive":
            older.retry()
        elif route == "newer call":
            task.submit("final")
            assert older.status().state == "cancelled"
        else:
            task.options(replace=True).submit("final")
        jobs.run()
    assert seen == ["draft", "draft" if route == "redrive" else "final"]


def test_captured_unique_calls_merge_within_a_key_and_keep_the_higher_priority():
    app = App("f")
    report = app.task(lambda: None, name="report").options(unique="monthly")
    with capture(app) as jobs:
        for key, priority in [("a", "high"), ("b", "low"), ("a", "low")]:
            report.options(key=key, priority=priority).submit()
        assert [(job.options["key"], job.options["priority"]) for job in jobs.submitted] == [
            ("a", "high"),
            ("b", "low"),
        ]


@pytest.mark.parametrize(("error", "attempts"), [(ValueError(), 2), (Delay(), 1), (ValueError(), 1), (Reject("no"), 2)])
def test_a_captured_unique_job_yields_to_a_newer_one(error, attempts):
    app, seen = App("f"), []

    @app.task(attempts=attempts, on_failure=app.task(lambda body: seen.append("failure"), name="mark"))
    def index(body: str) -> None:
        seen.append(body)
        if body == "draft":
            index.options(unique="7").submit("final")
            raise error

    with capture(app, raise_errors=False) as jobs:
        older = index.options(unique="7").submit("draft")
        jobs.run()
        with pytest.raises(JobCancelled):
            older.result()
    assert seen == ["draft", "final"]


@pytest.mark.parametrize(
    ("limits", "unique", "peaks"),
    [
        ({}, False, {"all": 6, 0: 3, 1: 3}),
        ({"concurrency": 2}, False, {"all": 2}),
        ({"concurrency": 1, "per": "account"}, False, {"all": 2, 0: 1, 1: 1}),
        ({}, True, {"all": 2, 0: 1, 1: 1}),
    ],
)
def test_captured_jobs_that_run_together_keep_their_limits(limits, unique, peaks):
    app, running, seen = App("f"), collections.Counter(), collections.Counter()
    all_submitted = asyncio.Event()

    @app.task(**limits)
    async def work(account: int) -> None:
        nonlocal seen
        running.update(["all", account])
        seen |= running
        await all_submitted.wait()
        running.subtract(["all", account])

    async def run_all():
        runs = []
        for number in range(6):
            await work.options(unique=unique).asubmit(number % 2)
            runs.append(asyncio.create_task(jobs.submitted[-1].arun()))
            async with asyncio.timeout(30):
                while running["all"] < min(number + 1, peaks["all"]):  # noqa: ASYNC110
                    await asyncio.sleep(0)
            for _ in range(50):  # lets a job start that should not
                await asyncio.sleep(0)
        all_submitted.set()
        return [outcome.state for outcome in await asyncio.gather(*runs)]

    with capture(app) as jobs:
        assert asyncio.run(run_all()) == ["succeeded"] * 6
    assert {name: seen[name] for name in peaks} == peaks


def test_a_captured_job_that_waits_for_its_own_limit_fails():
    app = App("f", allow_wait_in_job=True)
    nest = app.task(lambda depth: depth and nest.submit(depth - 1).result(), name="nest", concurrency=2)
    with capture(app) as jobs:
        assert nest.submit(1).result() == 0
        nest.submit(2).wait()
    assert isinstance(jobs.submitted[3].outcome.error, NotFinished)

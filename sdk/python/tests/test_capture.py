"""testing.capture, and what run_job does with submissions. test_run.py compares a capture with a real run."""

import asyncio
import concurrent.futures
import contextvars
import dataclasses
import datetime
import sqlite3

import pytest
from test_client import intake

from workpulling import App, Client, ConfigurationError, Delay, JobFailed, NotFinished, current_job, worker
from workpulling.testing import arun_job, capture, run_job

app = App("shop")
DAY = datetime.date(2030, 1, 1)
setting = contextvars.ContextVar("setting")


@app.task
def year(day: datetime.date) -> int:
    return day.year


@app.task
def count_down(number: int) -> int:
    if number:
        count_down.submit(number - 1)
    return number


@app.task(attempts=2)
def flaky() -> list:
    job = current_job()
    if job.checkpoint is None:
        job.save_checkpoint("half")
        raise OSError("no route")
    return [job.attempt, job.last_attempt, job.checkpoint]


def test_jobs_are_recorded_with_their_options_and_run_on_demand():
    with capture(app) as jobs:
        year.options(delay=60, key="acme").submit(DAY)
        year.submit(DAY).cancel()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(count_down.submit, 1).result()
        with pytest.raises(TypeError, match="equal argument"):
            year.submit("soon")
        assert [(job.type, job.payload, job.options, job.outcome) for job in jobs.submitted] == [
            ("year", {"day": "2030-01-01"}, {"delay": 60, "key": "acme"}, None),
            ("year", {"day": "2030-01-01"}, {}, None),
            ("count_down", {"number": 1}, {}, None),
        ]
        assert [outcome.result for outcome in jobs.run()] == [2030, 1, 0]
        assert jobs.run() == []


async def in_loop(function):
    return function()


async def wait_async(task):
    await (await task.asubmit()).wait()


WAYS_TO_RUN = {
    "run": lambda task, jobs: (task.submit(), jobs.run()),
    "arun": lambda task, jobs: (task.submit(), asyncio.run(jobs.arun())),
    "wait": lambda task, jobs: task.submit().wait(),
    "wait under a loop": lambda task, jobs: asyncio.run(in_loop(lambda: task.submit().wait())),
    "async wait": lambda task, jobs: asyncio.run(wait_async(task)),
    "run_job": lambda task, jobs: run_job(task, {}),
    "arun_job": lambda task, jobs: asyncio.run(arun_job(task, {})),
}


@pytest.mark.parametrize("eager", [False, True])
@pytest.mark.parametrize("way", WAYS_TO_RUN)
def test_a_plain_task_has_the_thread_and_context_of_the_test_and_no_loop(way, eager):
    database = sqlite3.connect(":memory:")  # refuses other threads
    own = App("own", startup=lambda: setting.set("startup"))
    seen = []

    @own.task
    def probe():
        seen.append((*database.execute("select 1").fetchone(), asyncio.run(asyncio.sleep(0, 2)), setting.get()))
        setting.set("job")

    def test():
        setting.set("test")
        with capture(own, eager=eager) as jobs:
            WAYS_TO_RUN[way](probe, jobs)
        return setting.get()

    assert (contextvars.copy_context().run(test), seen) == ("test", [(1, 2, "test")])
    database.close()


def test_async_tasks_keep_the_loop_of_startup_or_of_an_async_test():
    loops = []

    async def note():
        loops.append(asyncio.get_running_loop())

    async def test():
        await task.asubmit()
        return asyncio.get_running_loop()

    own = App("own", startup=note)
    task = own.task(note)
    with capture(own, eager=True):
        task.submit()
        task.submit()
        of_test = asyncio.run(test())
    assert loops == [loops[0]] * 3 + [of_test]


def test_a_failure_is_raised_and_can_be_retried():
    with capture(app, eager=True) as jobs, pytest.raises(OSError, match="no route"):
        flaky.submit()
    assert jobs.submitted[0].run().result == [2, True, "half"]
    with capture(app, eager=True, raise_errors=False), pytest.raises(JobFailed, match="OSError: no route"):
        flaky.submit().result()


def test_no_wait_or_chain_is_endless():
    own = App("own")

    @own.task
    def later():
        raise Delay(30)

    with capture(app, own, eager=True):
        with pytest.raises(NotFinished, match="delayed"):
            later.submit().result()
        with pytest.raises(ConfigurationError, match="pass that flow's App"):
            Client("other").submit(1).wait()
        with pytest.raises(Delay, match="no task 'misspelt'"):
            Client("shop").submit({}, type="misspelt")
        with pytest.raises(RecursionError, match="count_down"):
            count_down.submit(-1)


@pytest.mark.parametrize("address", ["found", "socket", "environment"])
def test_run_job_alone_leaves_only_a_given_address_to_its_client(address, tmp_path, monkeypatch):
    (tmp_path / "workpulling-data").mkdir()
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("WORKPULLING_INTAKE_SOCKET", "missing" if address == "environment" else "")
    client = Client("other", retry_for=0, socket="missing" if address == "socket" else None)
    parent = worker(lambda payload: client.submit(payload).id)

    outcome = run_job(parent, 1)
    assert [job.payload for job in outcome.submitted] == [1] * (address == "found")
    assert ("no answer from" in str(outcome.error)) == (address != "found")
    with capture() as jobs:
        assert run_job(parent, 2).submitted == jobs.submitted != []


def test_a_client_reaches_its_flow_again_after_a_capture():
    with intake() as server:
        client = Client("shop", url=server.url)
        with capture():
            client.submit(1)
        client.submit(2)
    assert server.bodies == [b"2"]


def test_concurrent_jobs_have_their_own_submissions():
    async def test():
        return await asyncio.gather(*(arun_job(count_down, {"number": number}) for number in (1, 2, 3)))

    assert [[job.payload["number"] for job in o.submitted] for o in asyncio.run(test())] == [[0], [1], [2]]


def test_the_first_call_can_come_under_a_frozen_clock(monkeypatch):
    task = App("own").task(year.__wrapped__)
    monkeypatch.setattr(datetime, "date", type("FakeDate", (datetime.date,), {}))  # as freezegun does
    assert run_job(task, {"day": DAY}).result == 2030


@dataclasses.dataclass
class Outer:
    inner: "Inner"


@app.task
def unwrap(outer: Outer) -> int:
    return outer.inner.number


@dataclasses.dataclass
class Inner:
    number: int


def test_a_field_can_have_a_class_further_down():
    assert run_job(unwrap, {"outer": Outer(Inner(1))}).result == 1

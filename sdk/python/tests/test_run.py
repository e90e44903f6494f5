"""Tasks and batches against `workpulling run`. WP names another binary than bin/workpulling."""

import asyncio
import contextlib
import dataclasses
import datetime
import json
import os
import subprocess
import sys
import time
from pathlib import Path

import pytest

from workpulling import (
    App,
    BatchCounts,
    Client,
    IdReused,
    InvalidRequest,
    JobCancelled,
    JobFailed,
    NotFinished,
    NotFound,
    Reject,
    ResultUnavailable,
    current_job,
)
from workpulling.testing import capture

BINARY = os.environ.get("WP") or Path(__file__).parents[3] / "bin/workpulling"
TIMEOUT = 60

app = App("shop")


@dataclasses.dataclass
class Receipt:
    day: datetime.date
    flow: str | None


@app.task
async def postpone(day: datetime.date, days: int = 1) -> Receipt:
    return Receipt(day + datetime.timedelta(days), current_job().flow)


@app.task(attempts=2)
def fail() -> None:
    raise KeyError("customer")


@app.task
def train() -> dict[str, float]:
    return {"auc": float("nan")}


@app.task
def score(text: str) -> float:
    return float(text)


@app.task
def finish() -> None:
    pass


@app.task
def read(page: str) -> str:
    if not page:
        raise Reject("blank")
    return page.upper()


@app.task
def split(pages: list[str]) -> str:
    job = current_job()
    for number, page in enumerate(pages):
        read.options(id=f"{job.id}/{number}", batch=job.batch_name()).submit(page)
    app.client.close_batch(job.batch_name())
    if job.attempt == 1:
        raise OSError("the parent fails after it has closed its batch")
    return job.batch_name()


@app.task
def bind(title: str) -> list[str]:
    return [title, *(page if isinstance(page, str) else type(page).__name__ for page in read.results())]


@app.task
async def bind_days() -> list[Receipt | None]:
    return [receipt if isinstance(receipt, Receipt) else None async for receipt in postpone.aresults()]


@pytest.fixture(scope="module", autouse=True)
def run(tmp_path_factory):
    directory = tmp_path_factory.mktemp("run")
    container = {"name": "app", "image": "app.invalid/none", "command": [sys.executable, __file__]}
    specs = {
        "WorkPullingFlow": {"results": {}, "redelivery": {"backoff": {"initialMilliseconds": 10}}},
        "WorkerPool": {"flows": ["shop"], "template": {"spec": {"containers": [container]}}},
    }
    common = {"apiVersion": "workpulling.dev/v1alpha1", "metadata": {"name": "shop"}}
    manifests = (json.dumps(common | {"kind": kind, "spec": spec}) for kind, spec in specs.items())
    (directory / "flow.yaml").write_text("\n---\n".join(manifests))
    environment = os.environ | {"PYTHONPATH": str(Path(sys.modules["workpulling"].__file__).parents[1])}
    command = [BINARY, "run", "-f", "flow.yaml", "--listen", "none", "--quiet"]
    with subprocess.Popen(command, cwd=directory, env=environment) as process, pytest.MonkeyPatch.context() as patch:
        patch.chdir(directory)
        patch.setenv("WORKPULLING_INTAKE_SOCKET", "workpulling-data/run/intake.sock")
        try:
            yield
        finally:
            process.terminate()


@pytest.fixture(params=["run", "capture"])
def also_captured(request):
    """A capture must answer as a run does."""
    with capture(app) if request.param == "capture" else contextlib.nullcontext():
        yield


def test_ids_cancellations_and_lists(also_captured):
    later = read.options(id="later/é", delay=3600, key="listed")
    handle = later.submit("a")
    assert later.submit("a") == handle
    with pytest.raises(IdReused):
        later.submit("b")
    later.options(replace=True).submit("b")
    assert [(job.type, job.phase) for job in app.client.jobs(key="listed")] == [("read", "scheduled")]
    assert (app.client.counts().scheduled, handle.cancel(), handle.cancel()) == (1, True, True)
    with pytest.raises(JobCancelled):
        handle.result()
    with pytest.raises(NotFound):
        read.job("unknown").wait()
    assert [type(result) for result in read.map(["a", ""])] == [str, JobFailed]


def test_a_replacement_after_the_success_points_to_unique(also_captured):
    client, options = Client("shop"), {"type": "read", "id": "debounced", "replace": True}
    client.submit({"page": "a"}, **options).wait(TIMEOUT)
    for page in "ab":
        with pytest.raises(IdReused, match="option unique"):
            client.submit({"page": page}, **options)


@pytest.mark.parametrize("in_batch", [False, True])
def test_a_replacement_under_a_full_id_replaces_that_job(also_captured, in_batch):
    key = f"full-id-{in_batch}"
    later = read.options(key=key, delay=3600)
    batch = later.batch(["a"], then=bind.prepare("title")) if in_batch else None
    if batch is None:
        later.submit("a")
    [first] = app.client.jobs(key=key, type="read")
    correction = read.options(id=first.id, replace=True)
    if batch is not None:
        with pytest.raises(InvalidRequest, match="keeps its batch"):
            correction.options(batch="other").submit("b")
    handle = correction.submit("b")
    assert (handle.id, handle.result(TIMEOUT)) == (first.id, "B")
    if batch is not None:
        assert bind.job(final_step_of(batch)).result(TIMEOUT) == ["title", "B"]
    with pytest.raises(IdReused):
        correction.submit("c")


def test_a_replaced_final_step_follows_the_same_batch(also_captured):
    batch = read.batch(["a"], then=fail.prepare())
    assert fail.job(final_step_of(batch)).wait(TIMEOUT).state == "failed"
    assert bind.options(id=final_step_of(batch), replace=True).submit("title").result(TIMEOUT) == ["title", "A"]


def test_only_an_id_that_looks_full_needs_a_job_to_replace(also_captured):
    with pytest.raises(NotFound, match="is a full id"):
        read.options(id="|web|unknown", replace=True).submit("a")
    own = read.options(id="tenant|17", replace=True)
    first = own.options(delay=3600).submit("a")
    assert (own.submit("b"), first.result(TIMEOUT)) == (first, "B")


@pytest.mark.parametrize(("state", "page"), [("succeeded", "a"), ("failed", "")])
def test_the_state_of_a_job_is_the_word_that_filters_it(also_captured, state, page):
    handle = read.options(key=state).submit(page)
    assert handle.wait(TIMEOUT).state == state
    assert [(job.id, job.state) for job in app.client.jobs(state=state, key=state)] == [(handle.id, state)]


def test_unique_calls_share_a_job_until_it_starts(also_captured):
    later = read.options(unique=True, delay=3600)
    first, other = later.submit("a"), later.submit("b")
    assert other != first == later.options(timeout=TIMEOUT).submit("a")
    assert first.cancel()
    assert other.cancel()
    ended = read.options(unique=True).submit("a")
    assert ended.result(TIMEOUT) == "A"
    follower = read.options(unique=True).submit("a")
    assert (follower != ended, follower.result(TIMEOUT)) == (True, "A")


def final_step_of(batch):
    return f"|then|{batch.id}"


@pytest.mark.parametrize("pages", [["a", "b", "a"], []])
def test_a_final_step_reads_its_members(also_captured, pages):
    batch = read.batch(pages, then=bind.prepare("title"), name="bööks/1")
    assert bind.job(final_step_of(batch)).result(TIMEOUT) == ["title", *map(str.upper, pages)]
    assert app.client.batch(batch.id).counts() == BatchCounts(len(pages), 0, len(pages), 0, 0)


def test_a_cancelled_member_holds_the_final_step(also_captured):
    batch = read.options(delay=3600, key="cancelled").batch(["a"], then=bind.prepare("title"))
    final_step = bind.job(final_step_of(batch))
    assert (final_step.status().phase, batch.counts()) == ("scheduled", BatchCounts(1, 1, 0, 0, 0))
    [member] = app.client.jobs(key="cancelled", type="read")
    assert app.client.job(member.id).cancel()
    with pytest.raises(NotFinished):
        final_step.wait(0.2)
    assert [type(outcome) for outcome in read.results(batch.id)] == [JobCancelled]
    assert final_step.cancel()


def test_results_raise_for_a_success_without_its_result(also_captured):
    batch = score.batch(["0.5", "nan"], then=finish.prepare())
    finish.job(final_step_of(batch)).wait(TIMEOUT)
    results = score.results(batch.id)
    assert next(results) == 0.5
    with pytest.raises(ResultUnavailable, match=r"has no result: .*JSON cannot hold"):
        next(results)


def test_a_fan_out_from_async_code_keeps_the_types(also_captured):
    async def fan_out():
        batch = await postpone.abatch([datetime.date(2030, 1, 1)], [2], then=bind_days.prepare())
        return await bind_days.ajob(final_step_of(batch)).result(TIMEOUT), await batch.counts()

    assert asyncio.run(fan_out()) == ([Receipt(datetime.date(2030, 1, 3), "shop")], BatchCounts(1, 0, 1, 0, 0))


def test_each_way_to_submit_keeps_the_types(also_captured):
    day, want = datetime.date(2030, 1, 1), Receipt(datetime.date(2030, 1, 2), "shop")

    async def from_async_code():
        handle = await postpone.asubmit(day)
        return [await handle.result(TIMEOUT), *[receipt async for receipt in postpone.amap([day])]]

    postpone.options(id="first", timeout=TIMEOUT).submit(day)
    assert postpone.job("first").result(TIMEOUT) == want
    assert list(postpone.map([want.day, day], [0, 1])) == asyncio.run(from_async_code()) == [want, want]
    with pytest.raises(ResultUnavailable, match="returns another type"):
        read.job("first").result()


def test_a_task_has_its_own_attempts_and_keeps_its_traceback():
    status = fail.submit().wait(TIMEOUT)
    assert (status.state, status.attempts) == ("failed", 2)
    assert status.reason.endswith("KeyError: 'customer'")
    assert 'raise KeyError("customer")' in status.details["history"][-1]["output"]["text"]


def test_an_unknown_task_waits_and_a_job_without_one_is_rejected():
    handle, deadline = App("shop").task(lambda: 1, name="newer").submit(), time.monotonic() + TIMEOUT
    with pytest.raises(JobFailed, match="names no task"):
        Client("shop").submit({}).result(TIMEOUT)
    while not (history := handle.status().details.get("history")):
        assert time.monotonic() < deadline
    assert (history[0]["outcome"], "no task 'newer'" in history[0]["reason"]) == ("delayed", True)
    assert handle.cancel()


def test_an_omitted_result_does_not_repeat_the_work(also_captured):
    handle = train.submit()
    with pytest.raises(ResultUnavailable, match=r"the float at result\.auc") as raised:
        handle.result(TIMEOUT)
    assert (raised.value.problem, handle.status().attempts) == ("result-omitted", 0)


def test_a_named_map_without_payloads_completes_its_batch(also_captured):
    assert list(read.options(batch="nothing").map([])) == list(app.client.batch_results("nothing")) == []


@pytest.mark.parametrize(("pages", "want"), [(["a", "", "b"], ["A", JobFailed, "B"]), ([], [])])
def test_a_retried_parent_makes_one_batch(pages, want):
    batch = split.submit(pages).result(TIMEOUT)
    for id, _ in app.client.batch_results(batch):
        app.client.job(id).wait(TIMEOUT)
    assert [r if isinstance(r, str) else type(r) for _, r in app.client.batch_results(batch)] == want
    status = subprocess.run(
        [BINARY, "batches", "status", "shop", batch, "--wait", "--data", "workpulling-data"], timeout=TIMEOUT
    )
    assert status.returncode == (3 if pages else 0)


if __name__ == "__main__":
    app.run()

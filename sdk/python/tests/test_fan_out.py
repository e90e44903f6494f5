"""The names and refusals of a fan-out, in a capture. test_run.py has fan-outs against a real run."""

import asyncio
import contextvars
import hashlib
import json
import time

import pytest
from test_client import intake

from workpulling import (
    App,
    BatchCounts,
    Delay,
    InvalidRequest,
    Job,
    JobCancelled,
    JobFailed,
    NotFinished,
    Reject,
    ResultUnavailable,
    Unavailable,
    _job,
    current_job,
)
from workpulling.testing import capture, run_job

app = App("shop")


@app.task
def square(number: int) -> int:
    if number < 0 and current_job().attempt == 1:
        raise OSError("busy")
    return number * number


@app.task
def total(label: str = "") -> int:
    return sum(square.results())


@app.task
def spread(calls: list[list[str]]) -> list[str]:
    return [square.batch([2], then=total.prepare(label), name=name or None).id for label, name in calls]


@app.task
def interrupted() -> str:
    def numbers():
        yield from [1, 2, 2] if current_job().attempt == 1 else [3, 2, 1, 2, 2]
        if current_job().attempt == 1:
            yield from range(10, 507)  # fills the first request
            raise OSError("the database is away")
        yield from range(10, 507)

    return square.batch(numbers(), then=total.prepare()).id


def name_of(batch):
    return batch.id.removeprefix("%app|")


def test_a_retry_in_another_order_stores_only_the_missing_members():
    with capture(app, raise_errors=False) as jobs:
        interrupted.submit()
        assert jobs.submitted[0].run().state == "failed"
        assert {job.type for job in jobs.submitted[1:]} == {"square"}
        assert jobs.submitted[0].run().state == "succeeded"
        assert jobs.submitted[0].run().submitted == []
        assert jobs.run()[-1].result == sum(number**2 for number in [1, 2, 2, 2, 3, *range(10, 507)])


def test_each_fan_out_of_a_job_and_of_its_replacement_has_its_own_batch():
    with capture(app):
        calls = {"calls": [["a", ""], ["b", ""], ["a", "again"]]}
        ids = [id for _ in range(2) for id in run_job(spread, calls, id="replaced").result]
    assert len(set(ids)) == 6


def test_a_name_is_used_once_in_an_attempt():
    outcome = run_job(spread, {"calls": [["a", ""], ["a", ""]]})
    assert isinstance(outcome.error, ValueError)
    assert "give each call another name" in str(outcome.error)


@app.task
def paginate(step: bool, named: bool) -> None:
    job = current_job()
    page = job.checkpoint or 0
    square.batch([page + 2], then=total.prepare() if step else None, name=f"page-{page}" if named else None)
    job.save_checkpoint(page + 1)
    if page == 0:
        raise Delay(1)


@pytest.mark.parametrize(
    ("step", "named", "state", "results"),
    [(False, False, "succeeded", [4, 9]), (True, True, "succeeded", [4, 4, 9, 9]), (True, False, "rejected", [4, 4])],
)
def test_a_further_page_is_stored_or_rejects_its_job(step, named, state, results):
    with capture(app) as jobs:
        paginate.submit(step, named)
        assert jobs.submitted[0].run().state == "delayed"
        outcome = jobs.submitted[0].run()
        assert (outcome.state, "its own name" in str(outcome.error)) == (state, state == "rejected")
        assert [outcome.result for outcome in jobs.run()] == results


def test_a_cancelled_member_holds_the_final_step_until_its_own_run():
    with capture(app, raise_errors=False) as jobs:
        batch = square.batch([1, 2], then=total.prepare())
        assert square.job(jobs.submitted[0].id).cancel()
        assert [outcome.result for outcome in jobs.run()] == [4]
        with pytest.raises(NotFinished, match=r"held by the member .* cancelled"):
            total.job(jobs.submitted[2].id).wait()
        assert square.batch([1, 2], then=total.prepare(), resume=name_of(batch)) == batch
        assert len(jobs.submitted) == 3
        assert "JobCancelled" in str(jobs.submitted[2].run().error)


@pytest.mark.parametrize("eager", [False, True])
def test_retry_repeats_a_dead_letter_and_releases_a_held_step(eager):
    with capture(app, eager=eager, raise_errors=False) as jobs:
        square.batch([-1, 2], then=total.prepare())
        jobs.run()
        failed, _, step = jobs.submitted
        assert (app.client.counts(type="square").dead_letters, app.client.counts(type="total").dead_letters) == (1, 0)
        assert square.job(failed.id).retry()  # it starts at its first attempt again, and so fails
        assert [outcome.state for outcome in jobs.run()] == ([] if eager else ["failed"])
        assert step.outcome is None
        assert total.job(step.id).retry()
        jobs.run()
        assert step.outcome is not None


def test_retry_jobs_selects_captured_jobs_by_state_and_task():
    with capture(app, raise_errors=False) as jobs:
        square.batch([-1, -2, 3])
        jobs.run()
        assert (app.client.retry_jobs(state="retrying"), app.client.retry_jobs(state="failed", type="total")) == (0, 0)
        assert app.client.retry_jobs(state="failed", type="square") == 2
        assert [outcome.state for outcome in jobs.run()] == ["failed", "failed"]
        with pytest.raises(InvalidRequest, match="the state must be"):
            app.client.retry_jobs(state="succeeded")


def test_a_batch_is_cancelled_with_its_final_step():
    with capture(app) as jobs:
        batch = square.batch([1, 2], then=total.prepare())
        assert jobs.submitted[-1].id == f"|then|%app|{name_of(batch)}"
        app.client.batch(name_of(batch)).cancel()
        assert (batch.counts().cancelled, jobs.run()) == (2, [])
        assert not square.job(jobs.submitted[0].id).retry()
        with pytest.raises(InvalidRequest, match="name of a batch"):
            square.batch([1], resume=batch.id)


@app.task
def nest(depth: int) -> None:
    if depth:
        nest.options(key="acme").batch([depth - 1], then=total.prepare())
    else:
        square.submit(3)


def test_cancelling_a_job_that_has_succeeded_cancels_its_batches_and_theirs():
    with capture(app) as jobs:
        parent = nest.submit(2)
        for index in (0, 1, 3):
            jobs.submitted[index].run()
        assert (parent.cancel(), parent.cancel()) == (True, False)
        assert [job.type for job in app.client.jobs(state="cancelled", key="acme")] == ["total", "total"]
        assert [outcome.result for outcome in jobs.run()] == [9]
        assert hashlib.sha256(b'{"depth":1}').hexdigest()[:16] not in jobs.submitted[1].id


@app.task
def spread_and_fail() -> None:
    square.batch([-1])
    raise Reject("no")


def test_cancelling_a_parent_leaves_no_dead_letter_to_redrive():
    with capture(app, raise_errors=False) as jobs:
        parent = spread_and_fail.submit()
        jobs.run()
        assert app.client.counts().dead_letters == 2
        assert parent.cancel()
        assert [job.type for job in app.client.jobs(state="cancelled")] == ["spread_and_fail", "square"]


def test_a_cancelled_job_makes_no_batch():
    with capture(app) as jobs:
        nest.submit(1).cancel()
        assert "was cancelled" in str(jobs.submitted[0].run().error)
        assert len(jobs.submitted) == 1


def test_a_member_that_the_last_call_has_not_repeated_holds_the_final_step():
    with capture(app) as jobs:
        earlier = square.batch([1, 2])
        square.batch([2, 3], then=total.prepare(), resume=name_of(earlier))
        assert [outcome.result for outcome in jobs.run()] == [1, 4, 9]
        with pytest.raises(NotFinished, match="did not repeat 1 of the members"):
            total.job(jobs.submitted[3].id).wait()
        assert jobs.submitted[3].run().result == 14


@pytest.mark.parametrize("eager", [False, True])
def test_a_replaced_member_releases_the_final_step(eager):
    with capture(app, eager=eager, raise_errors=False) as jobs:
        batch = square.batch([-1, 2], then=total.prepare())
        jobs.run()
        square.options(id=jobs.submitted[0].id, replace=True).submit(3)
        if not eager:
            jobs.run()
        assert jobs.submitted[2].outcome.result == 13
        square.batch([-1, 2], then=total.prepare(), resume=name_of(batch))
        assert len(jobs.submitted) == 4


@pytest.fixture
def in_job():
    """Runs the test in a job of another flow than the batch's, which therefore asks for no capabilities."""
    headers = {"ce-workpullingmessageid": "ana%7C1", "ce-workpullingsequence": "7", "x-workpulling-flow": "upload"}
    outer = _job.running.set(Job(headers))
    yield
    _job.running.reset(outer)


def test_a_failed_call_can_be_repeated_under_the_name_that_all_sdks_use(in_job):
    digest = hashlib.sha256(b'ana|1\x007\x00square\x00a b\x00total\x00{"label":"x"}').hexdigest()
    with capture(app) as jobs:
        with pytest.raises(InvalidRequest, match="payload 2"):
            square.batch([1, "2"], then=total.prepare("x"), name="a b")
        assert jobs.submitted == []
        assert square.batch([1, 2], then=total.prepare("x"), name="a b").id == f"%app|a-b-{digest[:24]}"


def test_a_failed_member_holds_the_final_step():
    with capture(app, raise_errors=False) as jobs:
        batch = square.batch([-1, 2], then=total.options(priority="high").prepare())
        failing, _, final_step = jobs.submitted
        assert [outcome.state for outcome in jobs.run()] == ["failed", "succeeded"]
        assert batch.counts() == BatchCounts(total=2, unfinished=0, succeeded=1, failed=1, cancelled=0)
        with pytest.raises(NotFinished, match=r"held by the member .* dead-lettered"):
            total.job(final_step.id).wait()
        failing.run()
        assert [outcome.result for outcome in jobs.run()] == [5]
        assert final_step.options == {"priority": "high"}


def test_calls_outside_a_job_make_separate_batches():
    with capture(app, eager=True):
        first, second = square.batch([2], name="daily"), square.batch([3], name="daily")
        assert (first != second, list(square.results(second.id))) == (True, [9])


@pytest.mark.parametrize(
    ("call", "kind", "message"),
    [
        (lambda: square.batch([1], then=total), TypeError, "then=task.prepare"),
        (lambda: square.batch([1], then=App("other").task(lambda: 1, name="t").prepare()), ValueError, "flow shop"),
        (lambda: square.batch([1], name=""), InvalidRequest, "name"),
        (lambda: square.batch([1], resume=True), TypeError, "resume takes the name"),
        (lambda: square.batch("12"), TypeError, "batch takes a list"),
        (lambda: square.options(replace=True).batch([1]), TypeError, "replace is for submit"),
        (lambda: total.options(delay=0).prepare(), TypeError, "delay is for submit"),
        (lambda: total.prepare(1), TypeError, "equal argument"),
        (square.results, LookupError, "no final step"),
    ],
)
def test_a_wrong_call_stores_nothing(call, kind, message):
    with capture(app) as jobs, pytest.raises(kind, match=message):
        call()
    assert jobs.submitted == []


def test_members_wait_for_a_full_backlog():
    full = {"id": "", "status": 429, "problem": {"type": "no-credit"}}
    answers = [[{"id": "1"}, full], [{"id": "2"}], {"id": "ana|b"}]
    with intake(*((200, {}, json.dumps(answer)) for answer in answers)) as server:
        assert App("f", url=server.url).task(lambda a: a, name="t").batch([1, 2]).id == "ana|b"
    assert json.loads(server.bodies[1]) == json.loads(server.bodies[0])[1:]


def square_at(server, **options):
    return App("shop", url=server.url, **options).task(square.__wrapped__)


def ok(value):
    return 200, {}, json.dumps(value)


def member(state="confirmed", **fields):
    return {"id": "m", "state": state, "contentType": "application/json", **fields}


@pytest.fixture(params=["plain", "async"])
def read(request):
    async def collect(task):
        return [outcome async for outcome in task.aresults("b")]

    return lambda task: list(task.results("b")) if request.param == "plain" else asyncio.run(collect(task))


def test_a_member_that_has_not_succeeded_yields_its_error(read):
    others = [member(state) for state in ("dead-lettered", "dropped", "cancelled", "stored", "unknown")]
    first = {"items": [member(result="4")], "next": 1, "total": 2}  # the batch grows meanwhile
    with intake(ok(first), (503, {}, ""), ok({"items": others, "total": 6})) as server:
        outcomes = read(square_at(server))
    assert outcomes[0] == 4
    assert list(map(type, outcomes[1:])) == [JobFailed, JobFailed, JobCancelled, NotFinished, ResultUnavailable]


@pytest.mark.parametrize(
    ("answer", "kind", "message"),
    [
        (ok({"items": [member(error="expired")], "total": 2}), ResultUnavailable, "no result: expired.*member m"),
        (ok({"items": [member(result="[]")], "total": 2}), ResultUnavailable, "returns another type"),
        (ok({"items": [], "total": 2}), ResultUnavailable, "has 2 members, but the flow listed 1"),
        ((503, {}, ""), Unavailable, "503"),
    ],
)
def test_results_raise_unless_they_are_complete(read, answer, kind, message):
    first = ok({"items": [member(result="4")], "next": 1, "total": 2})
    with intake(first, answer) as server, pytest.raises(kind, match=message):
        read(square_at(server, retry_for=0))


STORED = {"id": "m"}
FULL = {"id": "", "status": 429, "problem": {"type": "no-credit", "detail": "the backlog is full"}}
SUSPENDED = 503, {}, json.dumps({"type": "suspended", "detail": "the flow is suspended"})


class Clock:
    """Advances only by the sleeps of the code under test."""

    now = 0.0

    def sleep(self, seconds):
        self.now += seconds


@pytest.fixture
def clock(monkeypatch):
    clock = Clock()
    monkeypatch.setattr(time, "monotonic", lambda: clock.now)
    monkeypatch.setattr(time, "sleep", clock.sleep)
    return clock


@pytest.fixture(params=["a member", "a request", "the step"])
def stalled(request):
    """Is an intake that keeps refusing one part of a fan-out with one member."""
    answers = {"a member": [ok([FULL])], "a request": [SUSPENDED], "the step": [ok([STORED]), SUSPENDED]}[request.param]
    with intake(*answers, *answers[-1:] * 100) as server:
        yield server


def test_a_stalled_job_frees_its_slot(clock, stalled, in_job):
    with pytest.raises(Delay, match=r"waits for its flow: the (backlog is full|flow is suspended)") as raised:
        square_at(stalled).batch([1], then=total.prepare())
    assert (raised.value.seconds, clock.now) == (5, pytest.approx(5))


def test_a_stalled_call_ends_after_retry_for_and_can_be_resumed(clock, stalled):
    task = square_at(stalled, retry_for=30)
    with pytest.raises(Unavailable, match=r"is incomplete: the (backlog is full|flow is suspended).*resume") as raised:
        task.batch([1], then=total.prepare())
    assert (raised.value.batch, clock.now) == (stalled.requests[0]["workpulling-batch"], pytest.approx(30))
    stalled.answers[:] = ok([STORED]), ok({"id": "|then|ana|b"})
    assert task.batch([1], then=total.prepare(), resume=raised.value.batch).id == "ana|b"
    assert (stalled.bodies[-2], stalled.requests[-1]["workpulling-after"]) == (stalled.bodies[0], raised.value.batch)


@pytest.mark.parametrize("inside", [False, True])
def test_the_timeout_ends_a_call_also_in_a_job(request, clock, stalled, inside):
    if inside:
        request.getfixturevalue("in_job")
    with pytest.raises(Unavailable, match=r"is incomplete: the (backlog is full|flow is suspended)"):
        square_at(stalled).options(timeout=4).batch([1], then=total.prepare())
    assert 1.5 <= clock.now <= 4  # a last pause that would outlast the timeout is left out


def test_neither_slow_progress_nor_a_slow_iterable_is_a_stall(clock, in_job):
    def numbers():
        yield from range(4)
        clock.sleep(60)
        yield 4

    later = FULL | {"problem": {"retryAfterSeconds": 3}}
    answers = [[later] * 5, *([STORED] + [later] * waiting for waiting in range(4, -1, -1)), {"id": "b"}]
    with intake(*map(ok, answers)) as server:
        assert square_at(server).batch(numbers()).id == "b"
    assert [request["workpulling-fan-out"] for request in server.requests] == ["without-step"] * 6 + [None]


@pytest.mark.parametrize(("capabilities", "named"), [(["fan-out"], None), (["fan-out", "parent"], "ana%7C1")])
def test_a_job_names_itself_only_to_a_producer_that_knows_parents(in_job, capabilities, named):
    current_job().flow = "shop"
    with intake(ok({"capabilities": capabilities}), ok([STORED]), ok({"id": "|then|ana|b"})) as server:
        square_at(server).batch([1], then=total.prepare())
    assert [request["workpulling-parent"] for request in server.requests] == [None, named, named]


def test_the_timeout_includes_the_iterable(clock):
    with intake() as server, pytest.raises(Unavailable, match="the timeout has passed"):
        square_at(server).options(timeout=4).batch(clock.sleep(5) or 1 for _ in range(2))
    assert server.requests == []


@pytest.mark.parametrize("per_line", [False, True])
@pytest.mark.parametrize(
    ("problem", "inside", "kind", "message"),
    [
        ("batch-sealed", True, Reject, "give each call its own name"),
        ("batch-sealed", False, InvalidRequest, "without resume"),
        ("batch-cancelled", True, Reject, "was cancelled"),
        ("batch-cancelled", False, JobCancelled, "409"),
    ],
)
def test_a_batch_that_refuses_members_gets_no_step(request, per_line, problem, inside, kind, message):
    if inside:
        request.getfixturevalue("in_job")
    body = {"type": f"https://workpulling.dev/problems/{problem}"}
    answer = ok([{"id": "", "status": 409, "problem": body}]) if per_line else (409, {}, json.dumps(body))
    with intake(answer) as server, pytest.raises(kind, match=message):
        square_at(server).batch([1], then=total.prepare())
    assert [request["workpulling-fan-out"] for request in server.requests] == ["true"]


def test_a_thread_with_the_context_of_an_ended_job_is_outside_every_job():
    app = App("shop")
    inherited = []

    @app.task
    def member(n: int) -> None: ...

    @app.task
    def first() -> None:
        inherited.append(contextvars.copy_context())  # as a new thread does on free-threaded Python
        member.batch([1])

    with capture(app):
        assert run_job(first, {}).state == "succeeded"
        with pytest.raises(LookupError):
            inherited[0].run(current_job)
        one, other = (inherited[0].run(member.batch, [1]) for _ in range(2))
    assert one.id != other.id

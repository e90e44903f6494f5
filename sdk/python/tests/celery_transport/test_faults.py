"""Each way in which a task publishes, with faults of the result backend, the flow and the worker."""

import contextlib
import signal

import pytest
from test_celery import TIMEOUT, celery, eventually, long, start  # noqa: F401

# ruff: noqa: F811 (start is a fixture)
pytestmark = long
each_pool = pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
IN_TASK = ["retry", "replace", "replace_by_chord", "delay", "delay_group"]
AFTER_TASK = ["chain", "link", "link_error", "group", "chord", "chain_to_chord"]
WAYS = IN_TASK + AFTER_TASK
RAN = "a redrive runs it again and repeats its successors"
WAITS = "the result backend fails"


def hold(shop, way, padding=0, **options):
    """Starts a task that publishes once it is released, and returns its job."""
    first = shop.tasks["publish"].si(way, padding).set(task_id=way, **options)
    successor = shop.tasks["add"].s("") if padding else shop.tasks["note"].si(f"{way}-next")
    other = shop.tasks["add"].si(1, 1)
    match way:
        case "chain":
            first |= successor
        case "link" | "link_error":
            getattr(first, way)(successor)
        case "group":
            first |= celery.group(successor, other)
        case "chord":
            first = celery.chord([other, first], successor)
        case "chain_to_chord":
            first |= celery.chord([other, other.clone()], successor)
    first.delay()
    eventually(lambda: shop.starts(way))
    if way == "chord":  # the held member must be the last
        eventually(lambda: shop.app.backend.client.keys("*.j"))
    return shop.client.job(f"celery|{way}{'/chord' * (way == 'chord')}")


def rounds(pool, ways=WAYS):
    return [[way] for way in ways] if pool == "solo" else [ways]


def release_until_waiting(shop, ways):
    before = shop.log().count(WAITS)
    for way in ways:
        shop.release(way)
    eventually(lambda: shop.log().count(WAITS) >= before + len(ways))


def runs(shop, ways=WAYS):
    """Returns how often each task and its successor ran, once the flow is empty."""
    eventually(lambda: not list(shop.client.jobs(state="stored")))
    return {way: (len(shop.starts(way)), len(shop.starts(f"{way}-next"))) for way in ways}


def dead_letters(shop):
    return [job.id for job in shop.client.jobs(state="dead-lettered")]


@contextlib.contextmanager
def full(shop):
    shop.app.backend.client.config_set("maxmemory", 1)
    yield
    shop.app.backend.client.config_set("maxmemory", 0)


@contextlib.contextmanager
def stopped(shop):
    shop.app.backend.client.save()
    shop.results.terminate()
    shop.results.wait()
    yield
    shop.results = shop.start_redis("results", 0)


@contextlib.contextmanager
def refusing(shop, command):
    shop.app.backend.client.execute_command("ACL", "SETUSER", "default", f"-{command}")
    yield
    shop.app.backend.client.execute_command("ACL", "SETUSER", "default", f"+{command}")


@pytest.mark.parametrize(
    ("pool", "fault"), [("prefork", full), ("prefork", stopped), ("threads", stopped), ("solo", full)]
)
def test_an_outage_of_the_backend_repeats_nothing(start, pool, fault):
    shop = start(pool, attempts=150, slots=len(WAYS))
    for ways in rounds(pool):
        for way in ways:
            hold(shop, way)
        with fault(shop):
            release_until_waiting(shop, ways)
            eventually(lambda: "reports \"the task waits for Celery's result backend" in shop.status())
        assert runs(shop, ways) == dict.fromkeys(ways, (1, 1))
    assert dead_letters(shop) == ["celery|link_error"]


@each_pool
def test_a_long_outage_of_the_backend_makes_dead_letters_of_started_tasks(start, pool, monkeypatch):
    monkeypatch.setenv("SHOP_WAIT_SECONDS", "1")
    shop = start(pool, attempts=150)
    for way, successors in (("chain", 1), ("retry", 1), ("chord", 0)):
        job = hold(shop, way)
        with full(shop):
            shop.release(way)
            assert RAN in job.wait(TIMEOUT).reason
            assert runs(shop)[way] == (1, successors)
    shop.redrive()
    assert runs(shop)["chord"] == (2, 1)

    for name in ("tracked", "tracked_once"):
        with full(shop):
            job = shop.job(shop.tasks[name].apply_async([name], link_error=shop.tasks["note"].si(f"{name}-next")))
            eventually(lambda job=job: "NotStarted" in str(job.status().details))
        assert (job.wait(TIMEOUT).state, runs(shop, [name])) == ("succeeded", {name: (1, 0)})


@pytest.mark.parametrize("command", ["zadd", "zrange", "del"])
def test_a_chord_outlasts_a_fault_at_each_of_its_steps(start, command):
    shop = start("threads")
    job = hold(shop, "chord")
    with refusing(shop, command):
        shop.release("chord")
        eventually(lambda: WAITS in shop.log() or job.status().finished)
    assert (runs(shop)["chord"], dead_letters(shop)) == ((1, 1), [])


def test_only_the_failed_member_of_a_chord_is_a_dead_letter(start):
    shop = start("solo")
    add, bill = shop.tasks["add"], shop.tasks["bill"]
    # Celery reads the results of a nested group in another way.
    for members in ([bill.si(), add.si(1, 1)], [add.si(1, 1) | celery.group(bill.si(), add.s(2))]):
        result = celery.chord(members)(add.si(1, 1))
        runs(shop)
        assert result.state == "FAILURE"
    assert [job.type for job in shop.client.jobs(state="dead-lettered")] == ["bill", "bill"]


def test_time_limits_and_a_stop_wait_for_the_storing(start):
    shop = start()
    job = hold(shop, "chain", soft_time_limit=4, time_limit=5)
    with full(shop):
        release_until_waiting(shop, ["chain"])
        with pytest.raises(TimeoutError):
            job.wait(6)
        shop.signal_worker(signal.SIGTERM)
        with pytest.raises(TimeoutError):
            job.wait(2)
    assert (runs(shop)["chain"], shop.app.AsyncResult("chain").state, dead_letters(shop)) == ((1, 1), "SUCCESS", [])


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGQUIT])
def test_the_loss_of_a_worker_during_an_outage_repeats_each_task_once(start, number):
    shop = start(attempts=150, slots=len(WAYS))
    for way in WAYS:
        hold(shop, way)
    with full(shop):
        release_until_waiting(shop, WAYS)
        shop.signal_worker(number)
        with contextlib.suppress(TimeoutError):
            shop.client.job("celery|chain").wait(3)
    for way, (own, successors) in runs(shop).items():
        assert own <= 2 and 1 <= successors <= 3, way  # a successor can lose its worker too
    assert dead_letters(shop) == ["celery|link_error"]


@each_pool
def test_a_successor_that_is_too_large_makes_a_dead_letter(start, pool):
    shop = start(pool, attempts=150)
    for way in ("retry", "replace", "delay", "chain", "link", "group", "chord"):
        job = hold(shop, way, padding=2 << 20)
        shop.release(way)
        reason = job.wait(TIMEOUT).reason
        assert "OperationalError: flow shop" in reason
        assert (RAN in reason, runs(shop)[way]) == (way not in ("replace", "delay"), (1, 0))


@pytest.mark.parametrize("is_long", [False, True])
def test_an_outage_of_the_flow_repeats_nothing(start, is_long, monkeypatch):
    monkeypatch.setenv("SHOP_WAIT_SECONDS", "1" if is_long else "300")
    shop = start(attempts=150, slots=len(WAYS))
    jobs = [hold(shop, way) for way in WAYS]
    (shop.dir / "intake").rename(shop.dir / "away")
    for way in WAYS:
        shop.release(way)
    if not is_long:
        with pytest.raises(TimeoutError):
            jobs[0].wait(2)
        (shop.dir / "away").rename(shop.dir / "intake")
    assert runs(shop) == dict.fromkeys(WAYS, (1, 0 if is_long else 1))
    assert len(dead_letters(shop)) == (len(WAYS) if is_long else 1)

"""A job does not wait for jobs of its own flow."""

import pytest

from workpulling import App, Reject
from workpulling.testing import capture, run_job

WAITS = {
    "result": lambda task: task.submit(2).result(),
    "wait": lambda task: task.submit(2).wait(timeout=60).state,
    "map": lambda task: list(task.map([2])),
}


def shop_with(wait, flow="shop", **options):
    shop = App("shop", **options)
    other = shop if flow == "shop" else App(flow)
    child = other.task(lambda number: number, name="child")
    return shop, other, shop.task(lambda: wait(child), name="parent")


@pytest.mark.parametrize("wait", [*WAITS.values(), lambda task: task.map([2])], ids=[*WAITS, "unread map"])
def test_a_job_that_waits_for_its_own_flow_is_rejected(wait):
    outcome = run_job(shop_with(wait)[2], {})
    assert (outcome.state, type(outcome.error)) == ("rejected", Reject)
    assert "task.batch(" in str(outcome.error)


@pytest.mark.parametrize("wait", WAITS.values(), ids=WAITS)
@pytest.mark.parametrize("options", [{"allow_wait_in_job": True}, {"flow": "other"}])
def test_a_job_can_wait_for_another_flow_or_with_the_option(wait, options):
    *apps, waiting = shop_with(wait, **options)
    with capture(*apps):
        assert waiting.submit().result() in (2, "succeeded", [2])


def test_a_job_can_read_a_finished_job_of_its_own_flow():
    shop, _, reading = shop_with(lambda child: child.job("done").result())
    with capture(shop):
        shop.client.submit({"number": 2}, type="child", id="done").wait()
        assert reading.submit().result() == 2

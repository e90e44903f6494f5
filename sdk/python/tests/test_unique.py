"""The requests of unique submissions. test_run.py has them against a real run."""

import datetime

import pytest
from test_client import intake

from workpulling import App, Client, Delay, InvalidRequest, NotFinished
from workpulling.testing import capture


def test_each_call_has_its_own_key_and_the_handle_is_the_answered_job():
    with intake((200, {}, '{"id": "earlier", "new": false, "state": "stored"}')) as server:
        client = Client("f", url=server.url)
        ids = [client.submit(7, unique=unique).id for unique in (True, "true/é 7", False)]
    assert ids == ["earlier", "a", "a"]
    assert [request["workpulling-unique"] for request in server.requests] == ["true", "name=true%2F%C3%A9%207", None]
    assert len({request["idempotency-key"] for request in server.requests}) == 3


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("id", "a"),
        ("replace", True),
        ("batch", "b"),
        ("expires", 0),
        ("not_before", datetime.datetime.now(datetime.UTC)),
    ],
)
def test_options_that_would_break_the_promise_are_refused(name, value):
    with pytest.raises(TypeError, match=f"unique cannot be combined with {name}"):
        Client("f").submit(7, unique=True, **{name: value})


@pytest.mark.parametrize("name", ["", " a", "a\n", "é" * 129, 7, 0])
def test_a_wrong_name_is_refused(name):
    with pytest.raises(InvalidRequest, match="the unique name"):
        Client("f").submit(7, unique=name)


def test_an_old_producer_is_named():
    refusal = '{"detail": "the header Workpulling-Unique must be true or false"}'
    with intake((400, {}, refusal)) as server, pytest.raises(InvalidRequest, match="older than this SDK"):
        Client("f", url=server.url).submit(7, unique="a")


def test_a_capture_merges_the_calls_of_one_name():
    app = App("f")
    index, other = (app.task(lambda **given: given, name=name) for name in ("index", "other"))
    with capture(app) as jobs:
        named = index.options(unique="7").submit(body="draft")
        assert index.options(unique="7", delay=5).submit(body="final") == named
        assert named.status().phase == "runnable"
        assert other.options(unique="7").submit() != named
        equal = index.options(unique=True).submit(a=1, b=2)
        assert index.options(unique=True, priority="high").submit(b=2, a=1) == equal
        assert index.options(unique=True, key="index").submit(a=1, b=2) == equal
        assert index.options(unique=True, key="k").submit(a=1, b=2) != equal
        assert index.options(unique=True).submit(a=True, b=2) != equal
        assert (len(jobs.submitted), jobs.submitted[0].payload) == (5, {"body": "final"})
        assert named.result() == {"body": "final"}


def test_a_capture_replaces_a_unique_job_that_was_delayed():
    def write(body: str) -> str:
        if body == "draft":
            raise Delay
        return body

    app = App("f")
    index = app.task(write).options(unique="7")
    with capture(app):
        handle = index.submit("draft")
        with pytest.raises(NotFinished):
            handle.result()
        assert (index.submit("final"), handle.result()) == (handle, "final")


def test_many_jobs_cannot_be_unique():
    task = App("f").task(lambda a: a, name="t").options(unique=True)
    for call in (task.map, task.batch, lambda payloads: Client("f").map(payloads, unique=True)):
        with pytest.raises(TypeError, match="unique is for submit"):
            call([1])

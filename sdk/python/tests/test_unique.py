"""The requests of unique submissions. test_run.py has them against a real run."""

import datetime

import pytest
from test_client import intake

from workpulling import App, Client


def test_each_call_has_its_own_key_and_the_handle_is_the_answered_job():
    with intake((200, {}, '{"id": "earlier", "new": false, "state": "stored"}')) as server:
        client = Client("f", url=server.url)
        ids = [client.submit(7, unique=unique).id for unique in (True, True, False)]
    assert ids == ["earlier", "a", "a"]
    assert [request["workpulling-unique"] for request in server.requests] == ["true", "true", None]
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


def test_many_jobs_cannot_be_unique():
    task = App("f").task(lambda a: a, name="t").options(unique=True)
    for call in (task.map, task.batch, lambda payloads: Client("f").map(payloads, unique=True)):
        with pytest.raises(TypeError, match="unique is for submit"):
            call([1])

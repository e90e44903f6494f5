"""Counts and lists, against a scripted intake."""

import asyncio
import datetime
import json
from urllib.parse import parse_qs

import pytest
from test_client import intake

from workpulling import AccessDenied, AsyncClient, Client, InvalidRequest, Unavailable

NOON = datetime.datetime(2030, 1, 2, 12, tzinfo=datetime.UTC)
JOB = {"id": "a", "state": "confirmed", "attempts": 0}
SUMMARY = {"type": "send", "worker": "w", "endedAt": "2030-01-02T12:00:00.000000001Z", "durationSeconds": 1.5}
PAGES = [
    (200, {}, json.dumps(page))
    for page in ({"items": [JOB], "next": 4}, {"items": [], "next": 9}, {"items": [JOB | SUMMARY]})
]


def test_jobs_reads_pages_on_demand_and_past_an_empty_one():
    with intake(*PAGES) as server:
        jobs = Client("f", url=server.url).jobs(type="a&b", key=None, since=NOON)
        assert (next(jobs).ended_at, len(server.paths)) == (None, 1)
        assert [(job.type, job.worker, job.ended_at, job.duration) for job in jobs] == [("send", "w", NOON, 1.5)]
    assert server.paths[-1] == "/v1/flows/f/jobs?type=a%26b&since=2030-01-02T12%3A00%3A00%2B00%3A00&after=9&limit=1000"


@pytest.mark.parametrize(
    ("job", "state", "finished"),
    [
        ({"state": "stored", "phase": "scheduled"}, "scheduled", False),
        ({"state": "stored", "phase": "scheduled", "attempts": 1}, "retrying", False),
        ({"state": "stored", "phase": "runnable", "lastFailure": {"reason": "in an outage"}}, "retrying", False),
        ({"state": "stored", "phase": "running", "attempts": 1}, "running", False),
        ({"state": "confirmed", "attempts": 1}, "succeeded", True),
        ({"state": "dead-lettered", "attempts": 1}, "failed", True),
        ({"state": "dropped"}, "dropped", True),
    ],
)
def test_a_job_has_one_word_for_its_state(job, state, finished):
    with intake((200, {}, json.dumps(JOB | job))) as server:
        status = Client("f", url=server.url).job("a").status()
    assert (status.state, status.finished) == (state, finished)


@pytest.mark.parametrize("since", [3600, datetime.timedelta(hours=1)])
def test_an_age_is_the_same_time_on_each_page(since):
    async def collect():
        return [job.type async for job in AsyncClient("f", url=server.url).jobs(since=since)]

    with intake(*PAGES) as server:
        assert asyncio.run(collect()) == [None, "send"]
    (start,) = {parse_qs(path.partition("?")[2])["since"][0] for path in server.paths}
    assert (datetime.datetime.now(datetime.UTC) - datetime.datetime.fromisoformat(start)).total_seconds() // 3600 == 1


@pytest.mark.parametrize(
    ("call", "status", "body", "kind", "text"),
    [
        ("counts", 403, {"type": "forbidden"}, AccessDenied, "workpulling connect f"),
        ("jobs", 403, {"type": "forbidden"}, AccessDenied, "workpulling connect f"),
        ("jobs", 400, {"detail": 'the parameter "since" is not one of [key]'}, InvalidRequest, "upgrade the flow"),
        ("jobs", 400, {"detail": "no such state"}, InvalidRequest, "^no such state$"),
        ("counts", 200, {"state": "Loading"}, Unavailable, "Loading; try again"),
    ],
)
def test_a_refusal_names_the_remedy(call, status, body, kind, text):
    with intake((status, {}, json.dumps(body))) as server, pytest.raises(kind, match=text):
        list(getattr(Client("f", url=server.url), call)())


def test_retry_jobs_adds_up_the_pages_and_then_reports_foreign_jobs():
    def pages(forbidden):
        answers = {"retried": 2, "forbidden": forbidden, "next": 4}, {"retried": 1, "forbidden": 0}
        return [(200, {}, json.dumps(page)) for page in answers]

    with intake(*pages(0), *pages(5)) as server:
        client = Client("f", url=server.url)
        assert client.retry_jobs(state="retrying", type="a&b") == 3
        assert server.paths[-1] == "/v1/flows/f/retries?state=retrying&type=a%26b&after=4"
        with pytest.raises(AccessDenied, match="retried 3 of the jobs, but not 5 from schedules or other"):
            asyncio.run(AsyncClient("f", url=server.url).retry_jobs(state="failed"))


@pytest.mark.parametrize("filter", [{"type": print}, {"since": NOON.timestamp()}, {"since": "1h"}])
def test_a_filter_that_would_select_other_jobs_raises(filter):
    with intake() as server:
        client = Client("f", url=server.url)
        with pytest.raises(TypeError, match="must be a"):
            client.retry_jobs(state="failed", **filter)
        with pytest.raises(TypeError, match="must be a"):
            next(client.jobs(**filter))

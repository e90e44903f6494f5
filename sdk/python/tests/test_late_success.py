"""A success may confirm its job after the timeout only if the handler never learnt that it was to stop."""

import asyncio
import contextlib

import pytest
from test_worker import JOB, post

from workpulling import Cancelled, Job, batched_worker, worker
from workpulling._answer import UNINTERRUPTED

HEADER = "workpulling-uninterrupted"


@pytest.fixture(autouse=True)
def no_sidecar(monkeypatch):
    monkeypatch.setattr(Job, "_watch", lambda _: None)


def time_out(job):
    """Does what the long poll does when the attempt ends."""
    job._cancel()


def asks_too_early(_, job):
    assert not job.cancelled
    job.raise_if_cancelled()
    time_out(job)
    return "result"


def returns_early(_, job):
    time_out(job)
    return "result" if job.cancelled else None


def swallows_cancelled(_, job):
    time_out(job)
    with contextlib.suppress(Cancelled):
        job.raise_if_cancelled()
    return "result"


async def blocks_the_loop(_, job):
    time_out(job)
    return "result"


async def swallows_cancellation(_, job):
    time_out(job)
    with contextlib.suppress(asyncio.CancelledError):
        await asyncio.Event().wait()
    return "result"


@pytest.mark.parametrize(
    ("handler", "header"),
    [
        (asks_too_early, "true"),
        (blocks_the_loop, "true"),
        (returns_early, None),
        (swallows_cancelled, None),
        (swallows_cancellation, None),
    ],
)
def test_a_late_success_has_its_result_and_says_whether_it_was_interrupted(handler, header):
    response = post(worker(handler))
    assert (response.status_code, response.text, response.headers.get(HEADER)) == (200, "result", header)


def test_a_failure_does_not_say_it():
    assert HEADER not in post(worker(lambda _: 1 / 0)).headers


def test_a_handler_that_swallows_the_shutdown_of_its_server_was_interrupted():
    async def handler(_):
        request.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.Event().wait()

    with asyncio.Runner() as runner:
        request = runner.get_loop().create_task(worker(handler)._serve_job(b"", Job(JOB)))
        answer = runner.get_loop().run_until_complete(request)
    assert (answer.status, answer.headers) == (204, ())


@pytest.mark.parametrize(
    ("check", "uninterrupted"), [(Job.raise_if_cancelled, True), (lambda job: job.cancelled, False)]
)
def test_a_batched_call_is_interrupted_as_a_whole(check, uninterrupted):
    @batched_worker(max_size=2, max_wait=60)
    def handler(payloads, jobs):
        time_out(jobs[0])
        check(jobs[0])
        return [None, None]

    async def serve():
        return await asyncio.gather(*(handler._serve_job(b"", Job(JOB)) for _ in range(2)))

    assert [UNINTERRUPTED in answer.headers for answer in asyncio.run(serve())] == [uninterrupted] * 2

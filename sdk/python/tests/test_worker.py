import asyncio
import dataclasses
import datetime
import random
import sys
from typing import Any

import httpx
import pydantic
import pytest

from workpulling import Cancelled, Delay, Job, Reject, _codec, batched_worker, worker
from workpulling.testing import arun_job, run_job

JOB = {"ce-workpullingmessageid": "a", "workpulling-job-url": "http://sidecar.invalid"}


class Order(pydantic.BaseModel):
    number: int


@dataclasses.dataclass
class Day:
    date: datetime.date


def post(app, client="127.0.0.1", headers=JOB, content=b""):
    async def send():
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app, client=(client, 1))) as http:
            return await http.post("http://worker/", headers=headers, content=content)

    return asyncio.run(send())


def caused_by(cause):
    error = RuntimeError("wrapped")
    error.__cause__ = cause
    return error


def test_a_delay_beyond_that_of_a_submission_is_refused():
    for seconds in (3650 * 86400 + 1, float("inf")):
        with pytest.raises(ValueError, match="at most 3650 days"):
            Delay(seconds)


@pytest.mark.parametrize(("size", "state", "saved"), [(1 << 20, "succeeded", True), ((1 << 20) + 1, "rejected", False)])
def test_a_checkpoint_is_saved_or_rejects_its_job(size, state, saved):
    outcome = run_job(worker(lambda _, job: job.save_checkpoint("x" * (size - len('""')))), {})
    assert (outcome.state, outcome.checkpoint is not None) == (state, saved)


@pytest.mark.parametrize(
    ("error", "status", "text", "retry_after"),
    [
        (ValueError("no café"), 500, "ValueError: no café", None),
        (SystemExit(3), 500, "SystemExit: 3", None),
        (StopIteration(), 500, "StopIteration", None),
        (Cancelled("gone"), 500, "Cancelled: gone", None),
        (Reject("no address"), 422, "Reject: no address", None),
        (Delay(0.2), 503, "Delay: 1 s", "1"),
        (Delay(3650 * 86400, "busy"), 503, "Delay: busy", "315360000"),
        (caused_by(Reject("gone")), 422, "Reject: gone", None),
        (ExceptionGroup("", [Delay(5), ExceptionGroup("", [caused_by(Delay(9))])]), 503, "Delay: 9 s", "9"),
        (ExceptionGroup("", [Delay(5), Reject("gone")]), 422, "Reject: gone", None),
        (ExceptionGroup("", [Reject("gone"), ExceptionGroup("", [KeyError("price")])]), 500, "KeyError: 'price'", None),
        (Delay(float("nan")), 503, "Delay: 1 s", "1"),
    ],
)
def test_an_exception_is_the_outcome(error, status, text, retry_after):
    def handler(_):
        raise error

    response = post(worker(handler))
    first_line = response.text.partition("\n")[0]
    assert (response.status_code, first_line, response.headers.get("retry-after")) == (status, text, retry_after)


@pytest.mark.parametrize("asks", [True, False])
@pytest.mark.parametrize(
    ("outcome", "status"),
    [(None, 204), ("done", 200), (object(), 204), (ValueError(), 500), (Reject(), 422), (Delay(), 503)],
)
def test_any_answer_can_ask_for_a_fresh_worker(asks, outcome, status):
    def handler(_, job):
        if asks:
            job.replace_worker()
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    async def async_handler(payload, job):
        return handler(payload, job)

    batched = batched_worker(max_size=1)(lambda payloads, jobs: [handler(payloads[0], jobs[0])])
    for app in (worker(handler), worker(async_handler), batched):
        response = post(app)
        assert response.status_code == status
        assert response.headers.get("workpulling-replace-worker") == ("true" if asks else None)
        assert run_job(app, 1).replace_worker == asks


def test_sys_exit_logs_how_to_get_a_fresh_worker(caplog):
    response = post(worker(lambda _: sys.exit(1)))
    assert (response.status_code, "workpulling-replace-worker" in response.headers) == (500, False)
    assert "call job.replace_worker()" in caplog.text


@pytest.mark.parametrize("result", [float("nan"), object(), {"nested": b"bytes"}])
def test_a_result_that_cannot_travel_is_omitted(result):
    response = post(worker(lambda _: result))
    assert (response.status_code, "workpulling-result-omitted" in response.headers) == (204, True)


@pytest.mark.parametrize(
    ("client", "headers", "status"),
    [("10.0.0.1", JOB, 403), ("127.0.0.1", JOB | {"x-forwarded-for": "10.0.0.1"}, 403), ("127.0.0.1", {}, 400)],
)
def test_only_the_sidecar_starts_jobs(client, headers, status):
    assert post(worker(lambda _: sys.exit()), client, headers).status_code == status


@pytest.mark.parametrize(
    ("token", "status"), [(None, 403), (b"", 403), (b"secre", 403), (b"\xff", 403), (b"secret", 200)]
)
def test_a_job_needs_the_workers_token_and_does_not_see_it(monkeypatch, token, status):
    monkeypatch.setenv("WORKPULLING_WORKER_TOKEN", "secret")
    headers = JOB if token is None else JOB | {"Workpulling-Worker-Token": token}
    response = post(worker(lambda _, job: dict(job.headers)), headers=headers)
    assert (response.status_code, "secret" in response.text) == (status, False)


@pytest.mark.parametrize(
    ("annotation", "body", "content_type", "want"),
    [
        (bytes, b"{}", _codec.JSON, b"{}"),
        (str, b'"quoted"', _codec.JSON, "quoted"),
        (str, b"\xef\xbb\xbfa", _codec.BYTES, "a"),
        (str, b"caf\xe9", "text/plain; charset=ISO-8859-1", "café"),
        (str, b"\xff", _codec.TEXT, Reject("not text")),
        (dict, b'\xef\xbb\xbf{"a": 1}', "application/x-www-form-urlencoded", {"a": 1}),
        (dict, b"[]", _codec.JSON, Reject("type list")),
        (float, b"1", _codec.JSON, 1),
        (Any, b"{", "application/ld+json", Reject("not JSON")),
        (Order, b'{"number": 1}\r\n', _codec.TEXT, Order(number=1)),
        (list[Order], b'[{"number": 1}]', _codec.TEXT, [Order(number=1)]),
        (list[Order], b'[{"number": "x"}]', _codec.JSON, Reject("0.number: ")),
        (str | None, b"[draft]", _codec.TEXT, "[draft]"),
        (Day, b'{"date": "2026-01-02"}', _codec.JSON, Day(datetime.date(2026, 1, 2))),
        (datetime.date, b"2026-01-02", _codec.TEXT, datetime.date(2026, 1, 2)),
    ],
)
def test_the_annotation_decides_the_payload(annotation, body, content_type, want):
    decode = _codec.payload_decoder(annotation)
    if isinstance(want, Reject):
        with pytest.raises(Reject, match=str(want)):
            decode(body, content_type)
    else:
        assert decode(body, content_type) == want


@pytest.mark.parametrize("annotation", [str, dict, int, Any, Order, list[Day]])
def test_any_payload_is_decoded_or_rejected(annotation):
    chance, decode, rejected = random.Random(1), _codec.payload_decoder(annotation), 0
    pieces = [b"{", b"}", b"[" * 2000, b"]", b'"', b'"number":', b"1", b"9" * 5000, b"\xff", b"\0", b"\xef\xbb\xbf"]
    charsets = ["utf-16", "none", "hex", "idna", "\0", ""]
    content_types = [_codec.JSON, _codec.TEXT, "", *(f"text/plain; charset={name}" for name in charsets)]
    for _ in range(3000):
        try:
            decode(b"".join(chance.choices(pieces, k=chance.randrange(5))), chance.choice(content_types))
        except Reject:
            rejected += 1
    assert rejected > 0


def test_run_job_records_reports():
    @worker
    def render(film: dict, job: Job):
        for frame in range(job.checkpoint or 0, film["frames"]):
            if job.draining:
                raise Delay
            job.save_checkpoint(frame + 1)
            job.progress(100 * (frame + 1) / film["frames"], f"frame {frame}")
        return Order(number=job.attempt)

    outcome = run_job(render, {"frames": 4}, checkpoint=2, attempt=7)
    assert (outcome.state, outcome.result, outcome.checkpoint) == ("succeeded", {"number": 7}, 4)
    assert outcome.progress == [(75, "frame 2"), (100, "frame 3")]
    assert run_job(render, {"frames": 1}, draining=True).state == "delayed"
    assert run_job(render, {"frames": 1}, cancelled=True).state == "cancelled"


def test_startup_runs_once_before_the_first_job():
    calls = []
    app = worker(lambda _: len(calls), startup=lambda: calls.append(1))
    assert [run_job(app, 1).result for _ in range(2)] == [1, 1]


@pytest.mark.parametrize(
    ("handler", "states"),
    [
        (lambda numbers: [Delay() if number else 1 for number in numbers], ["succeeded", "delayed", "delayed"]),
        (lambda numbers: [1 / number for number in numbers], ["failed", "succeeded", "succeeded"]),
        (lambda numbers: [], ["failed"] * 3),
        (lambda numbers: None, ["failed"] * 3),
    ],
)
def test_each_job_of_a_call_has_an_outcome(handler, states):
    app = batched_worker(max_size=3, max_wait=60)(handler)

    async def run():
        return await asyncio.gather(*(arun_job(app, number) for number in range(3)))

    assert [outcome.state for outcome in asyncio.run(run())] == states


def test_a_handler_gets_the_job_where_it_asks_for_it():
    def by_keyword(number, scale=2, *, job):
        return [number * scale, job.attempt]

    assert run_job(worker(by_keyword), 3).result == [6, 1]
    assert run_job(worker(lambda number, scale=2: number * scale), 3).result == 6
    assert run_job(worker(lambda _, job=None: job.id), 3).result == "test"
    for handler in (lambda: 1, lambda payload, job, other: 1, lambda payload: (yield)):
        with pytest.raises(TypeError):
            worker(handler)


def test_one_cancellation_does_not_interrupt_a_call():
    @batched_worker(max_size=2, max_wait=60)
    def app(numbers, jobs):
        jobs[0]._cancel()
        for job in jobs:
            job.progress(50)
        return [len(numbers)] * len(numbers)

    async def run():
        return await asyncio.gather(arun_job(app, 1), arun_job(app, 2))

    assert asyncio.run(run())[1].result == 2


@pytest.mark.parametrize("decorator", ["worker", "batched_worker(max_size=1)"])
@pytest.mark.parametrize(
    "annotation", ['"list[Later]"', 'list["Later"]', *["list[Later]"] * (sys.version_info >= (3, 14))]
)
def test_a_payload_can_have_a_class_further_down(decorator, annotation):
    module = dict(globals())
    exec(f"@{decorator}\ndef total(orders: {annotation}): return [orders[0].number]", module)
    payload, result = ([{"number": 5}], [5]) if decorator == "worker" else ({"number": 5}, 5)
    with pytest.raises(NameError, match="at run time"):  # at the start, so that no job fails
        run_job(module["total"], payload)
    module["Later"] = Order
    assert run_job(module["total"], payload).result == result

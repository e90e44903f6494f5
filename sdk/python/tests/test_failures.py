"""What a worker says about a failure, and what it refuses to do silently."""

import asyncio
import dataclasses
import gc
import logging
import logging.handlers
import pickle
import queue
import weakref
from collections.abc import Sequence
from typing import Annotated, Any, Protocol
from urllib.parse import unquote

import pytest
from test_worker import JOB, post

from workpulling import AsyncClient, Client, Job, batched_worker, worker
from workpulling.testing import arun_job, run_job

CURRENT = JOB | {"x-workpulling-flow": "f"}


def descend(depth, error):
    if not depth:
        raise error
    return ascend(depth - 1, error)


def ascend(depth, error):
    return descend(depth, error)


@pytest.mark.parametrize("depth", [0, 30])
@pytest.mark.parametrize("message", ["short", "two\nlines", "é" * 5000, "\ud800"])
def test_a_failure_has_its_message_and_the_end_of_its_traceback(depth, message):
    body = post(worker(lambda _: descend(depth, ValueError(message)))).content
    lines = body.decode().split("\n")
    assert len(body) <= 1024
    assert lines[0].startswith("ValueError: " + message.replace("\ud800", "\\ud800").split("\n")[0][:200])
    assert (lines[-2].endswith("in descend"), lines[-1].strip()) == (True, "raise error")
    assert "_hooks.py" not in body.decode()


def test_a_failure_keeps_the_remedy_of_a_missing_right():
    message = "a" * 600 + " may not create workpullingflows/jobs of f; run `workpulling connect f`"
    body = post(worker(lambda _: descend(30, ValueError(message)))).content
    assert len(body) <= 1024
    assert body.decode().split("\n")[0] == f"ValueError: {message}"


@dataclasses.dataclass
class Score:
    value: object


def circular():
    value = []
    value.append(value)
    return value


@pytest.mark.parametrize(
    ("result", "explanation"),
    [
        ({"auc": float("nan")}, "the float at result.auc, which is not finite"),
        ([1, Score({"secret"})], "the set at result[1].value"),
        ({"ana@example.com": b"secret"}, "the bytes at result[*]"),
        ({("secret",): 1}, "a key of type tuple in result"),
        ("secret\ud800", "the str at result"),
        (circular(), "the circular or too deeply nested list at result[0]"),
        (type("É" * 99, (), {})(), "the"),
    ],
)
def test_a_result_that_cannot_travel_is_omitted(result, explanation):
    app = worker(lambda _: result)
    response = post(app, headers=CURRENT)
    header = response.headers["workpulling-result-omitted"]
    assert (response.status_code, response.content, len(header) <= 200) == (204, b"", True)
    assert unquote(header, errors="strict") == "JSON cannot hold " + explanation
    outcome = run_job(app, 1)
    assert (outcome.state, explanation in str(outcome.error)) == ("succeeded", True)


def test_work_that_has_not_run_fails_the_job():
    coroutine = asyncio.sleep(0)
    for result in [(n for n in [1]), map(print, [1]), {"nan": float("nan"), "later": [coroutine]}]:
        assert post(worker(lambda _, result=result: result), headers=CURRENT).status_code == 500
    coroutine.close()


@pytest.fixture
def logger():
    records = queue.SimpleQueue()
    logger = logging.Logger("app")
    logger.addHandler(logging.handlers.QueueHandler(records))
    logger.records = records
    return logger


def test_each_line_of_a_record_names_its_job(caplog):
    def handler(_):
        try:
            descend(1, KeyError("a"))
        except KeyError:
            logging.getLogger("app").exception("%d%% of\n%s", 50, "pears", stack_info=True)

    post(worker(handler), headers=JOB | {"ce-workpullingmessageid": "100%25d%0A"})
    (record,) = caplog.records
    assert (record.msg, record.args, record.job_id) == ("%d%% of\n%s", (50, "pears"), "100%d\n")
    first, *others = logging.Formatter("%(levelname)s %(message)s").format(record).split("\n")
    assert (first, others[0]) == ("ERROR [job 100%d\\x0a] 50% of", "[job 100%d\\x0a] pears")
    assert len(others) > 8
    assert all(line.startswith("[job 100%d\\x0a] ") and line.count("[job 100") == 1 for line in others)


def test_a_message_that_is_json_stays_json(caplog):
    post(worker(lambda _: logging.warning('{"n": 1}\n{"n')), headers=JOB | {"ce-workpullingmessageid": "a"})
    assert caplog.messages == ['{"n": 1,"workpulling":"[job a] "}\n[job a] {"n']


def test_the_apps_own_logging_keeps_working(logger):
    class Record(logging.LogRecord):
        def getMessage(self):
            return super().getMessage().upper()

    def handler(_):
        logger.warning("own id", extra={"job_id": 7})
        logging.setLogRecordFactory(Record)
        try:
            logger.warning("own class")
        finally:
            logging.setLogRecordFactory(logging.LogRecord)

    assert post(worker(handler)).status_code == 204
    logger.warning("outside")
    own_id, own_class, outside = (logger.records.get_nowait() for _ in range(3))
    assert (pickle.loads(pickle.dumps(own_id)).getMessage(), own_id.job_id) == ("[job a] own id", 7)
    assert own_class.msg == "[job a] OWN CLASS"
    assert (outside.getMessage(), outside.job_id) == ("outside", None)


def run_together(app, attempts):
    async def run():
        return await asyncio.gather(*(arun_job(app, n, attempt=attempt) for n, attempt in enumerate(attempts)))

    return [outcome.state for outcome in asyncio.run(run())]


@pytest.mark.parametrize("is_async", [False, True])
def test_a_failed_call_is_freed_and_halved(is_async, monkeypatch):
    monkeypatch.setattr(logging.getLogger("workpulling"), "disabled", True)  # pytest would keep the records
    calls, alive = [], weakref.WeakSet()

    def handler(numbers):
        calls.append((numbers, len(alive)))
        alive.add(tensor := asyncio.Event())
        if 0 in numbers:
            raise MemoryError
        return [tensor.is_set()] * len(numbers)

    async def async_handler(numbers):
        return handler(numbers)

    app = batched_worker(max_size=8, max_wait=60)(async_handler if is_async else handler)

    async def run():
        return await asyncio.gather(*(state_of(n) for n in range(8)))

    async def state_of(number):  # like a request, it keeps no exception
        return (await app._serve_job(b"%d" % number, Job(JOB | {"content-type": "application/json"}))).status

    gc.disable()
    try:
        assert asyncio.run(run()) == [500] + [200] * 7
    finally:
        gc.enable()
    assert calls == [(list(range(*ends)), 0) for ends in [(8,), (4,), (2,), (1,), (1, 2), (2, 4), (4, 8)]]


def test_retries_do_not_share_a_call_with_fresh_jobs():
    calls = []
    app = batched_worker(max_size=4, max_wait=0.01)(lambda numbers: calls.append(numbers) or numbers)
    assert run_together(app, [1, 2, 1, 3]) == ["succeeded"] * 4
    assert calls == [[0, 2], [1, 3]]


class Reporter(Protocol):
    id: str


@pytest.mark.parametrize(
    ("annotation", "single", "batched"),
    [
        *((admits, True, True) for admits in [Job, "Job | None", Annotated[Job, 1], Any, object, Reporter, "Unknown"]),
        *((many, False, True) for many in [list, list[Job], Sequence[Job], "list[Any]"]),
        *((other, False, False) for other in [str, "int | None", list[str], dict[str, Job], Score]),
    ],
)
def test_a_second_parameter_must_admit_the_job(annotation, single, batched):
    def handler(payload, second): ...

    handler.__annotations__ = {"second": annotation}
    for decorate, admitted in [(worker, single), (batched_worker(max_size=2), batched)]:
        if admitted:
            assert decorate(handler).handler is handler
        else:
            with pytest.raises(TypeError, match=r"second .* App\.task"):
                decorate(handler)


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_map_that_is_dropped_unread_warns_at_once(kind, caplog):
    kind("f").map([])
    assert not caplog.messages
    kind("f").map([1])
    assert ["map was never read" in text for text in caplog.messages] == [True]

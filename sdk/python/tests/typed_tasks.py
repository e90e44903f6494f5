"""test_tasks.py checks this file with mypy --strict, which also reports a `type: ignore` that hides no error."""

import contextlib
import dataclasses
from collections.abc import Iterator
from typing import Any, assert_type

from workpulling import App, BatchCounts, Client, Job, JobHandle, Results, WorkpullingError


@contextlib.contextmanager
def hook(job: Job) -> Iterator[None]:
    yield


app = App("shop", around=hook)


@dataclasses.dataclass
class Receipt:
    number: int


@app.task(attempts=3)
def send(to: str, subject: str = "") -> Receipt:
    return Receipt(1)


@app.task
async def double(number: int) -> int:
    return 2 * number


@app.task(name="shop.halve")
async def halve(number: int) -> float:
    return number / 2


async def right() -> None:
    assert_type(send("ana"), Receipt)
    assert_type(await double(1), int)
    assert_type(send.submit("ana", subject="Hello").result(), Receipt)
    assert_type(send.options(delay=5, key="a", id="b", batch="c", timeout=2).submit(to="ana"), JobHandle[Receipt])
    assert_type(double.submit(1).result(), int)
    assert_type(await (await halve.asubmit(1)).result(), float)
    assert_type(send.job("a").result(), Receipt)
    assert_type(await double.ajob("a").result(), int)
    assert_type(next(send.map(["ana"])), Receipt | WorkpullingError)
    assert_type(next(send.options(batch="b").map(["ana"], ["Hello"], resume=True)), Receipt | WorkpullingError)
    assert_type(await anext(double.amap(range(3))), int | WorkpullingError)
    assert_type(send.options(unique=True).submit("ana"), JobHandle[Receipt])
    assert_type(send.options(unique="ana").submit("ana"), JobHandle[Receipt])
    assert_type(send.batch(["ana"], ["Hello"], then=double.prepare(1)).counts(), BatchCounts)
    assert_type(await (await double.abatch(range(3), name="a")).counts(), BatchCounts)
    assert_type(double.options(timeout=5).batch(range(3), resume="a").id, str)
    assert_type(next(send.results()), Receipt | WorkpullingError)
    assert_type(await anext(double.aresults("a")), int | WorkpullingError)


def without_type_arguments(client: Client) -> tuple[JobHandle, Results]:
    assert_type(client.submit(1).result(), Any)
    return client.submit(1), client.map([1])


@app.task(concurrency=1, per="to", rate="2/s", on_failure=send)
def limited(to: str) -> int:
    return len(to)


async def wrong() -> None:
    limited.submit(1)  # type: ignore[arg-type]
    app.task(rate=2)  # type: ignore[call-overload]
    send(1)  # type: ignore[arg-type]
    send.submit()  # type: ignore[call-arg]
    send.submit(1)  # type: ignore[arg-type]
    send.submit("ana", topic="Hello")  # type: ignore[call-arg]
    send.options(delay=5).submit("ana", subject=1)  # type: ignore[arg-type]
    send.options(countdown=5)  # type: ignore[call-arg]
    send.submit("ana").result().upper()  # type: ignore[attr-defined]
    await double.asubmit("1")  # type: ignore[arg-type]
    send.batch([1])  # type: ignore[list-item]
    send.batch(["ana"], then=double.prepare("1"))  # type: ignore[arg-type]
    send.batch(["ana"], then=double)  # type: ignore[call-overload]
    send.map([1])  # type: ignore[list-item]
    send.map(["ana"], [1])  # type: ignore[list-item]
    double.amap([1], [2])  # type: ignore[call-arg, arg-type]

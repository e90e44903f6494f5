"""The workers of test/internal/sdksuite. The arguments are the pool, and "plain" or "async". worker.ts is the same."""

import asyncio
import itertools
import logging
import math
import os
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from workpulling import App, Delay, Job, Reject, batched_worker, current_job, worker

loaded = False
open_gates: set[str] = set()
counter = itertools.count(1)


def load() -> None:
    global loaded
    time.sleep(1)  # long enough for a job to arrive, if the worker took any
    loaded = True


def describe(job: Job) -> dict[str, object]:
    facts = {"id": job.id, "key": job.key, "attempt": job.attempt, "checkpoint": job.checkpoint}
    return facts | {"loaded": loaded, "pid": os.getpid()}


def handle(payload: Any, job: Job) -> object:
    match payload:
        case {"do": "fail", "message": message}:
            print(payload.get("print", ""), end="")
            raise ValueError(message)
        case {"do": "reject", "message": message}:
            raise Reject(message)
        case {"do": "delay"} if job.checkpoint is None:
            job.save_checkpoint("delayed")
            raise Delay(1)
        case {"do": "spoil"} if job.attempt == 1:
            job.replace_worker()
            raise RuntimeError("the process is spoiled")
        case {"do": "log", "message": message}:
            print("printed", message)
            logging.getLogger("app").warning("logged")
            raise Reject("done")
        case {"do": "count"}:
            return next(counter)
        case {"do": "open", "gate": gate}:
            open_gates.add(gate)
        case {"do": "hold", "gate": gate}:
            open_gates.add(f"{gate} reached")
            while gate not in open_gates:
                job.progress(40, "wörking")
                time.sleep(0.02)
            return gate
        case {"do": "spin"}:
            job.progress(10, "starting")
            job.progress(40, "wörking")  # too soon to be sent by this thread
            while True:
                job.raise_if_cancelled()
        case {"do": "resume"} if job.checkpoint is None:
            job.save_checkpoint({"page": 7})
            while not job.draining:
                job.progress(40, "wörking")
                time.sleep(0.02)
            job.save_checkpoint("drained")
            raise Delay(reason="draining")
        case {"do": "outage", "marker": marker} if job.checkpoint is None:
            while not job.save_checkpoint("before"):
                time.sleep(0.02)
            job.progress(40, "wörking")
            while job.save_checkpoint("before"):
                time.sleep(0.02)
            durable = [job.save_checkpoint(step) for step in range(100)]
            job.save_checkpoint({"last": job.checkpoint, "durable": any(durable)})
            Path(marker).touch()
            raise Delay(1)
        case {"do": _}:
            return describe(job)
        case _:
            return payload
    return None


async def handle_async(payload: Any, job: Job) -> object:
    match payload:
        case {"do": "hold", "gate": gate}:
            open_gates.add(f"{gate} reached")
            job.progress(40, "wörking")
            while gate not in open_gates:  # noqa: ASYNC110 - only the task's cancellation interrupts this
                await asyncio.sleep(0.02)
            return gate
        case {"do": "delay"} if job.checkpoint is None:
            await job.asave_checkpoint("delayed")
            raise Delay(1)
    return handle(payload, job)


def handle_many(texts: list[str]) -> list[object]:
    if "poison" in texts:
        raise ValueError("poisoned")
    return [Reject("unwanted") if text == "reject" else f"{text} of {len(texts)}" for text in texts]


async def handle_many_async(texts: list[str]) -> list[object]:
    return handle_many(texts)


def serve_mounted() -> None:
    import uvicorn
    from fastapi import FastAPI
    from pydantic import BaseModel

    class Order(BaseModel):
        seconds: int
        extend: int = 0

    @worker(startup=load)
    def work(order: Order, job: Job) -> object:
        print("working for", order.seconds)
        ends = time.monotonic() + order.seconds
        while time.monotonic() < ends:
            job.progress(40, "wörking", extend_timeout=order.extend)
            time.sleep(0.02)
        return describe(job)

    app = FastAPI(lifespan=work.lifespan)
    app.add_route("/jobs", work.endpoint, methods=["POST"])
    uvicorn.run(app, port=int(os.environ.get("PORT", 8080)), log_level="warning")


def serve_tasks(is_async: bool) -> None:
    def succeed_last() -> int:
        time.sleep(0.02)  # gives the job a duration
        if not current_job().last_attempt:
            raise ValueError("attempts remain")
        return current_job().attempt

    def wait() -> None:
        while True:
            current_job().raise_if_cancelled()
            time.sleep(0.02)

    async def wait_async() -> None:
        await asyncio.Event().wait()

    app = App("tasks")
    app.task(succeed_last, name="unlimited")
    app.task(succeed_last, name="limited", attempts=2)
    app.task(succeed_last, name="postponed", backoff=(3600, 3600))
    app.task(wait_async if is_async else wait, name="slow", attempts=1, timeout=0.5)
    app.task(wait_async if is_async else wait, name="endless")

    @app.task
    def square(n: int) -> int | float:
        if n < 0:
            raise Reject("negative")
        return math.nan if n == 1_000_000 else n * n

    def summary(label: str, results: Iterable[object]) -> object:
        return {"label": label, "results": [r if isinstance(r, int) else type(r).__name__ for r in results]}

    def add_up(label: str) -> object:
        return summary(label, square.results())

    async def add_up_async(label: str) -> object:
        return summary(label, [result async for result in square.aresults()])

    total = app.task(add_up_async if is_async else add_up, name="total")

    @app.task
    def spread(size: int) -> str:
        batch = square.batch(range(size), then=total.prepare("spread"))
        if current_job().attempt == 1:
            raise ValueError("after the fan-out")
        return batch.id

    @app.task
    def postpone() -> str:
        return square.options(delay=3600).batch([1, 2], then=total.prepare("postponed")).id

    @app.task
    def paginate(step: bool, named: bool) -> str:
        job = current_job()
        n = job.checkpoint or 2
        batch = square.batch([n], then=total.prepare("page") if step else None, name=f"page-{n}" if named else None)
        if n == 2:
            job.save_checkpoint(3)
            raise Delay(1)
        return batch.id

    @app.task(attempts=1)
    def twice() -> None:
        square.batch([1])
        square.batch([1])

    @app.task
    def impatient() -> float:
        return square.submit(2).result()

    app.run()


def serve_limits(is_async: bool) -> None:
    app = App("limits")
    notes: list[object] = []

    def hold(gate: str, account: int = 0) -> str:
        notes.append(gate)
        while gate not in open_gates:
            current_job().raise_if_cancelled()
            time.sleep(0.02)
        return gate

    async def hold_async(gate: str, account: int = 0) -> str:
        return await asyncio.to_thread(hold, gate, account)

    work = hold_async if is_async else hold
    app.task(work, name="index")
    app.task(work, name="pair", concurrency=2)
    app.task(work, name="book", concurrency=1, per="account")
    app.task(lambda: time.time() * 1000, name="paced", rate="5/s")
    app.task(lambda gates: open_gates.update(gates), name="open")
    app.task(lambda: [notes.pop(0) for _ in range(len(notes))], name="notes")

    @app.task
    def mark(how: str) -> None:
        job = current_job()
        notes.append({"how": how, "key": job.key} | (job.failure._asdict() if job.failure else {}))

    @app.task(name="load", attempts=1, timeout=1, on_failure=mark)
    def fail(how: str) -> None:
        if how == "exception":
            raise ValueError("brökén")
        if how == "rejection":
            raise Reject("unwanted")
        while how == "timeout":
            current_job().raise_if_cancelled()
            time.sleep(0.02)

    app.run()


pool, is_async = sys.argv[1], sys.argv[2] == "async"
if pool == "main":
    worker(handle_async if is_async else handle, startup=load).run()
elif pool == "batched":
    batched_worker(max_size=4, max_wait=3)(handle_many_async if is_async else handle_many).run()
elif pool == "tasks":
    serve_tasks(is_async)
elif pool == "limits":
    serve_limits(is_async)
else:
    serve_mounted()

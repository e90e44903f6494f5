"""sides.py workpulling|fan-out|celery worker|processes|preload|client|chord is one process of bench.py.

A job returns its payload, a number. A client reads "JOBS CALLS" from each line of its input. It runs CALLS batches of
JOBS jobs, one after the other, and prints the seconds that each took. Where Celery's brokers are compared, a single
job counts only until its start.
"""

import importlib
import json
import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

COMPUTE_SECONDS = int(os.environ["BENCH_COMPUTE_MS"]) / 1000


def echo(number: int) -> int:
    if COMPUTE_SECONDS:
        end = time.thread_time() + COMPUTE_SECONDS
        while time.thread_time() < end:
            sum(range(10_000))
    return number


def echo_all(results: list[object]) -> list[object]:
    return results


def now() -> float:
    """Reads a clock that all processes share."""
    return time.perf_counter()


def measure(
    one: Callable[[int], object], many: Callable[[range], list[object]], start_time: Callable[[], float] | None = None
) -> None:
    first = 0
    for line in sys.stdin:
        jobs, calls = map(int, line.split())
        seconds = []
        for _ in range(calls):
            numbers, began = range(first, first + jobs), time.perf_counter()
            if jobs == 1 and start_time:
                seconds.append(start_time() - began)
                continue
            results = [one(first)] if jobs == 1 else many(numbers)
            seconds.append(time.perf_counter() - began)
            if results != list(numbers):
                sys.exit(f"wrong results, among them {[r for r in results if r not in numbers][:3]}")
            first += jobs
        print(json.dumps(seconds), flush=True)


def workpulling(role: str) -> None:
    from workpulling import Client, worker

    if role != "client":
        return worker(echo).run(processes=role != "worker", preload=role == "preload")
    client = Client("bench", socket=os.environ["BENCH_ADDRESS"])
    measure(lambda number: client.submit(number).result(), lambda numbers: list(client.map(numbers)))


def fan_out(role: str) -> None:
    from workpulling import App

    app = App("bench", socket=os.environ["BENCH_ADDRESS"])
    member = app.task(echo)

    @app.task
    def gather() -> list[object]:
        return list(member.results())

    if role != "client":
        return app.run()

    def many(numbers: range) -> list[object]:
        batch = member.batch(numbers, then=gather.prepare())
        return gather.job(f"|then|{batch.id}").result()

    measure(lambda number: many(range(number, number + 1))[0], many)


def celery(role: str) -> None:
    from celery import Celery, chord, group  # type: ignore[import-untyped]

    submitters = int(os.environ["BENCH_SUBMITTERS"])
    address = os.environ["BENCH_ADDRESS"]
    backend = os.environ.get("BENCH_BACKEND")
    app = Celery(broker=address, backend=backend or "rpc://")
    app.conf.update(
        task_default_queue_type="quorum",
        task_acks_late=True,
        # The worker publishes only results, which are volatile, so confirms would slow it for nothing.
        broker_transport_options={"confirm_publish": role != "worker"},
        broker_pool_limit=64,
        worker_enable_remote_control=False,
    )
    if address.startswith("/"):  # the socket of a flow
        importlib.import_module("workpulling.celery")
        app.conf.update(broker_url="workpulling://bench", broker_transport_options={"socket": address})
    task = app.task(echo, name="echo")
    clock = app.task(now, name="now")
    gather = app.task(echo_all, name="gather")
    if role == "worker":
        options = ["--without-gossip", "--without-mingle", "--without-heartbeat", "--loglevel=error"]
        app.worker_main(["--quiet", "worker", *options, *os.environ["BENCH_WORKER_OPTIONS"].split()])
        return

    def run_chord(numbers: range) -> list[object]:
        return list(chord(task.s(number) for number in numbers)(gather.s()).get())

    if role == "chord":
        return measure(lambda number: run_chord(range(number, number + 1))[0], run_chord)

    def run_group(numbers: range) -> list[object]:
        return list(group(task.s(number) for number in numbers).apply_async().get())

    # Celery waits for each publisher confirm, so only several groups at once let RabbitMQ share its fsyncs.
    def many(numbers: range) -> list[object]:
        size = -(-len(numbers) // submitters)
        parts = [numbers[start : start + size] for start in range(0, len(numbers), size)]
        return [result for results in threads.map(run_group, parts) for result in results]

    with ThreadPoolExecutor(submitters) as threads:
        measure(lambda number: task.delay(number).get(), many, (lambda: clock.delay().get()) if backend else None)


# There is no __main__ block, because each process of a worker needs these imports and makes its own Worker.
if sys.argv[2] not in ("client", "chord"):
    for module in filter(None, os.environ["BENCH_IMPORTS"].split(",")):
        importlib.import_module(module)
{"workpulling": workpulling, "fan-out": fan_out, "celery": celery}[sys.argv[1]](sys.argv[2])

"""Makes the client calls that test/internal/sdksuite asks for, as JSON lines. driver.ts is the same."""

import asyncio
import base64
import datetime
import functools
import json
import logging
import os
import sys
import threading
from collections.abc import AsyncIterator, Coroutine
from typing import Any

from workpulling import App, AsyncClient, AsyncResults, Client, JobStatus, Task, verify_callback

loop = asyncio.new_event_loop()
output = threading.Lock()
warnings: list[str] = []


def square(n: int) -> int:
    """Runs in worker.py."""
    raise NotImplementedError


def total(label: str) -> None:
    """Runs in worker.py."""


@functools.cache
def tasks_of(retry_for: float) -> tuple[Task[[int], int, int], Task[[str], None, None]]:
    app = App("tasks", retry_for=retry_for)
    return app.task(square), app.task(total)


def record(warning: logging.LogRecord) -> bool:
    warnings.append(warning.getMessage())
    return True


@functools.cache
def client_of(flow: str, retry_for: float) -> Client | AsyncClient:
    return (AsyncClient if sys.argv[1] == "async" else Client)(flow, retry_for=retry_for)


def settle(value: Any) -> Any:
    """Lets the same code use both clients."""
    return asyncio.run_coroutine_threadsafe(value, loop).result() if isinstance(value, Coroutine) else value


async def collect(results: AsyncIterator[object]) -> list[object]:
    return [result async for result in results]


def perform(request: dict[str, Any]) -> object:
    retry_for = request["options"].pop("retryFor", 120)
    client = client_of(request["flow"], retry_for)
    member, step = tasks_of(retry_for)
    is_async = isinstance(client, AsyncClient)
    argument, options = request["argument"], request["options"]
    match request["call"]:
        case "submit":
            return settle(client.submit(argument, **options)).id
        case "map":
            cancel = options.pop("cancel", False)
            results = client.map(argument, **options)
            if cancel:
                first = settle(anext(results)) if isinstance(results, AsyncResults) else next(results)
                settle(results.cancel())
                return first
            return settle(collect(results)) if isinstance(results, AsyncResults) else list(results)
        case "batch":
            then = step.prepare(options.pop("then")) if "then" in options else None
            name, resume = options.pop("name", None), options.pop("resume", None)
            task = member.options(**options)
            return settle((task.abatch if is_async else task.batch)(argument, then=then, name=name, resume=resume)).id
        case "results":
            return settle(collect(member.aresults(argument))) if is_async else list(member.results(argument))
        case "batchCounts":
            return vars(settle(client.batch(argument).counts()))
        case "batchCancel":
            return settle(client.batch(argument).cancel())
        case "counts":
            counts = settle(client.counts(**options))
            return vars(counts) | {"deadLetters": counts.dead_letters}
        case "jobs":
            jobs = client.jobs(**options)
            return settle(collect(jobs)) if isinstance(jobs, AsyncIterator) else list(jobs)
        case "retryJobs":
            return settle(client.retry_jobs(**options))
        case "warnings":
            return list(warnings)
        case "verify":
            return verify_callback(argument, options["headers"], options["secret"])
        case method:
            return settle(getattr(client.job(argument), method)(**options))


def encode(value: object) -> object:
    if isinstance(value, bytes):
        return {"bytes": base64.b64encode(value).decode()}
    if isinstance(value, datetime.datetime):
        return value.isoformat()
    if isinstance(value, JobStatus):
        return vars(value)
    details = {name: getattr(value, name, None) for name in ("problem", "batch")}
    return {"error": type(value).__name__, "message": str(value)} | details


def decode(value: dict[str, Any]) -> object:
    return base64.b64decode(value["bytes"]) if "bytes" in value else value


def answer(request: dict[str, Any]) -> None:
    try:
        value = perform(request)
    except Exception as error:
        value = error
    with output:
        print(json.dumps({"number": request["number"], "value": value}, default=encode), flush=True)


logging.getLogger("workpulling").addFilter(record)
threading.Thread(target=loop.run_forever).start()
for line in sys.stdin.buffer:
    threading.Thread(target=answer, args=[json.loads(line, object_hook=decode)]).start()
os._exit(0)  # like a crash, with calls in progress

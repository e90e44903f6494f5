"""The Python worker of `make bench-features`, or with a file of inputs its client.

test/bench/features/doc.go describes the requests.
"""

import dataclasses
import json
import os
import sys
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from workpulling import App, Reject

app = App("shop")


@app.task
def send(to: str, text: str) -> str:
    return to


@app.task(rate="2/s")
def locate(to: str, text: str) -> str:
    return to


@app.task(backoff=(600, 900))
def average(to: str, text: str) -> str:
    if to.endswith("@reject.invalid"):
        raise Reject("no such customer")
    if to.endswith("@retry.invalid"):
        os.stat("repaired")
    return to


@app.task
def publish() -> int:
    return sum(len(result) for result in send.results() if isinstance(result, str))


@app.task
def clean_up() -> None:
    pass


def serve_requests(file: str) -> None:
    import psycopg  # type: ignore[import-not-found]  # the worker does not pay for it

    inputs = [json.loads(line) for line in Path(file).read_bytes().splitlines()]
    addresses, texts = [mail["to"] for mail in inputs], [mail["text"] for mail in inputs]
    client, db = app.client, psycopg.connect(os.environ["DATABASE_URL"])

    def matches(results: Iterable[object]) -> int:
        return sum(result == to for result, to in zip(results, addresses, strict=False))

    def answer(request: list[str]) -> object:
        count = int(request[-1]) if request[-1].isdecimal() else 0
        columns = addresses[:count], texts[:count]
        match request:
            case ["fan-out", _]:
                return publish.job("|then|" + send.batch(*columns, then=publish.prepare()).id).result()
            case ["map", _]:
                return matches(send.map(*columns))
            case ["unique", _]:
                calls = (send.options(unique=addresses[i // 10], delay=3600).submit(**inputs[i]) for i in range(count))
                return len({job.id for job in calls})
            case ["transactions", _]:
                jobs = []
                for mail in inputs[:count]:
                    with db.transaction():
                        jobs.append(send.options(transaction=db).submit(**mail))
                        db.execute("INSERT INTO orders VALUES (%s)", [mail["to"]])
                return matches(job.result() for job in jobs)
            case ["batch", task, _]:
                return {"locate": locate, "average": average}[task].batch(*columns).id
            case ["progress", batch]:
                return client.batch(batch).counts().total
            case ["count", task]:
                return sum(dataclasses.astuple(client.counts(type=task)))
            case ["list", task, state]:
                filter: Any = {name: value for name, value in [("type", task), ("state", state)] if value != "-"}
                return len(list(client.jobs(**filter)))
            case ["dead-letters"]:
                return len(list(client.jobs(state="failed")))
            case ["look-up", id]:
                return client.job(id).status().attempts
            case ["retry", task]:
                return client.retry_jobs(state="retrying", type=task)
        return ""

    for line in sys.stdin:
        print(answer(line.split()), flush=True)


if __name__ == "__main__":
    if len(sys.argv) > 1:
        serve_requests(sys.argv[1])
    else:
        app.run(processes=True)

"""Submits, runs or checks tasks with the SDK on PYTHONPATH, for test/compat. tasks.ts is the same.

The argument is a step:

- work runs the tasks, which check their arguments.
- finish submits the job "finished" and reads its result. submit only submits the job "waiting".
- check submits both again, which must count as repeats, and reads their results.
- outbox inserts a job into the outbox at DATABASE_URL, and prints its id.

The samples hold what these steps have stored, so the tasks, ids and values must not change.
"""

import dataclasses
import datetime
import decimal
import enum
import importlib
import os
import sys
import uuid

from workpulling import App

TIMEOUT = 120
JOBS = {"finish": ["finished"], "submit": ["waiting"], "check": ["finished", "waiting"]}

app = App("python", outbox="python_outbox") if sys.argv[1] == "outbox" else App("python")


class Speed(enum.Enum):
    FAST = "fast"


@dataclasses.dataclass
class Order:
    id: uuid.UUID
    due: datetime.datetime
    price: decimal.Decimal
    scan: bytes
    speed: Speed
    tags: set[str]
    sizes: dict[int, tuple[int, float]]


DUE = datetime.datetime.fromisoformat("2030-01-02T03:04:05.678+01:00")
ORDER = Order(uuid.UUID(int=1), DUE, decimal.Decimal("1.10"), b"\xfb\xff\x00", Speed.FAST, {"a"}, {1: (2, 0.5)})


@app.task
def ship(order: Order, note: str, copies: int = 2) -> Order:
    assert (order, note, copies) == (ORDER, "café", 2)
    return order


if __name__ == "__main__":
    if sys.argv[1] == "work":
        app.run()
    elif sys.argv[1] == "outbox":
        with importlib.import_module("psycopg").connect(os.environ["DATABASE_URL"]) as db:
            print(ship.options(id="row", key="tenant", transaction=db).submit(ORDER, note="café").id)
    else:
        for name in JOBS[sys.argv[1]]:
            job = ship.options(id=name, timeout=TIMEOUT).submit(ORDER, note="café")
            if sys.argv[1] != "submit":
                assert job.result(TIMEOUT) == ORDER

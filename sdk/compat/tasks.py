"""Submits, runs or checks tasks with the SDK on PYTHONPATH, for test/compat. tasks.ts is the same.

The argument is submit, work or check. To check, it submits again, which must count as a repeat.
"""

import dataclasses
import datetime
import decimal
import enum
import sys
import uuid

from workpulling import App

TIMEOUT = 60

app = App("orders")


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
    else:
        job = ship.options(id="ship", timeout=TIMEOUT).submit(ORDER, note="café")
        if sys.argv[1] == "check":
            assert job.result(TIMEOUT) == ORDER

# mypy: disable-error-code=import-untyped, allow-untyped-decorators
"""Submits, runs or checks a Celery chain with the transport on PYTHONPATH, for test/compat.

The steps are those of tasks.py, but there is no outbox, and check submits nothing.
"""

import datetime
import decimal
import sys
import uuid

from celery import Celery

from workpulling import Client

TIMEOUT = 120
DUE = datetime.datetime.fromisoformat("2030-01-02T03:04:05.678+01:00")
ORDER = {"id": uuid.UUID(int=1), "due": DUE, "price": decimal.Decimal("1.10"), "scan": b"\xfb\xff\x00"}

app = Celery(broker="workpulling.celery:Transport+workpulling://unused")
app.conf.task_default_queue = "shipping"
app.conf.broker_transport_options = {"flows": {"shipping": "celery"}, "publish_timeout": TIMEOUT}


@app.task(name="ship")
def ship(order: object, note: str) -> object:
    assert (order, note) == (ORDER, "café")
    return order


def submit(chain: str) -> None:
    first = ship.s(ORDER, note="café").set(task_id=f"{chain}-first", countdown=1)
    (first | ship.s(note="café").set(task_id=f"{chain}-second")).delay()


def wait(chain: str) -> None:
    with Client("celery") as client:
        for task in "first", "second":
            client.job(f"celery|{chain}-{task}").result(TIMEOUT)


if sys.argv[1] == "work":
    app.worker_main(["--quiet", "worker", "--pool=solo"])
elif sys.argv[1] == "finish":
    submit("finished")
    wait("finished")
elif sys.argv[1] == "submit":
    submit("waiting")
else:
    wait("finished")
    wait("waiting")

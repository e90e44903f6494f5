"""Replaces app.py in a project of `workpulling init shop --tasks`. Each task records its effect in the table effects."""

import os
from typing import Any

import psycopg

from workpulling import App, Reject, current_job

app = App("shop")


def database() -> psycopg.Connection[Any]:
    return psycopg.connect(os.environ["DATABASE_URL"])


def record(effect: str) -> None:
    with database() as db:
        db.execute("INSERT INTO effects VALUES (%s)", [effect])


@app.task
def import_album(photos: int) -> None:
    thumbnail.batch(range(photos), then=publish.prepare())


@app.task
def thumbnail(photo: int) -> int:
    return photo * photo


@app.task
def publish() -> None:
    total = 0
    for result in thumbnail.results():
        if isinstance(result, Exception):
            raise result
        total += result
    record(f"published {total}")


@app.task(transactional=True)
def reindex(edit: int) -> None:
    record(f"indexed edit {edit}")


@app.task(rate="2/s")
def locate(address: int) -> None:
    record(f"located {address}")


@app.task
def mark_unpaid(order: int) -> None:
    failure = current_job().failure
    record(f"order {order} is unpaid: {failure is not None and 'no card' in failure.reason}")


@app.task(on_failure=mark_unpaid)
def charge(order: int) -> str:
    if order == 13:
        raise Reject("no card")
    record(f"charged {order}")
    return f"receipt {order}"


@app.task
def remind(order: int) -> None:
    record(f"reminded {order}")


@app.task
def pay(order: int) -> str:
    charge.options(id=f"charge-{order}").submit(order)
    remind.job(f"remind-{order}").cancel()
    return "paid"


@app.task
def clean_up() -> None:
    with database() as db:
        db.execute("INSERT INTO effects SELECT 'cleaned up' EXCEPT SELECT effect FROM effects")


if __name__ == "__main__":
    app.run(processes=True)

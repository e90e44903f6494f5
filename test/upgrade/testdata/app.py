"""Replaces app.py in a project of `workpulling init shop --tasks`. With the argument `web`, it is the web app."""

import os
import sys
import time
from typing import Any

import psycopg

from workpulling import App

app = App("shop")


def database() -> psycopg.Connection[Any]:
    return psycopg.connect(os.environ["DATABASE_URL"])


def record(task: str, order: int) -> None:
    with database() as db:
        db.execute("INSERT INTO effects VALUES (%s, %s)", [task, order])


@app.task
def confirm(order: int) -> None:
    record("confirm", order)


@app.task
def charge(order: int) -> None:
    ship.options(id=f"ship-{order}").submit(order)
    record("charge", order)


@app.task
def ship(order: int) -> None:
    record("ship", order)


@app.task
def clean_up() -> None:
    pass


def charge_once(order: int) -> None:
    charge.options(id=f"charge-{order}").submit(order)


def serve() -> None:
    """Places orders until the table closed has a row. It repeats earlier ids, also those of a pod that was replaced."""
    with database() as db:
        for (order,) in db.execute("SELECT id FROM orders ORDER BY id DESC LIMIT 5").fetchall():
            charge_once(order)
        while not db.execute("SELECT FROM closed").rowcount:
            [(order,)] = db.execute("INSERT INTO orders SELECT coalesce(max(id), 0) + 1 FROM orders RETURNING id")
            confirm.options(transaction=db).submit(order)
            db.commit()
            charge_once(order)
            charge_once((order + 1) // 2)
            time.sleep(0.2)
    time.sleep(3600)


if __name__ == "__main__":
    if sys.argv[1:] == ["web"]:
        serve()
    else:
        app.run(processes=True)

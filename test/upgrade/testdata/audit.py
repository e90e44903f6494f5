"""Records each successful run of the recipes' tasks in the table runs."""

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import psycopg

from workpulling import Delay, Job


@contextlib.contextmanager
def record(job: Job) -> Iterator[None]:
    """In an image with the file `hold`, it also stops a fan-out halfway."""
    with psycopg.connect(os.environ["DATABASE_URL"]) as db:
        thumbnails = db.execute("SELECT FROM runs WHERE task = 'thumbnail'").rowcount
        if Path("hold").exists() and job.type == "thumbnail" and thumbnails >= 10:
            raise Delay(5)
        yield
        db.execute("INSERT INTO runs VALUES (%s, %s)", [job.type, job.id])

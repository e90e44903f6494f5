"""The app of these tests. A task notes each start in a file, and `held` ends when the test creates its file."""

import json
import os
import signal
import sys
import time
from pathlib import Path

from celery import Celery

import workpulling.celery  # noqa: F401


def make_app(directory, options):
    app = Celery("shop", broker="workpulling://shop", backend=f"redis+socket://{directory}/results")
    app.conf.update(broker_transport_options=options, worker_lost_wait=0.5)
    app.conf.result_backend_transport_options = {"retry_policy": {"max_retries": 0}}

    def held(name, stubborn=False):
        if stubborn:
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
        with open(directory / f"{name}.starts", "a") as starts:
            print(os.getpid(), file=starts)
        while not (directory / name).exists():
            time.sleep(0.02)
        return name

    def bill():
        return int((directory / "price").read_text())

    def flaky(self):
        if not self.request.retries:
            raise self.retry(countdown=0.1, exc=OSError("not yet"))
        return self.request.retries

    def add(a, b):
        return a + b

    def leave():
        sys.exit(3)

    for function in (held, bill, add, leave):
        app.task(function, name=function.__name__, shared=False)
    app.task(flaky, name="flaky", bind=True, shared=False)
    app.task(held, name="once", acks_late=False, shared=False)
    return app


if "SHOP_OPTIONS" in os.environ:
    app = make_app(Path.cwd(), json.loads(os.environ["SHOP_OPTIONS"]))

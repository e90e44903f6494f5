"""The app of TestOneTaskCannotHurtTheOthers."""

import fcntl
import os
import signal
import threading

from workpulling import App

app = App("shop")


def wait_for(lock: str) -> None:
    """Blocks while the test holds the file's lock."""
    with open(lock) as file:
        fcntl.flock(file, fcntl.LOCK_SH)


@app.task
def fail() -> None:
    raise ConnectionRefusedError("the mail server is down")


@app.task(timeout=1)
def hang() -> None:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)  # like a call that is stuck in C
    threading.Event().wait()


@app.task
def crash() -> None:
    os.kill(os.getpid(), signal.SIGKILL)


@app.task(timeout=3600)
def flood() -> None:
    wait_for("flood.lock")


@app.task(timeout=3600)  # on a busy machine, the test holds the lock past the pool's timeout
def healthy(lock: str = "") -> None:
    if lock:
        wait_for(lock)


@app.task
def clean_up() -> None:
    """The manifest's schedule can become due during the test."""


app.run(processes=True)

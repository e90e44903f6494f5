"""Tasks with every kind of fault, and the program of their worker. They talk to the tests through files."""

import asyncio
import atexit
import contextlib
import ctypes
import faulthandler
import os
import resource
import signal
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from workpulling import App, Delay, Reject, current_job


def note(name, value=None):
    with open(name, "a") as file:
        file.write(f"{value or os.getpid()}\n")


def startup():
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    atexit.register(note, "exits")
    note("startups")
    if Path("startup.faults").exists():
        faulthandler.enable(Path("faults").open("w"))  # noqa: SIM115
    elif Path("startup.stderr").exists():
        faulthandler.enable()
    while Path("startup.slow").exists():
        time.sleep(0.02)
    if Path("startup.fails").exists():
        raise OSError("no database")


app = App("shop", startup=startup)


@app.task
def hold(name):
    note(name)
    while not Path(f"{name}.end").exists():
        time.sleep(0.02)
    return current_job().attempt


@app.task
def echo(value):
    assert threading.current_thread() is threading.main_thread()
    return value


def deaf():
    while True:
        with contextlib.suppress(BaseException):
            time.sleep(600)


def report():
    while True:
        current_job().progress(1)
        time.sleep(0.02)


def allocate():
    resource.setrlimit(resource.RLIMIT_DATA, (1 << 30, 1 << 30))
    bytes(2 << 30)


def crash_a_fork():
    if not (pid := os.fork()):
        ctypes.string_at(0)
    os.waitpid(pid, 0)
    os._exit(0)


FAULTS = {
    "fork": crash_a_fork,
    "memory": allocate,
    "sleep": lambda: time.sleep(600),
    "subprocess": lambda: os.system("sleep 600"),
    "report": report,
    "deaf": deaf,
    "gil": lambda: sum(range(1 << 60)),
    "stopped": lambda: os.kill(os.getpid(), signal.SIGSTOP),
    "segfault": lambda: ctypes.string_at(0),
    "exit": lambda: os._exit(0),
    "killed": lambda: os.killpg(0, signal.SIGKILL),
    "replace": lambda: current_job().replace_worker(),
}


@app.task(attempts=1)
def misbehave(name, fault, cleanup=0):
    daemon = subprocess.check_output("sleep 600 >/dev/null & echo $!", shell=True, start_new_session=True)
    try:
        note(name, f"{os.getpid()} {os.getppid()} {int(daemon)}")
        print("before", fault)
        FAULTS[fault]()
    finally:
        time.sleep(cleanup)
        note(f"{name}.cleaned")


@app.task(attempts=1, timeout=2)
def time_out(name, fault):
    misbehave(name, fault)


@app.task
def wait_in_a_thread():
    with ThreadPoolExecutor() as threads:
        threads.submit(lambda: nap.options(delay=3600).submit(0).wait()).result()


@app.task(attempts=1, timeout=1)
def nap(seconds):
    time.sleep(seconds)


@app.task(rate="2/s")
def paced():
    return time.monotonic()


@app.task
async def wait(name, cleanup):
    try:
        note(name)
        await asyncio.to_thread(time.sleep, 600)
    finally:
        await asyncio.sleep(cleanup)
        note(f"{name}.cleaned")


@app.task(attempts=1)
def say(text, fault=None, threads=0, times=1):
    for _ in range(threads):
        threading.Thread(target=time.sleep, args=[600], daemon=True).start()
    for _ in range(times):
        print(text, end="")
    return FAULTS[fault]() if fault else os.getpid()


@app.task(attempts=1)
async def say_async(text, fault):
    print(text)
    FAULTS[fault]()


lost_context = []


@app.task(attempts=1)
def embed(outcome="result"):
    if outcome == "break":
        lost_context.append(True)
    if outcome in ("reject", "delay"):
        raise Reject if outcome == "reject" else Delay
    if lost_context:
        raise RuntimeError("device-side assert triggered")
    return os.getpid()


@app.task
def orphan():
    return int(subprocess.check_output("sleep 0.1 & echo $!", shell=True))


@app.task
def until_drain(name):
    note(name)
    while not current_job().draining:
        time.sleep(0.02)
    note(f"{name}.drained")


while Path("import.slow").exists():
    time.sleep(0.02)
if Path("import.fails").exists():
    raise ImportError("no such module")

if __name__ == "__main__":
    note("workers")
    note("ports", os.environ["PORT"])
    app.run(processes=True)
    note("returned")

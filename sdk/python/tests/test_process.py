"""A worker as a process of its own."""

import contextlib
import os
import socket
import subprocess
import sys

import httpx
import pytest
from ports import reserved_port
from test_client import intake

from workpulling._server import server_config

PROGRAM = """
import functools, multiprocessing, sqlite3, time, workpulling
workpulling._worker._WATCH_AFTER = 60  # there is no sidecar

@functools.cache
def database():
    return sqlite3.connect(":memory:")

@workpulling.worker(startup=database)
{kind} handle(_):
    child = multiprocessing.get_context("fork").Process(target=time.sleep, args=[60])
    child.start()
    child.terminate()
    child.join()
    return [child.exitcode, *database().execute("select 1").fetchone()]

handle.run()
print("returned")
"""


@pytest.fixture
def port():
    with reserved_port() as number:
        yield number


@contextlib.contextmanager
def started(program, port):
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, env=os.environ | {"PORT": str(port)}, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_handler_has_the_thread_of_startup_and_can_end_its_children(kind, port):
    with (
        started(PROGRAM.format(kind=kind), port) as process,
        httpx.Client(transport=httpx.HTTPTransport(retries=8), timeout=30) as http,
    ):
        url = f"http://127.0.0.1:{port}"
        for _ in range(30):
            assert (
                http.post(url, headers={"ce-workpullingmessageid": "a", "workpulling-job-url": url}).text == "[-15,1]"
            )
        process.terminate()
        assert (process.communicate(timeout=30)[0], process.returncode) == (b"returned\n", 0)


def test_a_plain_handler_has_the_context_of_startup_and_prints_at_once(monkeypatch, port):
    monkeypatch.delenv("PYTHONUNBUFFERED", raising=False)
    program = """
import decimal, sys
sys.modules["httptools"] = None  # only Uvicorn's other parser limits the headers
import workpulling
def startup(): decimal.getcontext().prec = 3
workpulling.worker(lambda _: print(decimal.Decimal(1) / 3), startup=startup).run()
"""
    with started(program, port) as process, httpx.Client(transport=httpx.HTTPTransport(retries=8)) as http:
        url = f"http://127.0.0.1:{port}"
        http.get(url, timeout=30)
        with socket.create_connection(("127.0.0.1", port)) as connection:
            head = f"POST / HTTP/1.1\r\nHost: a\r\nCe-Workpullingmessageid: a\r\nWorkpulling-Job-Url: {url}\r\n"
            connection.sendall(f"{head}Ce-Subject: {'%C3%A9' * 8000}".encode())
            http.get(url, timeout=30)  # the server has now read an incomplete head
            connection.sendall(b"\r\n\r\n")
            assert connection.recv(12) == b"HTTP/1.1 204"
        assert process.stdout.readline() == b"[job a] 0.333\n"


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_port_in_use_ends_the_process(kind):
    with (
        socket.create_server(("127.0.0.1", 0)) as holder,
        started(PROGRAM.format(kind=kind), holder.getsockname()[1]) as process,
    ):
        assert process.wait(timeout=30) != 0


@pytest.mark.parametrize("kind", ["def", "async def"])
@pytest.mark.parametrize(
    ("startup", "signalled"),
    [
        ("def startup(): threading.Thread(target=time.sleep, args=[99]).start(); 1 / 0", False),
        # Python 3.14 starts to sleep without handling a signal that has arrived during print(flush=True).
        ("def startup(): os.write(1, b'\\n'); time.sleep(99)", True),
        ("async def startup(): os.write(1, b'\\n'); await asyncio.sleep(99)", True),
        ("async def startup(): os.write(1, b'\\n'); time.sleep(99)", True),
        ("def startup():\n try: os.write(1, b'\\n'); time.sleep(99)\n except SystemExit: raise RuntimeError", True),
    ],
)
def test_the_process_ends_during_startup(kind, startup, signalled):
    program = f"import asyncio, os, threading, time, workpulling\n{startup}\n{kind} f(_): pass\n"
    with started(program + "workpulling.worker(f, startup=startup).run()", 1) as process:
        if signalled:
            process.stdout.readline()
            process.terminate()
        assert process.wait(timeout=30) == (0 if signalled else 1)


IMPORTS = """
import sys, time, workpulling
loaded = set()

@workpulling.worker
def handle(step: str, job):
    if not loaded:
        loaded.update(sys.modules)
    if step == "fail":
        raise ValueError("café"[9] + step)
    while step == "poll" and not job.cancelled:
        time.sleep(0.01)
    return sorted(sys.modules.keys() - loaded)

handle.run()
"""


def test_the_worker_imports_nothing_while_a_handler_could_fork(port):
    with (
        started(IMPORTS, port),
        intake(*[(200, {}, '{"cancelled": true}')] * 9) as sidecar,
        httpx.Client(transport=httpx.HTTPTransport(retries=8), timeout=30) as http,
    ):
        job = {"ce-workpullingmessageid": "a", "workpulling-job-url": sidecar.url}
        for step, headers in (("fail", job), ("poll", job), ("resume", job | {"workpulling-checkpoint-bytes": "1"})):
            answer = http.post(f"http://127.0.0.1:{port}", headers=headers, content=step)
    assert answer.json() == []


def test_the_server_keeps_an_idle_connection_for_longer_than_a_handler_can_block():
    assert server_config(print, 0, log_config=None).timeout_keep_alive > 86400

"""A worker as a process of its own."""

import contextlib
import os
import socket
import subprocess
import sys

import httpx
import pytest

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


@contextlib.contextmanager
def started(program, port):
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, env=os.environ | {"PORT": str(port)}, stdout=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("kind", ["def", "async def"])
def test_a_handler_has_the_thread_of_startup_and_can_end_its_children(kind):
    with socket.create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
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
        ("def startup(): print(flush=True); time.sleep(99)", True),
        ("async def startup(): print(flush=True); await asyncio.sleep(99)", True),
        ("async def startup(): print(flush=True); time.sleep(99)", True),
    ],
)
def test_the_process_ends_during_startup(kind, startup, signalled):
    program = f"import asyncio, threading, time, workpulling\n{startup}\n{kind} f(_): pass\n"
    with started(program + "workpulling.worker(f, startup=startup).run()", 1) as process:
        if signalled:
            process.stdout.readline()
            process.terminate()
        assert process.wait(timeout=30) == (0 if signalled else 1)

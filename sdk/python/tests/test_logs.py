"""What jobs print and log, in a process with real standard streams and a scripted sidecar."""

import asyncio
import base64
import contextlib
import io
import json
import logging
import logging.handlers
import os
import queue
import subprocess
import sys

import pytest

from workpulling import Job, _job_log, _worker, batched_worker, worker
from workpulling._http import Response

LIMIT = 100


async def kept(app, id="a", limit=LIMIT):
    """Returns the offset and the text of the answer's log."""
    headers = {"ce-workpullingmessageid": id, "workpulling-job-url": "", "workpulling-max-log-bytes": str(limit)}
    answer = await asyncio.create_task(app._serve_job(b"", Job(headers)))
    assert answer.error is None
    if header := dict(answer.headers).get(b"workpulling-log"):
        offset, text = header.split()
        return int(offset), base64.b64decode(text).decode()
    return None


async def each_line_once():
    logging.basicConfig(format="%(levelname)s %(message)s")
    for name in ("both", "unprinted"):
        logging.getLogger(name).handlers = [
            logging.FileHandler(os.devnull),
            logging.handlers.QueueHandler(queue.SimpleQueue()),
        ]
    logging.getLogger("unprinted").propagate = False

    def handler(_):
        print("a", 1)
        logging.getLogger("both").warning("b")
        logging.getLogger("unprinted").warning("c")
        print(json.dumps({"n": 1}))
        sys.stderr.writelines(["\r1%", "\r2%"])

    assert await kept(worker(handler)) == (0, 'a 1\nWARNING b\nc\n{"n": 1}\n\r1%\r2%\n')
    assert await kept(worker(handler), limit=0) is None


async def streams_keep_working():
    def handler(_):
        assert (type(sys.stdout), sys.stdout.fileno(), sys.stdout.isatty()) == (io.TextIOWrapper, 1, False)
        sys.stdout.reconfigure(errors="replace")
        with contextlib.redirect_stdout(io.StringIO()) as text:
            print("redirected")
        assert text.getvalue() == "redirected\n"
        sys.stdout.buffer.write(b"bytes\n")
        sys.stdout.flush()
        subprocess.run(["echo", "child"], stdout=sys.stdout, check=True)
        with pytest.raises(TypeError):
            sys.stdout.write(b"")

    assert await kept(worker(handler)) is None


async def jobs_stay_apart():
    ended = {"a": asyncio.Event(), "b": asyncio.Event()}
    started = asyncio.Event()
    leftovers = []

    async def outlive():
        await ended["b"].wait()
        print("late")

    @worker
    async def app(_, job):
        print(job.id, end="", flush=True)
        if job.id == "a":
            leftovers.append(asyncio.create_task(outlive()))
            await started.wait()
        else:
            started.set()
            await ended["a"].wait()
        print(job.id)
        ended["a"].set()

    assert await asyncio.gather(kept(app, "a"), kept(app, "b")) == [(0, "aa\n"), (0, "bb\n")]
    ended["b"].set()
    await leftovers[0]
    batched = batched_worker(max_size=2, max_wait=60)(lambda _: [print("shared"), None])
    assert await asyncio.gather(kept(batched, "a"), kept(batched, "b")) == [None, None]


async def only_the_end_is_sent():
    requests = queue.SimpleQueue()
    statuses = [500, 204]

    def ask_sidecar(method, url, body, timeout):
        requests.put((url, body))
        return Response(statuses.pop(0) if statuses else 500)

    def handler(_):
        sys.stdout.write("x\n" * LIMIT)
        assert requests.get() == requests.get() == (f"/log?offset={LIMIT}", b"x\n" * (LIMIT // 2))
        sys.stdout.write("end\n")
        assert requests.get() == (f"/log?offset={2 * LIMIT}", b"end\n")

    _job_log.ask_sidecar = ask_sidecar
    _job_log._SEND_INTERVAL = 0.01
    assert await kept(worker(handler)) == (2 * LIMIT, "end\n")
    assert not _job_log._sender.logs


PRINTED = {
    each_line_once: 2 * '[job a] a 1\nWARNING [job a] b\n{"n": 1,"workpulling":"[job a] "}\n[job a] 1%\n[job a] 2%\n',
    streams_keep_working: "bytes\nchild\n",
    jobs_stay_apart: "[job a] aa\n[job b] bb\nlate\nshared\n",
    only_the_end_is_sent: "[job a] x\n" * LIMIT + "[job a] end\n",
}


def test_output():
    command = [sys.executable, __file__]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60, check=False)
    assert done.stdout.decode() == "".join(PRINTED.values())


if __name__ == "__main__":
    _worker._WATCH_AFTER = 3600
    _job_log.ask_sidecar = lambda *_: Response(500)
    for case in PRINTED:
        asyncio.run(case())

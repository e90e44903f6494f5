"""run(processes=True) under `workpulling run`. Faults of one kind run at once, because each takes seconds."""

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import httpx
import process_shop
import pytest
from test_run import BINARY, TIMEOUT

from workpulling import Client, JobCancelled, JobFailed, NotFinished

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="processes need Linux")


def eventually(check):
    deadline = time.monotonic() + TIMEOUT
    while not (value := check()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    return value


def runs(pid):
    """A zombie does not count, because not every machine's process 1 reaps orphans."""
    try:
        return bool(Path(f"/proc/{pid}/cmdline").read_bytes())
    except OSError:
        return False


def await_end(pids):
    eventually(lambda: not any(Path(f"/proc/{pid}").exists() for pid in pids))


def kept_log(job):
    (attempt,) = job.wait(TIMEOUT).details["history"]
    return attempt.get("log", {}).get("text", "")


class Bed(contextlib.ExitStack):
    """A directory with the tasks' notes, and the programs that run in it."""

    def __init__(self):
        super().__init__()
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.callback(lambda: print(self.log()))
        self.callback(eventually, lambda: not any(map(runs, self.notes("workers") + self.notes("startups"))))

    def start(self, *command, **variables):
        variables["PYTHONPATH"] = os.pathsep.join(sys.path)
        with open(self.dir / "log", "a") as log:
            process = subprocess.Popen(command, cwd=self.dir, env=os.environ | variables, stdout=log, stderr=log)
        self.enter_context(process)
        self.callback(process.kill)
        return process

    def log(self):
        return (self.dir / "log").read_text()

    def notes(self, name):
        path = self.dir / name
        return list(map(int, path.read_text().split())) if path.exists() else []

    def noted(self, name):
        return eventually(lambda: self.notes(name))


class Shop(Bed):
    def __init__(self, concurrency=8):
        super().__init__()
        container = {"name": "app", "image": "app.invalid/none", "command": [sys.executable, process_shop.__file__]}
        template = {"spec": {"containers": [container]}}
        specs = {
            "WorkPullingFlow": {"results": {}, "history": {"logs": "Enabled"}},
            "WorkerPool": {"flows": ["shop"], "replicas": 1, "concurrency": concurrency, "template": template},
        }
        common = {"apiVersion": "workpulling.dev/v1alpha1", "metadata": {"name": "shop"}}
        manifests = (json.dumps(common | {"kind": kind, "spec": spec}) for kind, spec in specs.items())
        (self.dir / "flow.yaml").write_text("\n---\n".join(manifests))
        self.run = self.start(BINARY, "run", "-f", "flow.yaml", "--listen=none", "--data=data")
        intake = self.dir / "data/run/intake.sock"
        eventually(intake.exists)  # sooner than the client would retry
        self.client = Client("shop", socket=str(intake))

    def submit(self, task, **arguments):
        return self.client.submit(arguments, type=task)


@pytest.fixture
def shop():
    """Has a healthy job that runs throughout the test, and must not notice it."""
    with Shop() as shop:
        neighbour = shop.submit("hold", name="neighbour")
        shop.noted("neighbour")
        yield shop
        assert shop.submit("echo", value="next").result(TIMEOUT) == "next"
        (shop.dir / "neighbour.end").touch()
        assert neighbour.result(TIMEOUT) == 1
        assert len(shop.notes("neighbour")) == len(shop.notes("workers")) == 1


def test_a_hang_or_a_crash_fails_only_its_job_and_leaves_no_process(shop):
    hangs = dict.fromkeys(("sleep", "deaf", "gil", "stopped"), "timeout")
    crashes = {"segfault": "SIGSEGV", "exit": "exited with code 0", "killed": "may have done its work.*SIGKILL"}
    with pytest.raises(JobFailed, match="MemoryError"):
        shop.submit("misbehave", name="memory", fault="memory").result(TIMEOUT)
    jobs = {f: shop.submit("time_out" if f in hangs else "misbehave", name=f, fault=f) for f in hangs | crashes}
    for fault, reason in (hangs | crashes).items():
        with pytest.raises(JobFailed, match=reason):
            jobs[fault].result(TIMEOUT)
        child, guard, daemon = shop.noted(fault)  # of the only attempt
        await_end([child, guard, daemon])
        if fault != "segfault":
            assert kept_log(jobs[fault]) == f"before {fault}\n"
    assert shop.notes("sleep.cleaned")
    eventually(lambda: '"sleep": lambda: time.sleep(600)' in shop.log())
    eventually(lambda: "in string_at" in shop.log() and f"[job {jobs['segfault'].id}] " in shop.log())


def test_a_crash_keeps_the_end_of_its_own_log_and_the_traceback_of_its_own_fault(shop):
    assert kept_log(shop.submit("say", text="of the previous job\n")) == "of the previous job\n"
    assert kept_log(shop.submit("say", text="", fault="killed")) == ""
    assert len(shop.notes("startups")) <= 3  # both ran in one process, which is being replaced

    crowded = shop.submit("say", text="no newline", fault="segfault", threads=50)
    flood = shop.submit("say", text="flood\n", fault="segfault", times=2000)
    in_loop = shop.submit("say_async", text="async", fault="segfault")
    forked = shop.submit("say", text="forked\n", fault="fork")
    fault = "Fatal Python error: Segmentation fault\nCurrent thread"
    for job, printed in ((crowded, "no newline\n"), (flood, 500 * "flood\n"), (in_loop, "async\n")):
        before, _, traceback = kept_log(job).partition(fault)
        assert before == printed or (job is flood and before.endswith(printed))
        eventually(lambda job=job: f"[job {job.id}] Current thread" in shop.log())
        # Python 3.14 ends its list of threads at one that looks freed. Only the C stack is then left to keep.
        is_cut_short = f"[job {job.id}] <freed thread state>" in shop.log()
        assert ("Binary file" if is_cut_short else "in string_at") in traceback.splitlines()[1]
    assert kept_log(forked).startswith("forked\n") and fault not in kept_log(forked)  # Python may warn of the fork
    eventually(lambda: "in crash_a_fork" in shop.log())


def test_an_app_that_enables_faulthandler_keeps_its_output(shop):
    (shop.dir / "startup.stderr").touch()
    kept = kept_log(shop.submit("say", text="last\n", fault="segfault"))
    assert ("in string_at" in kept) == (sys.version_info < (3, 14))
    eventually(lambda: "in string_at" in shop.log())

    (shop.dir / "startup.faults").touch()
    assert kept_log(shop.submit("say", text="last\n", fault="segfault")) == "last\n"
    assert "in string_at" in (shop.dir / "faults").read_text()


def test_a_cancelled_task_stops_and_has_longer_for_its_cleanup_than_after_a_timeout(shop):
    jobs = {f: shop.submit("misbehave", name=f, fault=f, cleanup=3) for f in ("sleep", "subprocess", "report")}
    jobs["async"] = shop.submit("wait", name="async", cleanup=3)
    for name, job in jobs.items():
        shop.noted(name)
        assert job.cancel()
    for name, job in jobs.items():
        with pytest.raises(JobCancelled):
            job.result(TIMEOUT)
        await_end(shop.notes(name))
        assert shop.notes(f"{name}.cleaned")[0] in shop.notes("exits")


def test_a_process_is_reused_until_it_asks_for_a_replacement_or_dies(shop):
    await_end([shop.submit("orphan").result(TIMEOUT)])  # a zombie would remain in /proc
    shop.submit("misbehave", name="leak", fault="replace").result(TIMEOUT)
    await_end(shop.notes("leak"))
    assert shop.notes("startups")[1:2] == shop.notes("exits") == shop.notes("leak")[:1]

    shop.submit("echo", value=1).result(TIMEOUT)
    os.kill(shop.notes("startups")[-1], signal.SIGKILL)
    eventually(lambda: "an idle process was ended by SIGKILL" in shop.log())


def test_a_slow_or_failing_startup_costs_no_attempt(shop):
    for name in ("startup.slow", "startup.fails", "late.end"):
        (shop.dir / name).touch()
    job = shop.submit("hold", name="late")
    eventually(lambda: job.status().phase == "running" and len(shop.notes("startups")) == 2)
    (shop.dir / "startup.slow").unlink()
    eventually(lambda: "the next process starts in 1 s" in shop.log())
    (shop.dir / "startup.fails").unlink()
    assert job.result(TIMEOUT) == 1
    assert "OSError: no database" in shop.log()


def test_the_start_of_a_process_does_not_count_toward_a_timeout(shop):
    """The first job needs a further process, and the second a replacement."""
    for started in (1, 2):
        (shop.dir / "import.slow").touch()
        if started == 2:
            os.kill(shop.notes("startups")[-1], signal.SIGKILL)
            eventually(lambda: "an idle process" in shop.log())
        job = shop.submit("nap", seconds=0.7)
        eventually(lambda job=job: job.status().phase == "running")
        with pytest.raises(NotFinished):
            job.wait(1)
        assert len(shop.notes("startups")) == started
        (shop.dir / "import.slow").unlink()
        assert [attempt["outcome"] for attempt in job.wait(TIMEOUT).details["history"]] == ["confirmed"]


def test_jobs_under_a_rate_that_wait_for_processes_do_not_start_together(shop):
    (shop.dir / "import.slow").touch()
    jobs = [shop.submit("paced") for _ in range(4)]
    eventually(lambda: all(job.status().phase == "running" for job in jobs))
    (shop.dir / "import.slow").unlink()
    starts = sorted(job.result(TIMEOUT) for job in jobs)
    assert starts[-1] - starts[0] > 1  # three pauses of half a second, less the delays of a busy machine


def test_a_program_that_no_longer_starts_is_reported_once_and_costs_no_attempt(shop):
    for name in ("import.fails", "late.end"):
        (shop.dir / name).touch()
    jobs = [shop.submit("hold", name="late") for _ in range(3)]
    eventually(lambda: "before it had loaded the program" in shop.log())
    (shop.dir / "import.fails").unlink()
    assert [job.result(TIMEOUT) for job in jobs] == [1, 1, 1]
    assert shop.log().count("Traceback") == shop.log().count("ImportError: no such module") == 1


def test_a_thread_of_a_job_cannot_wait_for_its_own_flow(shop):
    with pytest.raises(JobFailed, match="must not wait for jobs of its own flow"):
        shop.submit("wait_in_a_thread").result(TIMEOUT)


def test_probes_and_stray_requests_need_no_process(shop):
    address = ("127.0.0.1", shop.notes("ports")[0])
    with socket.create_connection(address) as stalled, httpx.Client(trust_env=False, timeout=TIMEOUT) as http:
        stalled.sendall(b"POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\npart")
        for header in (b"no colon", b"Content-Length: -1", b"Content-Length: x", b"Transfer-Encoding: gzip"):
            with socket.create_connection(address, TIMEOUT) as peer:
                peer.sendall(b"POST / HTTP/1.1\r\nHost: a\r\n%s\r\n\r\n" % header)
                assert peer.recv(1) == b""
        url = "http://{}:{}/healthz".format(*address)
        answers = [http.get(url), http.post(url), http.post(url, headers={"forwarded": "for=proxy"})]
    assert [answer.status_code for answer in answers] == [200, 400, 403]
    assert len(shop.notes("startups")) == 1


def test_a_drain_reaches_the_task_and_run_returns():
    with Shop() as shop:
        shop.submit("until_drain", name="long")
        child = shop.noted("long")
        shop.run.terminate()
        assert shop.run.wait(TIMEOUT) == 0
        assert shop.notes("long.drained") == shop.notes("exits") == child
        assert shop.notes("returned") == shop.notes("workers")

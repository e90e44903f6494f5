"""The start and the end of run(processes=True). `workpulling run` would hide a leaked process by killing it."""

import base64
import http.client
import json
import signal
import socket
import sys
import uuid

import httpx
import pytest
from ports import reserved_port
from test_supervisor import TIMEOUT, Bed, eventually, runs

from workpulling import _server, batched_worker, worker

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="processes need Linux")

HEAD = """
from process_shop import *
import workpulling._supervisor
workpulling._worker._WATCH_AFTER = 600  # there is no sidecar
workpulling._limits.LimitSender.declare = lambda *_: asyncio.sleep(0)
"""
SHOP = "app.run(processes=True)"
NO_WAIT_REPORTS = "workpulling._supervisor._Delivery.restart_timeout = lambda _: True\n"


class Program(Bed):
    def __init__(self, code="", command=(), files=None, **variables):
        super().__init__()
        self.headers = {}
        self.port = self.enter_context(reserved_port())
        self.no_sidecar = self.enter_context(socket.socket())
        self.no_sidecar.bind(("127.0.0.1", 0))
        for name, text in (files or {}).items():
            (self.dir / name).parent.mkdir(parents=True, exist_ok=True)
            (self.dir / name).write_text(text)
        command = command or (sys.executable, "-c", HEAD + code)
        self.process = self.start(*command, PORT=str(self.port), **variables)

    def listens(self):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def send(self, task="", **arguments):
        eventually(self.listens)
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT)
        self.callback(connection.close)
        self.request(connection, task, **arguments)
        return connection

    def request(self, connection, task, **arguments):
        url = "http://{}:{}".format(*self.no_sidecar.getsockname())
        headers = {"ce-workpullingmessageid": "a", "ce-type": task, "workpulling-job-url": url}
        headers |= {"workpulling-max-log-bytes": "4096", **self.headers}
        connection.request("POST", "/", json.dumps(arguments), headers)

    def result(self):
        return json.load(self.send().getresponse())

    def stop(self):
        self.process.terminate()
        assert self.process.wait(TIMEOUT) == 0


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_no_process_outlives_the_worker(number):
    hurry = "workpulling._supervisor.JOB_SECONDS = workpulling._supervisor._TIMEOUT_GRACE = 0\n"
    with Program(hurry + SHOP) as program:
        program.send("misbehave", name="pids", fault="gil")
        pids = program.noted("pids")
        program.process.send_signal(number)
        assert program.process.wait(TIMEOUT) == (0 if number == signal.SIGTERM else -number)
        eventually(lambda: not any(map(runs, pids)))


def test_a_preloaded_child_keeps_the_log_of_its_crash():
    with Program("app.run(processes=True, preload=True)") as program:
        answer = program.send("say", text="last words\n", fault="segfault").getresponse()
        log = base64.b64decode(answer.getheader("workpulling-log").split()[1]).decode()
        assert "last words\nFatal Python error" in log


def test_a_process_in_which_jobs_keep_raising_is_replaced_and_its_successor_only_after_a_pause():
    with Program(NO_WAIT_REPORTS + "workpulling._replacement._FIRST_PAUSE_SECONDS = 300\n" + SHOP) as program:

        def statuses(*outcomes):
            for outcome in outcomes:
                program.headers["ce-workpullingmessageid"] = str(uuid.uuid4())
                yield program.send("embed", outcome=outcome).getresponse().status

        outcomes = ("break", "result", "reject", "result", "delay", "result", "result", "result")
        assert list(statuses(*outcomes)) == [500, 500, 422, 500, 503, 500, 500, 200]
        first, _ = program.notes("startups")
        assert program.notes("exits") == [first]
        assert list(statuses("break", *7 * ["result"])) == 8 * [500]
        assert program.log().count("a process is replaced, because its last 5 jobs raised an exception") == 1


def test_a_job_needs_the_workers_token():
    code = "workpulling.worker(lambda _, job: dict(job.headers)).run(processes=True)"
    with Program(code, WORKPULLING_WORKER_TOKEN="secret") as program:
        assert program.send().getresponse().status == 403
        assert httpx.get(f"http://127.0.0.1:{program.port}", trust_env=False).status_code == 200
        program.headers["Workpulling-Worker-Token"] = "secret"
        assert "secret" not in program.result().values()


def test_a_task_that_swallows_its_stop_does_not_claim_to_be_uninterrupted():
    code = """
def handle(payload: dict):
    with contextlib.suppress(workpulling.Cancelled):
        if payload:
            os.kill(os.getpid(), signal.SIGTERM)
            time.sleep(600)
workpulling.worker(handle).run(processes=True)
"""
    with Program(code) as program:
        for arguments, header in (({}, "true"), ({"stop": True}, None)):
            answer = program.send(**arguments).getresponse()
            assert (answer.status, answer.getheader("workpulling-uninterrupted")) == (204, header)


def test_a_task_stops_when_its_sidecar_disconnects():
    with Program(SHOP) as program:
        connection = program.send("misbehave", name="task", fault="sleep")
        program.noted("task")
        connection.close()
        program.noted("task.cleaned")


def test_the_port_stays_closed_during_startup_and_sigterm_ends_it():
    with Program("note('startup.slow')\n" + SHOP) as program:
        program.noted("startups")
        assert not program.listens()
        program.stop()


def test_a_failing_first_startup_ends_the_worker():
    with Program("note('startup.fails')\n" + SHOP) as program:
        assert program.process.wait(TIMEOUT) == 1
        assert "OSError: no database" in program.log()


def test_a_worker_that_cannot_start_further_processes_closes_its_port_finishes_its_job_and_exits():
    with Program(NO_WAIT_REPORTS + "workpulling._start_backoff._MAX_TRIES = 2\n" + SHOP) as program:
        running = program.send("hold", name="long")
        program.noted("long")
        (program.dir / "startup.fails").touch()

        waiting = program.send("echo", value=1)
        while "the worker gives up" not in program.log():
            answer = waiting.getresponse()
            assert (answer.status, answer.read()) == (503, b"")
            program.request(waiting, "echo", value=1)
        eventually(lambda: not program.listens())
        assert len(program.notes("startups")) == 3

        (program.dir / "long.end").touch()
        assert json.load(running.getresponse()) == 1
        assert program.process.wait(TIMEOUT) == 1
        assert program.log().endswith("check the startup hook, which runs in every process\n")


def test_an_async_worker_sends_all_of_a_large_last_answer():
    code = """
async def handle(payload: dict, job):
    job.replace_worker()
    return payload["text"]
workpulling.worker(handle).run(processes=True)
"""
    with Program(code) as program:
        answer = program.send(text="a" * 8_000_000).getresponse()
        assert (len(answer.read()), answer.getheader("workpulling-replace-worker")) == (8_000_000, None)
        program.stop()
        assert program.log() == ""


def test_preload_reports_hazards_and_exits_cleanly():
    code = """
import logging.handlers, socket, sys, types
threading.Thread(target=time.sleep, args=[600], name="mailer", daemon=True).start()
metrics = socket.create_server(("127.0.0.1", 0))
pair = socket.socketpair()
statsd = socket.socket(type=socket.SOCK_DGRAM)
statsd.connect(metrics.getsockname())
with socket.create_connection(metrics.getsockname()):
    scrape = metrics.accept()
sys.modules["torch.cuda"] = types.SimpleNamespace(is_initialized=lambda: True)
log = logging.getLogger("shop")
log.addHandler(logging.handlers.MemoryHandler(100, target=logging.StreamHandler()))
atexit.register(print, "parent's atexit")
print("at import", end="")
worker = workpulling.worker(lambda _: log.warning("buffered") or print("unfinished line", end=""))
worker.run(processes=True, preload=True)
"""
    with Program(code) as program:
        assert program.send().getresponse().status == 204
        program.stop()
        for text in ("thread 'mailer'", "CUDA", "parent's atexit", "at import", "buffered", "unfinished line"):
            assert program.log().count(text) == 1, text


@pytest.mark.parametrize(
    ("code", "named"),
    [
        (
            "server = socket.create_server(('127.0.0.1', 0)); held = socket.create_connection(server.getsockname())",
            "connection to 127.0.0.1 port ",
        ),
        (
            "server = socket.create_server('db.sock', family=socket.AF_UNIX)\n"
            "held = socket.socket(socket.AF_UNIX); held.connect('db.sock')",
            "connection to 'db.sock'",
        ),
        ("held = sqlite3.connect('shop.db'); held.execute('CREATE TABLE t (n)')", "/shop.db'"),
    ],
    ids=["tcp", "unix", "sqlite"],
)
def test_preload_refuses_an_open_connection(code, named):
    with Program(f"import socket, sqlite3\n{code}\napp.run(processes=True, preload=True)") as program:
        assert program.process.wait(TIMEOUT) == 1
        assert named in program.log()
        assert not program.notes("startups")


def test_a_preloaded_child_has_no_connection_of_django_and_flushes_sentry_and_opentelemetry():
    for name in ("django", "sentry_sdk", "opentelemetry.sdk"):
        pytest.importorskip(name)
    code = """
import django.conf, django.db, sentry_sdk
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider, export
django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db"}})
django.db.connection.ensure_connection()
class Buffer(sentry_sdk.Transport):
    events = []
    def capture_envelope(self, envelope): self.events.append(envelope.get_event())
    def flush(self, *_, **__): print(self.events)
sentry_sdk.init("http://key@sentry.invalid/1", transport=Buffer, default_integrations=False)
trace.set_tracer_provider(provider := TracerProvider())
provider.add_span_processor(export.BatchSpanProcessor(export.ConsoleSpanExporter(), schedule_delay_millis=600_000))
def handle(_):
    sentry_sdk.capture_message("an event")
    trace.get_tracer("shop").start_span("a span").end()
worker = workpulling.worker(handle, startup=lambda: print("inherited", django.db.connection.connection))
worker.run(processes=True, preload=True)
"""
    with Program(code) as program:
        assert program.send().getresponse().status == 204
        program.stop()
        for text in ("inherited None", "an event", "a span"):
            assert text in program.log()
        assert "will be missing" not in program.log()


def test_batched_workers_are_refused():
    with pytest.raises(ValueError, match="without processes=True"):
        batched_worker(max_size=2)(lambda payloads: payloads).run(processes=True)


def test_preload_needs_processes():
    with pytest.raises(ValueError, match="add processes=True"):
        worker(lambda _: None).run(preload=True)


def test_other_systems_use_threads(monkeypatch, caplog):
    served = []
    monkeypatch.setattr(_server, "serve", lambda *arguments: served.append(arguments))
    monkeypatch.setattr(sys, "platform", "darwin")
    worker(lambda _: None).run(processes=True)
    assert served and "needs Linux" in caplog.text

"""The real `celery worker` under `workpulling run`, with Redis. `make test-celery` also runs the long tests."""

import contextlib
import datetime
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
from ports import reserved_port

celery = pytest.importorskip("celery")

import kombu  # noqa: E402
from celery.exceptions import ImproperlyConfigured  # noqa: E402
from celery.result import AsyncResult  # noqa: E402
from celery.worker.request import Request  # noqa: E402
from celery_shop import make_app  # noqa: E402
from kombu.exceptions import OperationalError  # noqa: E402

from workpulling import Client, Reject  # noqa: E402
from workpulling.celery import _consumer, _flows, _internals, _transport, _versions  # noqa: E402
from workpulling.testing import capture  # noqa: E402

BINARY = os.environ.get("WP") or Path(__file__).parents[4] / "bin/workpulling"
TIMEOUT = 60
long = pytest.mark.skipif("WORKPULLING_LONG_CELERY" not in os.environ, reason="make test-celery runs it")


def eventually(check):
    deadline = time.monotonic() + TIMEOUT
    while not (value := check()):
        assert time.monotonic() < deadline
        time.sleep(0.05)
    return value


class Shop:
    def __init__(self, stack, pool="prefork", control=False, attempts=20, slots=2, timeout=3):
        self.stack = stack
        self.dir = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        options = {"socket": str(self.dir / "data/run/intake.sock"), "publish_timeout": TIMEOUT}
        self.results = self.start_redis("results", 0)
        if control:
            self.port = stack.enter_context(reserved_port())
            self.control = self.start_redis("control", self.port)
            options["control_url"] = f"redis://127.0.0.1:{self.port}"
        command = [sys.executable, "-m", "celery", "-A", "celery_shop", "worker", f"-c{slots}", "-P", pool]
        command.append("--pidfile=pid")
        template = {"spec": {"containers": [{"name": "app", "image": "app.invalid/none", "command": command}]}}
        handler = {"http": {"timeoutSeconds": timeout}}
        specs = {
            "WorkPullingFlow": {
                "redelivery": {"maxAttempts": attempts, "backoff": {"initialMilliseconds": 10}},
                "history": {"logs": "Enabled"},
            },
            "WorkerPool": {
                "flows": ["shop"],
                "replicas": 1,
                "concurrency": slots + 1,
                "handler": handler,
                "template": template,
            },
        }
        common = {"apiVersion": "workpulling.dev/v1alpha1", "metadata": {"name": "shop"}}
        manifests = (json.dumps(common | {"kind": kind, "spec": spec}) for kind, spec in specs.items())
        (self.dir / "flow.yaml").write_text("\n---\n".join(manifests))
        stack.callback(lambda: print(self.log()))
        run = [BINARY, "run", "-f", "flow.yaml", "--listen=none", "--data=data"]
        # The worker publishes through a link, which a test can remove.
        (self.dir / "intake").symlink_to(options["socket"])
        in_worker = options | {"socket": str(self.dir / "intake"), "publish_timeout": 1}
        self.start(run, SHOP_OPTIONS=json.dumps(in_worker), PYTHONPATH=os.pathsep.join(sys.path))
        self.app = make_app(self.dir, options)
        self.tasks = self.app.tasks
        self.client = Client("shop", socket=options["socket"])

    def start(self, command, **variables):
        with open(self.dir / "log", "a") as log:
            process = subprocess.Popen(command, cwd=self.dir, env=os.environ | variables, stdout=log, stderr=log)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)  # a run's guard ends its worker
        return process

    def start_redis(self, name, port):
        options = ["--bind", "127.0.0.1", "--port", str(port), "--unixsocket", name, "--save", ""]
        process = self.start(["redis-server", *options, "--loglevel", "nothing"])
        eventually((self.dir / name).exists)
        return process

    def log(self):
        return (self.dir / "log").read_text()

    def job(self, result):
        return self.client.job(f"celery|{result.id}")

    def starts(self, name):
        path = self.dir / f"{name}.starts"
        return list(map(int, path.read_text().split())) if path.exists() else []

    def hold(self, name, task="held", **arguments):
        result = self.tasks[task].delay(name, **arguments)
        eventually(lambda: self.starts(name))
        return result

    def release(self, name):
        (self.dir / name).touch()

    def signal_worker(self, number):
        pid = int((self.dir / "pid").read_text())
        os.kill(pid, number)

    def status(self):
        command = [BINARY, "status", "shop", "--data=data"]
        return subprocess.run(command, cwd=self.dir, capture_output=True, text=True, check=False).stdout

    def redrive(self):
        subprocess.run([BINARY, "dead-letters", "redrive", "shop", "--all", "--data=data"], cwd=self.dir, check=True)


@pytest.fixture
def start():
    AsyncResult.__del__ = lambda _: None  # it would wait for a Redis that has stopped
    with contextlib.ExitStack() as stack:
        yield lambda *arguments, **options: Shop(stack, *arguments, **options)


@pytest.mark.parametrize("pool", ["prefork", pytest.param("threads", marks=long), pytest.param("solo", marks=long)])
def test_a_job_ends_as_its_task_does(start, pool):
    shop = start(pool)
    add = shop.tasks["add"]
    later, elsewhere = add.apply_async((1, 1), countdown=86400), add.apply_async((1, 1), queue="mail")
    assert celery.chord([add.s(1, 1) | add.s(1), shop.tasks["flaky"].s()])(add.s([0])).get(TIMEOUT) == [3, 1, 0]
    assert (shop.job(later).status().phase, shop.job(later).status().type) == ("scheduled", "add")
    assert shop.job(add.apply_async((1, 1), expires=-1)).wait(TIMEOUT).state == "succeeded"

    chain = (shop.tasks["bill"].s() | add.s(1))()
    status = shop.job(chain.parent).wait(TIMEOUT)
    assert (status.state, status.attempts, "FileNotFoundError" in status.reason) == ("failed", 1, True)
    assert "in bill" in status.details["history"][0]["output"]["text"]
    kept = status.details["history"][0]["log"]["text"]
    for line in ("reading the price", "still reading"):
        assert kept.count(line) == 1
        eventually(lambda line=line: f"[job {status.id}] {line}" in shop.log())
    (shop.dir / "price").write_text("7")
    shop.redrive()
    eventually(lambda: shop.app.AsyncResult(chain.id).result == 8)

    assert "NotRegistered" in shop.job(shop.app.send_task("unknown")).wait(TIMEOUT).reason
    assert shop.job(add.apply_async((1, 1), serializer="pickle")).wait(TIMEOUT).state == "failed"
    assert (elsewhere.state, shop.job(elsewhere).status().finished) == ("PENDING", False)
    for warning in ("the queue 'mail', so its tasks wait", "and the pool's is 3", "a node drain waits only"):
        assert shop.log().count(warning) == 1


@long
@pytest.mark.parametrize("pool", ["prefork", "threads", "solo"])
def test_a_task_outlasts_the_timeout_and_a_stop_and_runs_again_after_a_kill(start, pool):
    shop = start(pool)
    stopped = shop.hold("stopped")
    shop.signal_worker(signal.SIGTERM)
    with pytest.raises(TimeoutError):
        shop.job(stopped).wait(4)
    shop.release("stopped")
    assert (shop.job(stopped).wait(TIMEOUT).attempts, len(shop.starts("stopped"))) == (0, 1)
    assert shop.job(stopped).status().details["history"][0]["log"]["text"].count("holding stopped") == 1

    killed = shop.hold("killed")
    shop.signal_worker(signal.SIGKILL)
    eventually(lambda: len(shop.starts("killed")) == 2)
    shop.release("killed")
    assert killed.get(TIMEOUT) == "killed"

    once = shop.hold("once", task="once")
    shop.signal_worker(signal.SIGKILL)
    assert "acks_late=False" in shop.job(once).wait(TIMEOUT).reason
    assert (once.state, len(shop.starts("once"))) == ("FAILURE", 1)
    shop.release("once")
    shop.redrive()
    assert (shop.job(once).wait(TIMEOUT).state, len(shop.starts("once"))) == ("succeeded", 2)
    assert shop.job(shop.tasks["leave"].delay()).wait(TIMEOUT).state == "failed"


@long
def test_a_job_ends_with_its_child(start):
    shop = start(timeout=60)  # a job that is cancelled before its first extension keeps the pool's timeout
    for name in ("willing", "stubborn"):
        result = shop.hold(name, stubborn=name == "stubborn")
        shop.job(result).cancel()
        assert (shop.job(result).wait(TIMEOUT).state, result.state) == ("cancelled", "REVOKED")
        with pytest.raises(ProcessLookupError):
            os.kill(shop.starts(name)[0], 0)
    killed = shop.hold("killed")
    os.kill(shop.starts("killed")[0], signal.SIGKILL)
    assert "WorkerLostError" in shop.job(killed).wait(TIMEOUT).reason
    assert "TimeLimitExceeded" in shop.job(shop.tasks["held"].apply_async(["late"], time_limit=1)).wait(TIMEOUT).reason
    assert shop.tasks["flaky"].delay().get(TIMEOUT) == 1  # a replacement child can publish


@long
def test_the_backend_learns_of_a_task_that_keeps_crashing_its_worker(start):
    shop = start("solo", attempts=4)
    result = shop.hold("crash")
    for run in (1, 2, 3):
        eventually(lambda run=run: len(shop.starts("crash")) == run)
        shop.signal_worker(signal.SIGKILL)
    assert (shop.job(result).wait(TIMEOUT).state, result.state) == ("failed", "FAILURE")


@long
def test_remote_control_and_events_use_a_redis_that_tasks_do_not_need(start, caplog):
    shop = start(control=True)
    running = shop.hold("running")
    [active] = eventually(shop.app.control.inspect().active).values()
    assert [task["id"] for task in active] == [running.id]
    events = []
    with shop.app.connection() as connection:
        for _ in shop.app.events.Receiver(connection, {"*": events.append}).itercapture(timeout=TIMEOUT):
            if events:
                break
    assert events[0]["type"] == "worker-heartbeat"

    for retries, suffix in ((0, ""), (2, "/retry-2")):
        waiting = shop.tasks["add"].apply_async((1, 1), countdown=3600, retries=retries)
        waiting.revoke()
        assert (shop.client.job(f"celery|{waiting.id}{suffix}").status().state, waiting.state) == (
            "cancelled",
            "REVOKED",
        )
    shop.app.control.revoke("unknown")
    assert "'unknown' is revoked only in the running workers" in caplog.text

    shop.control.terminate()
    shop.control.wait()
    eventually(lambda: "the Redis of control_url fails" in shop.log())
    assert shop.tasks["flaky"].delay().get(TIMEOUT) == 1
    with pytest.raises(OperationalError, match="control_url"):
        shop.app.control.ping()
    shop.start_redis("control", shop.port)
    eventually(shop.app.control.ping)
    running.revoke(terminate=True)
    assert (shop.job(running).wait(TIMEOUT).state, len(shop.starts("running"))) == ("succeeded", 1)


@pytest.mark.parametrize("broker", ["workpulling://shop", "workpulling.celery:Transport+workpulling://shop"])
def test_messages_reach_the_flow_of_their_queue_under_ids_of_their_own(broker):
    app = celery.Celery(broker=broker, broker_transport_options={"flows": {"gpu": "render"}})
    app.conf.task_queues = [kombu.Queue("celery"), kombu.Queue("gpu", kombu.Exchange("media", "topic"), "video.#")]
    with capture() as jobs:
        for options in ({}, {}, {"queue": "gpu", "retries": 1}, {"exchange": "media", "routing_key": "video.cut"}):
            app.send_task("t", task_id="id", **options)
        with pytest.raises(OperationalError, match="no queue"):
            app.send_task("t", exchange="media", routing_key="audio")
    assert [(job.flow, job.id[:3]) for job in jobs.submitted] == [
        ("shop", "id"),
        ("shop", "id/"),
        ("render", "id/"),
        ("render", "id"),
    ]


def test_errors_name_their_remedy(tmp_path):
    options = {"socket": str(tmp_path / "none"), "publish_timeout": 0.1}
    app = celery.Celery(broker="workpulling://shop", broker_transport_options=options)
    with pytest.raises(OperationalError, match="flow shop: no answer"):
        app.send_task("t")
    for call in (app.control.ping, lambda: app.control.revoke("id"), app.events.Receiver(app.connection()).capture):
        with pytest.raises(ImproperlyConfigured, match="control_url"):
            call()
    with pytest.raises(NotImplementedError, match="jobs cancel shop"):
        app.control.purge()


def test_without_control_a_tasks_revoke_raises_but_a_chords_body_still_fails(monkeypatch):
    monkeypatch.setattr(_transport.Transport, "in_worker", True)
    app = celery.Celery(broker="workpulling://shop", backend="cache+memory://")
    with pytest.raises(ImproperlyConfigured, match="control_url"):
        app.control.revoke("id")
    if hasattr(app.backend, "_handle_group_chord_error"):  # older versions revoke nothing
        body = celery.group([app.signature("t", task_id="member")], app=app)
        try:
            raise ValueError("a member has failed")
        except ValueError as error:
            app.backend.chord_error_from_stack(body, error)
        assert app.AsyncResult("member").state == "FAILURE"


def test_a_newer_celery_is_refused_only_if_it_lacks_an_internal(monkeypatch, caplog):
    monkeypatch.setattr(celery, "VERSION", (6, 0, 0))
    _versions.check_version()
    assert "is not tested with Celery" in caplog.text
    monkeypatch.delattr(Request, "_announce_revoked")
    with pytest.raises(ImportError, match=r"Request\._announce_revoked, which"):
        _versions.check_version()
    monkeypatch.setattr(celery, "VERSION", (5, 3, 6))
    with pytest.raises(ImportError, match="upgrade Celery"):
        _versions.check_version()


@pytest.mark.parametrize("enable_utc", [False, True])
def test_an_eta_without_a_time_zone_is_read_as_celery_does(enable_utc):
    app = celery.Celery(broker="workpulling://shop", timezone="Asia/Tokyo", enable_utc=enable_utc)
    eta = datetime.datetime.now() + datetime.timedelta(days=2)
    with capture() as jobs:
        app.send_task("t", eta=eta)
    headers = {"id": "id", "task": "celery.accumulate", "eta": eta.isoformat()}
    request = Request(kombu.Message(headers=headers), app=app, body=((), {}, {}), decoded=True)
    assert _flows.start_of(jobs.submitted[0].payload["message"]) == request.eta
    assert _flows.start_of({"headers": headers}) is None  # the flow has not waited for an older publisher's message


@long
@pytest.mark.parametrize("by_import", [False, True])
def test_the_refusal_of_gevent_names_it(by_import, tmp_path):
    pytest.importorskip("gevent")
    (tmp_path / "green.py").write_text(
        "import workpulling.celery\n" * by_import + "import celery\napp = celery.Celery()"
    )
    variables = os.environ | {
        "CELERY_BROKER_URL": "workpulling://shop" if by_import else "workpulling.celery:Transport+workpulling://shop",
        "WORKPULLING_INTAKE_SOCKET": str(tmp_path / "none"),
        "PYTHONPATH": os.pathsep.join(sys.path),
    }
    command = [sys.executable, "-m", "celery", "-A", "green", "worker", "-P", "gevent"]
    worker = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=TIMEOUT)
    assert worker.returncode != 0
    assert "cannot run under gevent" in worker.stderr


@pytest.mark.parametrize("setting", [False, True])
def test_only_the_own_acks_late_of_a_task_means_at_most_once(setting):
    app = celery.Celery(task_acks_late=setting)

    def function():
        pass

    class Early(app.Task):
        acks_late = False

    plain = app.task(function, name="plain", shared=False, lazy=False)
    options = [{}, {"acks_late": True}, {"base": type(plain)}, {"acks_late": False}, {"base": Early}]
    tasks = [app.task(function, name=str(o), shared=False, lazy=False, **o) for o in options]
    assert list(map(_internals.starts_at_most_once, tasks)) == [False, False, False, True, True]


def test_a_damaged_message_is_read_or_rejected():
    valid = b'{"queue":"q","message":{"headers":{"task":"t","id":"i"},"properties":{"delivery_info":{}}}}'
    assert _consumer._decode(valid, "")[0] == "q"
    choose = random.Random(1)
    for _ in range(2000):
        body = bytearray(valid)
        body[choose.randrange(len(body))] = choose.choice(b'{}[]":,1a\xff')
        with contextlib.suppress(Reject):
            assert isinstance(_consumer._decode(bytes(body), "")[1]["headers"]["task"], str)

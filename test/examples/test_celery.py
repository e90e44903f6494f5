import ast
import getpass
import json
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from conftest import free_port, until

# What the manifest is to the port: a broker and a result backend, here in directories.
CELERY_SETTINGS = """
CELERY_BROKER_URL = "filesystem://"
CELERY_BROKER_TRANSPORT_OPTIONS = {"data_folder_in": "broker", "data_folder_out": "broker"}
CELERY_RESULT_BACKEND = "file://results"

# This broker can read a message's file before it is written, and Celery's worker then exits.
import fcntl
from kombu.transport.filesystem import Channel

def exclusive(method):
    def call(*args, **options):
        with open("broker.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            return method(*args, **options)
    return call

Channel._put, Channel._get = exclusive(Channel._put), exclusive(Channel._get)
"""


class Postgres:
    """A server on loopback. It refuses to run as root."""

    def __init__(self, directory):
        self.programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
        self.port = free_port()
        self._directory = directory
        self._user = "postgres" if getpass.getuser() == "root" else None
        if self._user:
            shutil.chown(directory, self._user)
        self._run("initdb", "--auth=trust", "--username=shop", "--no-sync")

    def control(self, verb):
        options = f"-h 127.0.0.1 -p {self.port} -k '' -c fsync=off"
        self._run("pg_ctl", "--wait", "--mode=fast", "--log=log", "-o", options, verb)

    def _run(self, program, *args):
        command = [self.programs / program, "-D", "data", *args]
        subprocess.run(command, cwd=self._directory, user=self._user, stdout=subprocess.DEVNULL, check=True)


@pytest.fixture
def postgres():
    with tempfile.TemporaryDirectory() as directory:  # only its owner can enter pytest's
        server = Postgres(directory)
        server.control("start")
        try:
            yield server
        finally:
            server.control("restart")  # a failed test may have left it stopped
            server.control("stop")


class Shop:
    """The site and its worker, started as the guide says, or with the original's files under Celery."""

    def __init__(self, example, postgres, system):
        self.example, self.celery, self._port = example, system == "celery", free_port()
        example.env |= {"PGHOST": "127.0.0.1", "PGPORT": str(postgres.port), "PGUSER": "shop"}
        example.env["PATH"] += f":{postgres.programs}"
        *setup, self._run = example.block("createdb").splitlines()
        if self.celery:
            example.sh("cp original/*.py shop/; rm worker.py; mkdir broker results")
            with (example.dir / "shop/settings.py").open("a") as settings:
                settings.write(CELERY_SETTINGS)
        example.sh("\n".join(setup))
        self.start_worker()
        example.start(self._block("runserver"), self._port)

    def _block(self, text):
        return self.example.block(text).replace(":8000", f":{self._port}")

    def start_worker(self):
        if self.celery:
            command = "celery -A shop worker --concurrency 1 --loglevel info --without-mingle --without-gossip"
            port = int(self.example.env["PGPORT"])  # it has no port of its own
            self.worker = self.example.start(command, port, kill=True)  # its warm shutdown can hang during retries
        else:
            self.worker = self.example.run(self._run)

    def follow(self, text):
        """Runs a console block of the guide, and returns what it prints and what the guide shows."""
        lines = self._block(text).splitlines()
        printed = self.example.sh("\n".join(line[2:] for line in lines if line.startswith("$ "))).stdout
        return printed.splitlines(), [line for line in lines if not line.startswith("$ ")]

    def order(self):
        return json.loads(self.follow("curl")[0][0])["order"]

    def call(self, task):
        """Submits a task without arguments, and returns its result as text."""
        submit = "delay().get()" if self.celery else "submit().result()"
        script = f"from shop.tasks import {task}; print({task}.{submit})"
        return self.example.sh(f"python3 manage.py shell -v 0 -c '{script}'").stdout.strip()

    def mails(self, subject):
        files = self.example.dir.glob("mail/*")
        return [file for file in files for _ in range(file.read_text().count(f"Subject: {subject}\n"))]

    def cli(self, command):
        return self.example.sh(f"workpulling {command} --data workpulling-data").stdout


@pytest.fixture
def shop(request, postgres, example):
    return Shop(example, postgres, getattr(request, "param", "workpulling"))


both = pytest.mark.parametrize("shop", ["workpulling", "celery"], indirect=True)


def test_no_more_python_than_the_original(example):
    def count(*patterns):
        """Counts the lines that are not blank, a comment or the module's docstring."""
        texts = [file.read_text() for pattern in patterns for file in example.dir.glob(pattern)]
        lines = [line.strip() for text in texts for line in text.splitlines()]
        docstrings = [ast.get_docstring(ast.parse(text)) or "" for text in texts]
        return sum(line[:1] not in ("", "#") for line in lines) - sum(len(text.splitlines()) for text in docstrings)

    port, original = count("shop/__init__.py", "shop/tasks.py", "shop/views.py", "worker.py"), count("original/*.py")
    assert (port, original) == (35, 39)  # as the guide says


def test_guide(shop):
    printed, shown = shop.follow("curl")
    assert printed == shown
    until(lambda: shop.mails("How was order 1?"))
    printed, shown = shop.follow("grep -h Subject")
    assert sorted(printed) == sorted(shown)


@both
def test_task_submits_others_with_a_countdown(example, shop):
    example.stop(shop.worker)
    example.sh("sed -i -E 's/(delay|countdown)=5/\\1=3600/' shop/tasks.py")
    shop.start_worker()
    shop.order()
    until(lambda: shop.mails("Receipt for order 1"))
    assert shop.call("revenue") == "1250"
    assert not shop.mails("How was order 1?"), "later tasks have overtaken it"


@both
def test_database_restart(example, postgres, shop):
    shop.order()
    until(lambda: shop.mails("How was order 1?"))
    postgres.control("restart")
    assert shop.call("revenue") == "1250"
    assert "OperationalError" not in example.log(), "the first job after the restart gets a new connection"

    # A job that meets the stopped database is retried.
    postgres.control("stop")
    submit = "delay(1)" if shop.celery else "submit(1)"
    example.sh(f"python3 manage.py shell -v 0 -c 'from shop.tasks import confirm; confirm.{submit}'")
    until(lambda: "OperationalError" in example.log())
    postgres.control("start")
    if shop.celery:
        until(lambda: sum("tasks.confirm[" in line and "succeeded" in line for line in example.log().splitlines()) == 2)
    else:
        until(lambda: not json.loads(shop.cli("jobs list shop --state unfinished -o json"))["items"])
        assert json.loads(shop.cli("jobs list shop --state dead-lettered -o json"))["items"] == []
        assert len(shop.mails("Receipt for order 1")) == 1, "the runs of confirm have repeated their children's ids"


@both
def test_three_attempts(example, shop):
    (example.dir / "mail").touch()  # a file in place of the directory
    shop.order()
    if shop.celery:

        def events():
            return [line for line in example.log().splitlines() if "Task shop.tasks.send_receipt[" in line]

        until(lambda: any("raised unexpected" in line for line in events()))
        assert sum("retry: Retry in" in line for line in events()) == 2
        return
    until(lambda: "receipt-1" in shop.cli("dead-letters list shop --jobs"))
    job = json.loads(shop.cli("jobs get shop receipt-1 -o json"))
    assert (job["type"], job["attempts"]) == ("send_receipt", 3)

    (example.dir / "mail").unlink()
    shop.cli("dead-letters redrive shop --all")
    until(lambda: shop.mails("Receipt for order 1"))


def test_order_while_the_flow_is_down(example, shop):
    example.stop(shop.worker)
    assert shop.order() == 1
    assert not shop.mails("Receipt for order 1")

    shop.start_worker()
    until(lambda: shop.mails("Receipt for order 1"))

"""With processes=True, each process runs the program again, as it was started."""

import os
import sys

import pytest
from test_forking import Program
from test_supervisor import TIMEOUT, eventually, runs

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="processes need Linux")

# It changes its surroundings even before it imports the SDK.
SHOP = """
import atexit, os, random, subprocess, sys
found = {
    "arguments": sys.argv[1:],
    "directory": os.getcwd(),
    "secret": os.environ.pop("SECRET"),
    "input": sys.stdin.read(),
    "option": sys.flags.no_user_site,
}
sys.argv[1:] = ["changed"]
if "__file__" in globals():
    os.chdir(os.path.dirname(__file__))
import workpulling
workpulling._worker._WATCH_AFTER = 600  # there is no sidecar
os.chdir("/")
found["imported by"] = os.getpid()
atexit.register(lambda: print("exit of", os.getpid()))

def handle(_):
    listing = subprocess.check_output("env; ls -l /proc/self/fd", shell=True, close_fds=False, text=True)
    inherited = [word for word in ("WORKPULLING_CHILD", "memfd:", "socket:") if word in listing]
    return found | {"run by": os.getpid(), "inherited": inherited}

workpulling.worker(handle).run(processes=True)
print("after run")
"""


@pytest.mark.parametrize(
    "arguments", [["shop/worker.py"], ["./shop/worker.py"], ["-m", "shop.worker"], ["-c", SHOP]], ids=lambda a: a[0]
)
def test_a_process_starts_as_the_program_did(arguments):
    command = ("sh", "-c", 'exec "$@" <input', "sh", sys.executable, "-s", *arguments, "--queue", "a b")
    with Program(command=command, files={"shop/worker.py": SHOP, "input": "settings"}, SECRET="s") as program:
        found = program.result()
        child = found["run by"]
        assert found == {
            "arguments": ["--queue", "a b"],
            "directory": os.path.realpath(program.dir),
            "secret": "s",
            "input": "settings",
            "option": 1,
            "imported by": child,
            "run by": child,
            "inherited": [],
        }
        program.stop()
        assert program.log() == f"exit of {child}\nafter run\nexit of {program.process.pid}\n"


def test_a_management_command_of_django_runs_jobs():
    pytest.importorskip("django")
    files = {
        "settings.py": "INSTALLED_APPS = ['shop']\n"
        "DATABASES = {'default': {'ENGINE': 'django.db.backends.sqlite3', 'NAME': 'db'}}",
        "shop/management/commands/work.py": """
import django.core.management, django.db, workpulling
workpulling._worker._WATCH_AFTER = 600  # there is no sidecar
class Command(django.core.management.BaseCommand):
    def add_arguments(self, parser):
        parser.add_argument("number", type=int)
    def handle(self, number, **_):
        query = lambda _: django.db.connection.cursor().execute("SELECT %s", [number]).fetchone()
        query(None)
        workpulling.worker(query).run(processes=True)
""",
    }
    command = (sys.executable, "-m", "django", "work", "7", "--settings=settings")
    with Program(command=command, files=files) as program:
        assert program.result() == [7]


@pytest.mark.parametrize(
    ("code", "cause", "tracebacks"),
    [
        ("import socket; held = socket.socket(socket.AF_UNIX); held.bind('metrics')", "Address already in use", 1),
        ("if Path('lock').exists(): raise SystemExit\nnote('lock')", "exited with code 0", 0),
        ("if pid := os.fork(): os._exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))", "a subprocess must not", 0),
    ],
    ids=["binds", "exits", "forks"],
)
def test_a_program_that_cannot_run_again_ends_the_worker_with_the_cause(code, cause, tracebacks):
    with Program(f"{code}\napp.run(processes=True)") as program:
        assert program.process.wait(TIMEOUT) == 1
        assert program.log().count(cause) == program.log().count("before it reached run()") == 1
        assert program.log().count("Traceback") == tracebacks


def test_a_program_that_waits_for_itself_is_reported_and_sigterm_ends_it():
    code = """
import fcntl
workpulling._supervisor._SLOW_START_SECONDS = 0
note("workers")
fcntl.flock(lock := open("lock", "w"), fcntl.LOCK_EX)
app.run(processes=True)
"""
    with Program(code) as program:
        eventually(lambda: "has not reached run()" in program.log() and len(program.notes("workers")) == 2)
        assert not program.listens()
        program.stop()
        assert not any(map(runs, program.notes("workers")))
        assert len(program.log().splitlines()) == 1

"""With processes=True, each process loads the program as it was started, but without its __main__ block."""

import json
import os
import sys

import pytest
from test_forking import Program
from test_supervisor import TIMEOUT, eventually, runs

from workpulling import _command_line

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


GUARDED = """
import json, os, pickle, socket, sys
import workpulling
workpulling._worker._WATCH_AFTER = 600  # there is no sidecar
socket.setdefaulttimeout(600)
os.environ["OWN"] = str(os.getpid())
found = {"arguments": list(sys.argv), "path": sys.path[0], "file": globals().get("__file__"), "package": __package__}
app = workpulling.App("shop")

class Order: pass

@app.task
def look():
    assert type(pickle.loads(pickle.dumps(Order()))) is Order
    assert os.environ["OWN"] == str(os.getpid())
    return [found, os.getcwd(), os.environ["ADDED"], os.environ.get("SECRET")]

if __name__ == "__main__":
    print(json.dumps(found))
    os.environ["ADDED"] = os.environ.pop("SECRET")
    os.chdir("/")
    app.run(processes=True)
"""


@pytest.mark.parametrize(
    "arguments",
    [["shop/__main__.py"], ["-P", "shop/__main__.py"], ["shop"], ["-m", "shop"], ["-umshop.__main__"], ["-c", GUARDED]],
    ids=["script", "safe path", "directory", "package", "module", "code"],
)
def test_the_main_block_runs_once_and_its_environment_reaches_the_processes(arguments):
    command = (sys.executable, *arguments, "-m", "a b")
    with Program(command=command, files={"shop/__main__.py": GUARDED}, SECRET="s") as program:
        seen = json.load(program.send("look").getresponse())
        program.stop()
        (line,) = program.log().splitlines()
        assert seen == [json.loads(line), "/", "s", None]


@pytest.mark.parametrize(
    "script",
    [
        '"$0" -m zipapp shop; exec "$0" shop.pyz',
        '"$0" -m compileall -bq shop; exec "$0" shop/__main__.pyc',
        'exec "$0" <shop/__main__.py',
    ],
    ids=["zip", "bytecode", "input"],
)
def test_a_program_that_is_no_source_file_runs_jobs(script):
    command = ("sh", "-c", script, sys.executable)
    with Program(command=command, files={"shop/__main__.py": GUARDED}, SECRET="s") as program:
        found, *_ = json.load(program.send("look").getresponse())
        assert found["path"] == json.loads(program.log())["path"]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        ("-u app.py -c x", (["-u"], "script", "app.py", ["-c", "x"])),
        ("-X dev -Werror -OOm shop -u", (["-X", "dev", "-W", "error", "-O", "-O"], "-m", "shop", ["-u"])),
        ("--check-hash-based-pycs never -cpass", (["--check-hash-based-pycs", "never"], "-c", "pass", [])),
        ("-- -app.py", ([], "script", "-app.py", [])),
        ("-s - a", (["-s"], "-", "", ["a"])),
        ("", ([], "-", "", [])),
    ],
)
def test_the_options_of_the_interpreter_are_told_from_those_of_the_program(words, expected):
    assert _command_line.parse(words.split()) == expected


@pytest.mark.parametrize(
    ("outside", "inside", "lacks"),
    [
        ("", "app = App('shop')", "its App; assign it to a variable of a module, and create or import it outside"),
        ("", "app = worker(lambda _: 1)", "its Worker;"),
        ("app = App('shop')", "app.task(lambda: 1, name='late')", "the task 'late'; define or import every task"),
        ("app = worker(lambda _: 1)", "def other(_): pass\n    app = worker(other)", "the task 'other';"),
    ],
    ids=["app", "worker", "task", "another worker"],
)
def test_a_process_that_lacks_the_app_or_a_task_ends_the_worker_with_the_remedy(outside, inside, lacks):
    code = (
        f"from workpulling import *\n{outside}\nif __name__ == '__main__':\n    {inside}\n    app.run(processes=True)"
    )
    with Program(command=(sys.executable, "-c", code)) as program:
        assert program.process.wait(TIMEOUT) == 1
        (line,) = program.log().splitlines()
        assert line.startswith(f"the worker's processes lack {lacks}")


def test_a_process_serves_the_worker_that_the_main_block_has_chosen():
    code = """
def small(_): return "small"
def large(_): return "large"
chosen = workpulling.worker(small)
other = workpulling.worker(large)
if __name__ == "__main__":
    chosen = other
    chosen.run(processes=True)
"""
    with Program(code) as program:
        assert program.send().getresponse().read() == b"large"


def test_a_command_of_flask_runs_jobs():
    pytest.importorskip("flask")
    files = {
        "launch.py": "import flask.cli\nif __name__ == '__main__': flask.cli.main()",
        "site_.py": """
import flask, workpulling
workpulling._worker._WATCH_AFTER = 600  # there is no sidecar
app = flask.Flask("shop")
@app.cli.command()
def work():
    workpulling.worker(lambda _: [flask.current_app.name]).run(processes=True)
""",
    }
    with Program(command=(sys.executable, "launch.py", "--app=site_", "work"), files=files) as program:
        assert program.result() == ["shop"]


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
        assert program.log().count(cause) == program.log().count("before it had loaded the program") == 1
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
        eventually(lambda: "has not loaded the program" in program.log() and len(program.notes("workers")) == 2)
        assert not program.listens()
        program.stop()
        assert not any(map(runs, program.notes("workers")))
        assert len(program.log().splitlines()) == 1


def test_a_module_of_tasks_imports_the_app_from_the_program_in_each_process():
    files = {
        "shop.py": """
import workpulling
workpulling._worker._WATCH_AFTER = 600  # there is no sidecar
app = workpulling.App("shop")
import billing
if __name__ == "__main__":
    app.run(processes=True)
""",
        "billing.py": "from shop import app\n@app.task\ndef charge(): return ['charged']",
    }
    with Program(command=(sys.executable, "shop.py"), files=files) as program:
        assert json.load(program.send("charge").getresponse()) == ["charged"]

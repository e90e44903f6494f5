"""Runs the examples as a reader of their guides would. `make test-examples` provides the programs."""

import os
import re
import shutil
import signal
import socket
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
BINARY = Path(os.environ.get("WORKPULLING_BIN", ROOT / "bin/workpulling")).resolve()
TIMEOUT = 180


def until(condition):
    """Polls condition, and returns its first true value."""
    deadline = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < deadline, f"the condition was still false after {TIMEOUT} s"
        time.sleep(0.1)
    return value


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


def listens(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


class Example:
    """A copy of examples/<name> in `dir`. Commands run there, with `env`."""

    def __init__(self, name, tmp, cleanup):
        self.dir = tmp / name
        shutil.copytree(ROOT / "examples" / name, self.dir, ignore=shutil.ignore_patterns("workpulling-data"))
        (tmp / "bin").mkdir()
        (tmp / "bin/workpulling").symlink_to(BINARY)
        self.env = os.environ | {"PATH": f"{tmp}/bin:{os.environ['PATH']}", "PYTHONPATH": f"{ROOT}/sdk/python/src"}
        # The guides' commands prefer a cluster to a run.
        self.env["KUBECONFIG"] = os.devnull
        self.env.pop("KUBERNETES_SERVICE_HOST", None)
        self._guide = ROOT / f"examples/{name}/README.md"
        self._log = tmp / "log"
        self._log.touch()
        self._cleanup = cleanup
        cleanup.callback(lambda: print(self.log()))  # pytest shows it if the test has failed

    def block(self, text):
        """Returns the one code block of the example's guide that contains text."""
        blocks = re.findall(r"^```\w*\n(.*?)^```", self._guide.read_text(), re.DOTALL | re.MULTILINE)
        found = [block for block in blocks if text in block]
        assert len(found) == 1, f"{len(found)} blocks of {self._guide} contain {text!r}"
        return found[0]

    def sh(self, script, code=0):
        """Runs a script, checks its exit code, and returns the completed process."""
        command = ["timeout", str(TIMEOUT), "bash", "-eo", "pipefail", "-c", script]
        done = subprocess.run(command, cwd=self.dir, env=self.env, input="", capture_output=True, text=True)
        assert done.returncode == code, f"{script}\n{done.stdout}{done.stderr}"
        return done

    def start(self, command, port, kill=False):
        """Starts a server, and returns its process once it listens on port. It is stopped or killed after the test."""
        with self._log.open("a") as log:
            process = subprocess.Popen(
                ["bash", "-c", f"exec {command}"],
                cwd=self.dir,
                env=self.env,
                stdout=log,
                stderr=log,
                start_new_session=kill,
            )
        self._cleanup.callback(self._kill if kill else self.stop, process)
        until(lambda: process.poll() is not None or listens(port))
        assert process.poll() is None, f"{command} has exited:\n{self.log()}"
        return process

    def run(self, command="workpulling run -f flow.yaml"):
        """Starts a run on a free port, and returns its process once all its flows have loaded their queues."""
        port, earlier = free_port(), len(self.log())
        process = self.start(f"{command.strip()} --listen 127.0.0.1:{port}", port)

        def loaded():
            log = self.log()[earlier:]
            assert process.poll() is None, f"{command} has exited:\n{log}"
            flows = re.findall(r"^Flow (\S+):", log, re.MULTILINE)
            return flows and all(f"Flow {flow} is ready" in log for flow in flows)

        until(loaded)
        return process

    def stop(self, process):
        process.send_signal(signal.SIGTERM)
        try:
            process.wait(TIMEOUT)
        finally:
            process.kill()

    def _kill(self, process):
        """Kills a server together with its children."""
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def log(self):
        """Returns what the servers and runs have printed so far."""
        return self._log.read_text(errors="replace")


@pytest.fixture
def example(request, tmp_path):
    """The example that the test's file names: examples/llm-batch for test_llm_batch.py."""
    assert BINARY.is_file(), f"{BINARY} is missing; run `make workpulling`, or set WORKPULLING_BIN"
    with ExitStack() as cleanup:
        yield Example(request.path.stem.removeprefix("test_").replace("_", "-"), tmp_path, cleanup)

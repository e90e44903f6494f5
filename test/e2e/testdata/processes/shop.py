"""The worker of the spec for processes=True. Its submitter imports it too."""

import ctypes
import os
import signal
import socket
import subprocess
import time

from workpulling import App, current_job

app = App("shop")


@app.task
def pod() -> str:
    return socket.gethostname()


@app.task(attempts=1)
def outlast_drain_notice() -> str:
    job = current_job()
    job.progress(message=socket.gethostname())
    while not job.draining:
        time.sleep(0.1)
    time.sleep(8)  # longer than a job has after SIGTERM
    return socket.gethostname()


@app.task(attempts=1)
def crash() -> None:
    subprocess.Popen(["sleep", "600"], start_new_session=True)
    os.kill(os.getpid(), signal.SIGSEGV)


@app.task(attempts=1, timeout=2)
def hold_gil() -> None:
    ctypes.PyDLL(None).sleep(600)


if __name__ == "__main__":
    # The worker is process 1.
    assert os.getpid() == 1
    app.run(processes=True)

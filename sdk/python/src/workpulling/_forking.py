"""What the app's libraries need before a fork, and before a forked child exits."""

import contextlib
import gc
import logging
import os
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from ._django import close_django_connections
from ._job import log
from ._process import finish_imports

_THREADS_THAT_RESTART = ("sentry", "Otel")
_TELEMETRY_PROVIDERS = {
    "opentelemetry.trace": "get_tracer_provider",
    "opentelemetry.metrics": "get_meter_provider",
    "opentelemetry._logs": "get_logger_provider",
}


def prepare_to_fork() -> None:
    finish_imports()
    close_django_connections()
    for hazard in _hazards():
        log.warning("%s; move that code from import time to the startup hook, or run without processes=True", hazard)
    gc.freeze()  # a child's collector would write to every object, and so copy the shared memory


def _hazards() -> Iterator[str]:
    for thread in threading.enumerate():
        if thread is not threading.current_thread() and not thread.name.startswith(_THREADS_THAT_RESTART):
            yield f"the thread {thread.name!r} will be missing in the processes that run jobs"
    for port in sorted(_connected_ports()):
        yield f"all processes will share the open connection to port {port}"
    if (cuda := sys.modules.get("torch.cuda")) and cuda.is_initialized():
        yield "CUDA is already initialized, so the processes that run jobs cannot use it"


def _connected_ports() -> set[int]:
    descriptors = {os.path.basename(os.path.realpath(link)) for link in Path("/proc/self/fd").iterdir()}
    ports = set()
    for table in Path("/proc/net").glob("tcp*"):
        for row in map(str.split, table.read_text().splitlines()[1:]):
            remote, inode = row[2], row[9]
            if f"socket:[{inode}]" in descriptors:
                ports.add(int(remote.rpartition(":")[2], 16))
    return ports - {0}  # that of a listener


def flush_output() -> None:
    for stream in (sys.stdout, sys.stderr):
        with contextlib.suppress(Exception):
            stream.flush()


def flush_reports() -> None:
    """Sends what these libraries would send at a normal exit. A failure of one must not skip the others."""
    flush_output()
    if sentry := sys.modules.get("sentry_sdk"):
        with contextlib.suppress(Exception):
            sentry.flush()
    for name, getter in _TELEMETRY_PROVIDERS.items():
        if module := sys.modules.get(name):
            with contextlib.suppress(Exception):
                getattr(module, getter)().force_flush()
    logging.shutdown()

"""What the app's libraries need before a fork, and before a child exits."""

import contextlib
import gc
import logging
import os
import socket
import stat
import sys
import threading
from collections.abc import Callable, Iterator

from ._django import close_django_connections
from ._http import REQUEST_THREAD, ConnectionPool
from ._job import log
from ._process import finish_imports

_REMEDY = "move that code from import time to the startup hook, or leave out preload=True"
_SQLITE_HEADER = b"SQLite format 3\0"
_THREADS_THAT_RESTART = ("sentry", "Otel", REQUEST_THREAD)
_TELEMETRY_PROVIDERS = {
    "opentelemetry.trace": "get_tracer_provider",
    "opentelemetry.metrics": "get_meter_provider",
    "opentelemetry._logs": "get_logger_provider",
}


def prepare_to_fork(preload: bool) -> None:
    close_django_connections()
    if preload:
        finish_imports()
        _refuse_open_connections()
        for hazard in _hazards():
            log.warning("%s; %s", hazard, _REMEDY)
    gc.freeze()  # the collectors would write to every object, and so copy the shared memory


def _refuse_open_connections() -> None:
    gc.collect()  # closes those that nothing uses
    for held in gc.get_objects():
        if issubclass(type(held), ConnectionPool):  # the SDK's clients connect again
            held.close()
    if connections := sorted({*_connected_sockets(), *_sqlite_databases()}):
        sys.exit(
            f"the worker exits, because with preload=True its processes would share the open connection to "
            f"{' and '.join(connections)}, and jobs could get each other's data; {_REMEDY}"
        )


def _descriptors(is_kind: Callable[[int], bool]) -> Iterator[int]:
    """Leaves out the standard streams and their copies, which a service manager may have connected to its log."""
    standard = set()
    for descriptor in sorted(map(int, os.listdir("/proc/self/fd"))):
        with contextlib.suppress(OSError):  # it was that of the listing
            status = os.fstat(descriptor)
            identity = (status.st_dev, status.st_ino)
            if descriptor <= 2:
                standard.add(identity)
            elif is_kind(status.st_mode) and identity not in standard:
                yield descriptor


def _connected_sockets() -> list[str]:
    """Names the peers of the streams that the program has opened. Datagrams, as for StatsD, get no reply."""
    listeners, connections = set(), []
    for descriptor in _descriptors(stat.S_ISSOCK):
        with contextlib.suppress(OSError), borrowed_socket(descriptor) as found:
            if found.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                listeners.add(_port_or_path(found.getsockname()))
            elif found.type != socket.SOCK_DGRAM and (peer := found.getpeername()):  # a socket pair has no name
                connections.append((_port_or_path(found.getsockname()), peer))
    # A server of the program, such as one for metrics, may be answering a request just now.
    opened = [peer for own, peer in connections if own not in listeners]
    return [f"{peer[0]} port {peer[1]}" if isinstance(peer, tuple) else repr(peer) for peer in opened]


def _port_or_path(address: object) -> object:
    return address[1] if isinstance(address, tuple) else address


def _sqlite_databases() -> Iterator[str]:
    for descriptor in _descriptors(stat.S_ISREG):
        with contextlib.suppress(OSError):
            if os.pread(descriptor, len(_SQLITE_HEADER), 0) == _SQLITE_HEADER:
                yield repr(os.readlink(f"/proc/self/fd/{descriptor}"))


@contextlib.contextmanager
def borrowed_socket(descriptor: int) -> Iterator[socket.socket]:
    """Lends a socket that another object owns, or raises OSError."""
    timeout = socket.getdefaulttimeout()
    socket.setdefaulttimeout(None)  # it would make the socket non-blocking, also for its owner
    try:
        borrowed = socket.socket(fileno=descriptor)
    finally:
        socket.setdefaulttimeout(timeout)
    try:
        yield borrowed
    finally:
        borrowed.detach()


def _hazards() -> Iterator[str]:
    for thread in threading.enumerate():
        if thread is not threading.current_thread() and not thread.name.startswith(_THREADS_THAT_RESTART):
            yield f"the thread {thread.name!r} will be missing in the processes that run jobs"
    if (cuda := sys.modules.get("torch.cuda")) and cuda.is_initialized():
        yield "CUDA is already initialized, so the processes that run jobs cannot use it"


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

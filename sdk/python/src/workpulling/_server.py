"""Runs a worker as the main program, and ends its process in time."""

import asyncio
import faulthandler
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import Any

import uvicorn

from ._process import restore_signals_in_children, threads
from ._stream import MAX_HEADER_BYTES

# SIGTERM arrives after the drain, so a job that still runs has had its time.
JOB_SECONDS = 3
_CLEANUP_SECONDS = 2
# After a handler has held the GIL, an overdue timer would close a connection on which the next job has arrived.
_KEEP_ALIVE_SECONDS = 365 * 86400


class _Server(uvicorn.Server):
    signalled = False

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        self._wake_until_started()
        await super().startup(sockets)

    def _wake_until_started(self) -> None:
        """Python handles a signal that arrives just before the loop waits only when that wait ends."""
        if not self.started:
            asyncio.get_running_loop().call_later(0.1, self._wake_until_started)

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        if self.should_exit:
            return
        # This watchdog needs no GIL, and prints where each thread hangs.
        faulthandler.dump_traceback_later(JOB_SECONDS + _CLEANUP_SECONDS, exit=True, file=2)
        self.should_exit = self.signalled = True
        if not self.started:  # interrupts the start-up hook
            sys.exit()


def exit_after_main_thread() -> None:
    """Python would wait for any thread that the start-up hook has left."""
    threading.main_thread().join()
    time.sleep(_CLEANUP_SECONDS)
    os._exit(1)


def default_port() -> int:
    return int(os.environ.get("PORT") or 8080)


def server_config(app: Callable[..., object], port: int, **options: Any) -> uvicorn.Config:
    return uvicorn.Config(
        app,
        host="127.0.0.1",
        port=port,
        interface="asgi3",
        ws="none",
        workers=1,  # whatever WEB_CONCURRENCY says
        log_level="warning",
        timeout_keep_alive=_KEEP_ALIVE_SECONDS,
        access_log=False,
        proxy_headers=False,
        server_header=False,
        h11_max_incomplete_event_size=MAX_HEADER_BYTES,
        **options,
    )


def serve(app: Callable[..., object], start: Callable[[], None], port: int, is_async: bool) -> None:
    server = _Server(server_config(app, port, lifespan="on", timeout_graceful_shutdown=JOB_SECONDS))
    restore_signals_in_children()
    if threading.current_thread() is threading.main_thread():
        for number in (signal.SIGTERM, signal.SIGINT):  # process 1 of a container ignores a signal without a handler
            signal.signal(number, server.handle_exit)
    try:
        start()
        # Either way, the handler runs on the thread that has run start.
        if is_async:
            server.run()
        else:
            threads.lend(server.run)
        if not server.started:
            sys.exit(1)  # Uvicorn has logged the cause
    except BaseException:
        # Uvicorn takes the exit that a signal raises for a failed hook, and asyncio can turn it into a RuntimeError.
        if server.signalled and not server.started:
            sys.exit(0)
        raise
    finally:
        if not server.started:
            threading.Thread(target=exit_after_main_thread, daemon=True).start()

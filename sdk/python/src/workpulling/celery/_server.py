"""Serves the sidecar's requests on a thread, in a process that goes on forking."""

import contextlib
import os
import socket
import threading
from collections.abc import Callable

from .._forking import borrowed_socket
from .._job import log
from .._process import finish_imports

_FLUSH_SECONDS = 5


class ServerThread:
    def __init__(self, app: Callable[..., object]) -> None:
        import uvicorn  # clients need not load it

        from .._server import default_port, server_config

        finish_imports()
        # Uvicorn's logging setup would close Celery's handlers, and uvloop runs code of its own in a forked child.
        config = server_config(app, default_port(), lifespan="off", log_config=None, loop="asyncio")
        config.load()
        try:
            listener = socket.create_server((config.host, config.port))
        except OSError as error:
            error.add_note("A pod runs one Celery worker, on the port in PORT or on 8080.")
            raise
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._address = listener.getsockname()
        self._server = uvicorn.Server(config)
        self._thread = threading.Thread(target=self._server.run, args=([listener],), name="workpulling", daemon=True)
        os.register_at_fork(after_in_child=self._close_inherited_sockets)
        self._thread.start()
        log.warning(
            "this worker takes tasks from its pool on port %d. Scale-downs and rollouts wait for them, but "
            "a node drain waits only for the pool's drain timeout; "
            "set spec.handler.http.timeoutSeconds above the longest task",
            config.port,
        )

    def stop_listening(self) -> None:
        self._server.should_exit = True

    def flush(self) -> None:
        """Waits until the last answers are sent."""
        self._thread.join(_FLUSH_SECONDS)

    def _close_inherited_sockets(self) -> None:
        """With a child's copies open, the sidecar would not notice that the worker has stopped or died."""
        with open(os.devnull) as null:
            for descriptor in map(int, os.listdir("/dev/fd")):
                with contextlib.suppress(OSError), borrowed_socket(descriptor) as inherited:
                    if inherited.getsockname() == self._address:
                        # The number stays taken, because an inherited object will close it.
                        os.dup2(null.fileno(), descriptor, inheritable=False)

"""Lets other threads call functions on the thread of Celery's event loop, which is not thread-safe."""

import collections
import functools
import socket
from collections.abc import Callable
from typing import TypeVarTuple

from .._job import log

Arguments = TypeVarTuple("Arguments")


class MainThread:
    def __init__(self) -> None:
        self._calls: collections.deque[Callable[[], object]] = collections.deque()
        self.reader, self._writer = socket.socketpair()
        self._writer.setblocking(False)

    def call(self, function: Callable[[*Arguments], object], *arguments: *Arguments) -> None:
        self._calls.append(functools.partial(function, *arguments))
        self._wake()

    def on_readable(self) -> None:
        """Makes one call, so that Celery can notice a signal between two tasks of the solo pool."""
        self.reader.recv(4096)
        if self._calls:
            call = self._calls.popleft()
            if self._calls:
                self._wake()
            try:
                call()
            except Exception:  # it would end the worker, and with it the other tasks
                log.exception("a call on Celery's event loop has failed")

    def _wake(self) -> None:
        try:
            self._writer.send(b"\0")
        except BlockingIOError:  # the reader has enough to wake it
            return

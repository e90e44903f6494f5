"""Runs blocking functions for an event loop."""

import asyncio
import contextlib
import heapq
import os
import queue
import threading
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
_Inbox = queue.SimpleQueue[tuple[Callable[[], object], asyncio.Future[object]] | None]


class Threads:
    """Runs each function on the first free thread. Calls that do not overlap therefore share one thread,
    which ThreadPoolExecutor does not promise and which SQLite connections and CUDA settings need.

    The callers limit their calls. A second limit here would make jobs time out while they wait.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._reset()
        if hasattr(os, "register_at_fork"):
            os.register_at_fork(after_in_child=self._reset)  # a child has none of the threads

    def _reset(self) -> None:
        self._lock = threading.Lock()
        self._free: list[tuple[int, _Inbox]] = []
        self._count = 0

    def start(self, function: Callable[[], T]) -> asyncio.Future[T]:
        """function must not raise."""
        with self._lock:
            if self._free:
                _, inbox = heapq.heappop(self._free)
            else:
                self._count += 1
                inbox = queue.SimpleQueue()  # gevent may have replaced the class since the import
                threading.Thread(target=self._serve, args=(self._count, inbox), name=self._name, daemon=True).start()
        future = asyncio.get_running_loop().create_future()
        inbox.put((function, future))
        return future

    def lend(self, background: Callable[[], None]) -> None:
        """Makes the calling thread the first one, until background has ended on another."""
        rank, inbox = -threading.get_ident(), _Inbox()

        def run() -> None:
            try:
                background()
            finally:
                inbox.put(None)

        with self._lock:
            heapq.heappush(self._free, (rank, inbox))
        threading.Thread(target=run, name="workpulling-server", daemon=True).start()
        self._serve(rank, inbox)
        with self._lock:
            self._free = sorted(entry for entry in self._free if entry[1] is not inbox)

    def _serve(self, rank: int, inbox: _Inbox) -> None:
        while True:
            try:
                # Only the main thread runs signal handlers, and a signal does not always end its wait.
                task = inbox.get(timeout=0.2 if rank < 0 else None)
            except queue.Empty:
                continue
            if task is None:
                return
            value, future = task[0](), task[1]
            with self._lock:
                heapq.heappush(self._free, (rank, inbox))
            with contextlib.suppress(RuntimeError):  # the loop has ended
                future.get_loop().call_soon_threadsafe(_resolve, future, value)
            del task, value, future  # an idle thread must not keep a payload or a result in memory


def _resolve(future: asyncio.Future[object], value: object) -> None:
    if not future.done():
        future.set_result(value)

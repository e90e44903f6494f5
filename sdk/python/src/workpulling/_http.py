"""Sends the SDK's HTTP requests, to the intake and to the sidecar, with http.client.

An async caller uses the same code on a thread. That costs less CPU time than httpx, and about as much as aiohttp.
"""

import asyncio
import concurrent.futures
import contextlib
import http.client
import importlib.util
import io
import json
import math
import os
import select
import socket
import ssl
import struct
import threading
import time
from collections.abc import Mapping
from types import ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import quote, urlsplit

from ._threads import Threads

REQUEST_THREAD = "workpulling-request"
_CONNECT_SECONDS = 5
_KEEP_ALIVE_SECONDS = 30
_WRITE_BYTES = 1 << 16  # each write has its own timeout, so that a slow upload does not count as silence

_request_threads = Threads(REQUEST_THREAD)


def _copy_of(module: ModuleType) -> ModuleType:
    spec = module.__spec__
    assert spec is not None and spec.loader is not None
    copy = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(copy)
    return copy


# Sentry patches the shared module. It would add baggage to each job, and record the secret in an attempt's URL.
if TYPE_CHECKING:
    import http.client as _client
else:
    _client = _copy_of(http.client)


class Request(NamedTuple):
    """A request for a path below the URL of a ConnectionPool."""

    method: str
    path: str
    headers: Mapping[str, str] = {}
    body: bytes = b""
    timeout: float = 45  # the intake answers 503 after 30 s without its queue
    """Limits each read and each write."""
    long: bool = False
    """It is a long poll, which must not keep other requests waiting."""
    deadline: float | None = None
    """The time.monotonic() at which the caller stops waiting, whatever the request is doing."""
    options: Mapping[str, object] = {}
    """The options of a submission as its caller gave them, which a test records."""
    repeats: bool = False
    """It submits a single job, so a few seconds of silence suffice to repeat it once on a new connection."""
    reconnect: bool = False
    """It needs a new connection."""


class Response(NamedTuple):
    """An answer. Its headers have lower-case names."""

    status_code: int
    content: bytes = b""
    headers: Mapping[str, str] = {}

    @property
    def is_success(self) -> bool:
        return self.status_code // 100 == 2

    def json(self) -> Any:
        return json.loads(self.content)


class SilentConnection(ConnectionError):
    """A request had a connection, on which nothing moved for its timeout."""


class NotConnected(ConnectionError):
    """A request had no connection, so nothing was sent."""


class ConnectionPool:
    """The connections to one server. Threads, event loops and forked children can share a pool."""

    def __init__(self, url: str, socket_path: str | None = None, tls: ssl.SSLContext | None = None) -> None:
        parts = urlsplit(url)
        self._host = parts.hostname or ""
        self._default_port = 443 if tls else 80
        self._port = parts.port or self._default_port
        self._prefix = quote(parts.path, safe="/%:@!$&'()*+,;=")
        self._socket_path = socket_path
        self._tls = tls
        self._pid = os.getpid()
        self._idle: list[tuple[socket.socket, float]] = []  # each with the time at which it expires

    def send(self, request: Request) -> Response:
        """Returns the answer, whatever its status, or raises ConnectionError."""
        return self._send(request, _RequestSocket(request))

    async def asend(self, request: Request) -> Response:
        """Is send for asyncio. A cancellation ends the request."""
        request_socket = _RequestSocket(request)

        def send() -> Response | BaseException:
            try:
                return self._send(request, request_socket)
            except BaseException as error:
                return error

        try:
            outcome = await _request_threads.start(send)
        except asyncio.CancelledError:
            request_socket.abort()
            raise
        if isinstance(outcome, BaseException):
            raise outcome
        return outcome

    def close(self) -> None:
        """Closes the idle connections now, and the others after their requests. Later requests connect again."""
        idle, self._idle = self._idle, []
        with contextlib.suppress(IndexError):  # another thread may take one meanwhile
            while True:
                connection, _ = idle.pop()
                connection.close()

    def _send(self, request: Request, request_socket: "_RequestSocket") -> Response:
        if self._pid != os.getpid():  # the connections are the parent's
            self.close()
            self._pid = os.getpid()
        idle = self._idle
        connection = None if request.reconnect else self._take_idle()
        connection = connection or self._connect(request)
        try:
            request_socket.attach(connection)
            return self._exchange(request, request_socket)
        except TimeoutError as error:
            request_socket.abort()
            self.close()  # the other connections probably lead to the same silent node, and would each delay a call
            raise SilentConnection("timed out") from error
        except (OSError, ValueError, _client.HTTPException) as error:
            raise ConnectionError(str(error) or type(error).__name__) from error
        finally:
            request_socket.detach()
            if request_socket.is_reusable and idle is self._idle:
                idle.append((connection, time.monotonic() + _KEEP_ALIVE_SECONDS))
            else:  # also after a signal, or the next request would get this answer
                connection.close()

    def _exchange(self, request: Request, request_socket: "_RequestSocket") -> Response:
        client = _client.HTTPConnection(self._host, self._port)
        client.default_port = self._default_port
        client.sock = request_socket
        headers = {name: value.encode() for name, value in request.headers.items()}  # a str would be sent as Latin-1
        client.request(request.method, f"{self._prefix}/{request.path}", request.body or None, headers)
        is_sent = request_socket.send_request()
        answer = client.getresponse()
        if request_socket.has_ended:  # http.client takes that for the end of the headers
            raise ConnectionError("the connection was closed before the response was complete")
        response = Response(answer.status, answer.read(), {name.lower(): text for name, text in answer.getheaders()})
        is_final = answer.status >= 200
        request_socket.is_complete = is_sent and is_final and not answer.will_close
        return response

    def _take_idle(self) -> socket.socket | None:
        while True:
            try:
                connection, expires = self._idle.pop()
            except IndexError:
                return None
            # An idle connection becomes readable when the server closes it.
            if time.monotonic() < expires and not _is_readable(connection):
                return connection
            connection.close()

    def _connect(self, request: Request) -> socket.socket:
        timeout = min(request.timeout, _CONNECT_SECONDS)
        deadline = request.deadline
        try:
            connection = self._dial(timeout) if deadline is None else self._dial_until(deadline, timeout)
            if self._tls is None:
                return connection
            with connection:  # wrap_socket takes the descriptor over
                connection.settimeout(_next_wait(timeout, deadline))
                return self._tls.wrap_socket(connection, server_hostname=self._host)
        except TimeoutError as error:
            raise NotConnected("timed out") from error
        except (OSError, ValueError) as error:
            raise NotConnected(str(error) or type(error).__name__) from error

    def _dial(self, timeout: float | None) -> socket.socket:
        """Returns a new connection without TLS. timeout applies to each of the host's addresses."""
        if self._socket_path is None:
            connection = socket.create_connection((self._host, self._port), timeout)
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            return connection
        connection = socket.socket(socket.AF_UNIX)
        try:
            connection.settimeout(timeout)
            connection.connect(self._socket_path)
        except BaseException:
            connection.close()
            raise
        return connection

    def _dial_until(self, deadline: float, timeout: float) -> socket.socket:
        """Dials on a thread, so that the caller can give up during a name look-up, which nothing can interrupt."""
        seconds = _next_wait(timeout, deadline)
        future = concurrent.futures.Future[socket.socket]()

        def dial() -> None:
            try:
                connection = self._dial(seconds)
            except Exception as error:
                if future.set_running_or_notify_cancel():
                    future.set_exception(error)
                return
            if future.set_running_or_notify_cancel():
                future.set_result(connection)
            else:
                connection.close()

        threading.Thread(target=dial, name=REQUEST_THREAD, daemon=True).start()
        try:
            return future.result(deadline - time.monotonic())
        finally:
            future.cancel()


class _RequestSocket(io.RawIOBase):
    """Stands for the socket during one request, to add what http.client lacks: a deadline, and an abort."""

    _connection: socket.socket

    def __init__(self, request: Request) -> None:
        self.is_complete = False
        """The request and its answer were transferred in full, and the server keeps the connection open."""
        self.has_ended = False
        """A read has found the connection closed."""
        self._unsent = b""
        self._timeout = request.timeout
        self._deadline = request.deadline
        self._lock = threading.Lock()  # keeps abort away from a connection that has gone back to its pool
        self._is_attached = False
        self._is_aborted = False

    @property
    def is_reusable(self) -> bool:
        return self.is_complete and not self._is_aborted

    def attach(self, connection: socket.socket) -> None:
        with self._lock:
            if self._is_aborted:
                raise ConnectionAbortedError
            self._connection = connection
            self._is_attached = True

    def detach(self) -> None:
        with self._lock:
            self._is_attached = False

    def abort(self) -> None:
        """Ends the request. Any thread can call it."""
        with self._lock, contextlib.suppress(OSError):
            self._is_aborted = True
            if not self._is_attached:
                return
            # A normal close goes on sending, so the request could arrive late and undo a newer replacement of its job.
            self._connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            socket.socket.shutdown(self._connection, socket.SHUT_RDWR)  # an SSLSocket's own method turns TLS off

    def sendall(self, data: bytes) -> None:
        """Only collects the head and the body, because a write for each would wake the server twice."""
        self._unsent += data

    def send_request(self) -> bool:
        """Returns False if the server has stopped reading. It may have answered, as to a job that is too large."""
        unsent = memoryview(self._unsent)
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            while unsent:
                self._connection.settimeout(_next_wait(self._timeout, self._deadline))
                sent = self._connection.send(unsent[:_WRITE_BYTES])
                unsent = unsent[sent:]
        return not unsent

    def makefile(self, mode: str) -> io.BufferedReader:
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._connection.settimeout(_next_wait(self._timeout, self._deadline))
        size = self._connection.recv_into(buffer)
        self.has_ended = size == 0
        return size

    def close(self) -> None:
        """Leaves the connection to its pool. http.client may call this before it has read the body."""


def _next_wait(timeout: float, deadline: float | None) -> float | None:
    """Returns the socket's timeout for the next read or write, or raises TimeoutError after the deadline."""
    seconds = timeout if deadline is None else min(timeout, deadline - time.monotonic())
    if seconds <= 0:
        raise TimeoutError
    return None if seconds == math.inf else seconds


def _is_readable(connection: socket.socket) -> bool:
    if not hasattr(select, "poll"):  # as on Windows; elsewhere, select fails above descriptor 1023
        return bool(select.select([connection], [], [], 0)[0])
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(0))

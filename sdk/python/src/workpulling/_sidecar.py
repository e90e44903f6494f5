"""Sends requests about an attempt to the sidecar."""

import asyncio
import collections
import contextlib
import functools
import os
import re
import socket
from urllib.parse import urlsplit

from ._httpx import httpx

# With HTTP/1.0, the answer is never chunked.
_REQUEST = "{} {} HTTP/1.0\r\nHost: {}\r\nConnection: keep-alive\r\nContent-Length: {}\r\n\r\n"
_STATUS = re.compile(rb"HTTP/1\.\d (\d{3})")
_LENGTH = re.compile(rb"\r\ncontent-length: *(\d{1,9})", re.IGNORECASE)


@functools.cache
def sidecar_transport() -> httpx.HTTPTransport:
    # An httpx.Client would log each URL, which holds the attempt's secret. Each running job has a long poll,
    # so connections are not limited. They use no TLS, so no certificates are loaded.
    return httpx.HTTPTransport(limits=httpx.Limits(max_connections=None, max_keepalive_connections=32), verify=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=sidecar_transport.cache_clear)  # its connections are the parent's


def ask_sidecar(method: str, url: str, body: bytes, timeout: float | None = None) -> httpx.Response:
    """Blocks until the answer is read, or raises httpx.HTTPError. Any thread or forked child can call it."""
    request = httpx.Request(method, url, content=body, extensions={"timeout": httpx.Timeout(timeout).as_dict()})
    response = sidecar_transport().handle_request(request)
    response.read()
    return response


class SidecarConnections:
    """Sends small requests from the event loop. httpx would take several times a short job's CPU time.

    It keeps as many connections as there have been requests at once.
    """

    def __init__(self) -> None:
        self._idle: dict[str, list[socket.socket]] = collections.defaultdict(list)

    async def send(self, method: str, url: str, body: bytes) -> tuple[int, bytes]:
        """Returns the answer's status and body, or raises OSError. The request must be safe to repeat."""
        parts = urlsplit(url)
        request = _REQUEST.format(method, parts.path, parts.netloc, len(body)).encode() + body
        idle = self._idle[parts.netloc]
        if idle:
            with contextlib.suppress(OSError):  # the sidecar closes connections that stay idle
                return await _exchange(idle.pop(), None, request, idle)
        connection = socket.socket(socket.AF_INET6 if parts.netloc.startswith("[") else socket.AF_INET)
        connection.setblocking(False)
        return await _exchange(connection, (parts.hostname or "", parts.port or 80), request, idle)

    def __del__(self) -> None:
        for idle in self._idle.values():
            for connection in idle:
                connection.close()


async def _exchange(
    connection: socket.socket, connect_to: tuple[str, int] | None, request: bytes, idle: list[socket.socket]
) -> tuple[int, bytes]:
    """Adds the connection to idle after an answer, and otherwise closes it."""
    loop = asyncio.get_running_loop()
    try:
        if connect_to is not None:
            await loop.sock_connect(connection, connect_to)
        await loop.sock_sendall(connection, request)
        received = b""
        while True:
            part = await loop.sock_recv(connection, 4096)
            received += part
            if answer := parse_answer(received, closed=not part):
                idle.append(connection)
                return answer
            if not part:
                raise ConnectionError("the sidecar closed the connection without an answer")
    except BaseException:
        connection.close()
        raise


def parse_answer(received: bytes, closed: bool) -> tuple[int, bytes] | None:
    """Returns the status and the body, or None unless the answer is complete."""
    head, separator, body = received.partition(b"\r\n\r\n")
    status = _STATUS.match(head)
    length = _LENGTH.search(head)
    complete = len(body) >= int(length[1]) if length else closed
    return (int(status[1]), body) if separator and status and complete else None

"""One HTTP connection of the plain client. httpx's transport takes several times the CPU time for a request."""

import contextlib
import http.client
import re
import select
import socket
import ssl
import time
from collections.abc import Mapping

from ._httpx import httpx

CONNECT_SECONDS = 5
KEEP_ALIVE_SECONDS = 30
_REQUEST_LINE = re.compile(r"[A-Z]+ [!-~]+ HTTP/1\.1")
_HEADER_NAME = re.compile(r"[A-Za-z0-9-]+")
_HEADER_VALUE = re.compile(r"(?![ \t])[^\0\n\v\f\r]*(?<![ \t])")


class PlainTransport:
    """Carries one request at a time, and raises httpx's errors.

    It does not use http.client's HTTPConnection, to whose requests libraries such as Sentry add headers.
    """

    def __init__(self, url: str, socket_path: str | None, tls: ssl.SSLContext) -> None:
        self._socket: socket.socket | None = None
        self._expires = 0.0
        self._url = httpx.URL(url)
        self._host = self._url.netloc.decode()
        self._prefix = self._url.raw_path.decode().rstrip("/")
        self._socket_path = socket_path
        self._tls = tls

    def send(self, method: str, path: str, headers: Mapping[str, str], body: bytes, timeout: float) -> httpx.Response:
        """timeout limits each read and each write."""
        request = self._head(method, path, headers, len(body)) + body
        reusable = False
        try:
            connection = self._connect(min(timeout, CONNECT_SECONDS))
            if connection.gettimeout() != timeout:
                connection.settimeout(timeout)
            is_sent = _write(connection, request)
            with http.client.HTTPResponse(connection) as response:
                response.begin()
                content = response.read()
            reusable = is_sent and not response.will_close
        except (OSError, ValueError, http.client.HTTPException) as error:
            raise httpx.NetworkError(str(error)) from error
        finally:
            if not reusable:  # also after a signal's exception, or the next request would get this one's answer
                self.close()
        self._expires = time.monotonic() + KEEP_ALIVE_SECONDS
        fields = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in response.headers.raw_items()]
        return httpx.Response(response.status, headers=fields, content=content)

    def _head(self, method: str, path: str, headers: Mapping[str, str], length: int) -> bytes:
        line = f"{method} {self._prefix}{path} HTTP/1.1"
        valid = all(_HEADER_NAME.fullmatch(name) and _HEADER_VALUE.fullmatch(value) for name, value in headers.items())
        if not valid or not _REQUEST_LINE.fullmatch(line):
            raise httpx.LocalProtocolError("the request has an illegal character")
        fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
        if length or method == "POST":
            fields += f"Content-Length: {length}\r\n"
        return f"{line}\r\nHost: {self._host}\r\n{fields}\r\n".encode()

    def _connect(self, timeout: float) -> socket.socket:
        connection = self._socket
        # An idle connection becomes readable when the server closes it.
        if connection is not None and time.monotonic() < self._expires and not _is_readable(connection):
            return connection
        self.close()
        if self._socket_path is not None:
            connection = self._socket = socket.socket(socket.AF_UNIX)
            connection.settimeout(timeout)
            connection.connect(self._socket_path)
            return connection
        host = self._url.raw_host.decode()
        is_secure = self._url.scheme == "https"
        port = self._url.port or (443 if is_secure else 80)
        connection = self._socket = socket.create_connection((host, port), timeout)
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if is_secure:
            connection = self._socket = self._tls.wrap_socket(connection, server_hostname=host)
        return connection

    def close(self) -> None:
        connection, self._socket = self._socket, None
        if connection is not None:
            connection.close()


def _write(connection: socket.socket, request: bytes) -> bool:
    """Returns False if the server has stopped reading. It may have answered, as it does to a job that is too large."""
    unsent = memoryview(request)
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while unsent:
            unsent = unsent[connection.send(unsent) :]
    return not unsent


def _is_readable(connection: socket.socket) -> bool:
    if not hasattr(select, "poll"):  # as on Windows; elsewhere, select fails above descriptor 1023
        return bool(select.select([connection], [], [], 0)[0])
    poll = select.poll()
    poll.register(connection, select.POLLIN)
    return bool(poll.poll(0))

"""The pool of connections, against a server that sends given bytes."""

import asyncio
import contextlib
import http.server
import math
import socket
import threading

import pytest

from workpulling import Client, InvalidRequest
from workpulling._http import ConnectionPool, Request

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n"
LAST = b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nok"
HANG_UP = {"Hang-Up": "1"}


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.clients.append(self.client_address)
        self.server.headers = self.headers
        self.wfile.write(self.server.answers[self.path.removeprefix("/prefix/")])
        self.close_connection = "Hang-Up" in self.headers


@contextlib.contextmanager
def serving(**answers):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.answers, server.clients = {"ok": OK, **answers}, []
        server.url = f"http://127.0.0.1:{server.server_port}/prefix"
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        pool = ConnectionPool(server.url)
        try:
            yield pool, server
        finally:
            pool.close()
            server.shutdown()


def test_a_connection_is_used_until_the_server_closes_it():
    with serving(chunked=CHUNKED, last=LAST) as (pool, server):
        for path, headers in [("chunked", {}), ("last", HANG_UP), ("ok", {})]:
            assert pool.send(Request("POST", path, headers)).content == b"ok"
    first, second, third = server.clients
    assert first == second != third


@pytest.mark.parametrize("answer", [b"", b"nonsense\r\n", OK[:17], OK[:25], OK[:-1], CHUNKED[:-8]])
@pytest.mark.parametrize("headers", [{}, HANG_UP])
def test_an_incomplete_answer_fails_and_ends_its_connection(answer, headers):
    with serving(broken=answer) as (pool, server):
        assert pool.send(Request("POST", "ok")).content == b"ok"
        with pytest.raises(ConnectionError):
            pool.send(Request("POST", "broken", headers, timeout=0.05))
        assert pool.send(Request("POST", "ok")).content == b"ok"
    assert server.clients[-1] != server.clients[0]


def test_a_refusal_before_the_end_of_the_body_is_read():
    with serving(large=OK.replace(b"200", b"413")) as (pool, _):
        assert pool.send(Request("POST", "large", HANG_UP, bytes(20 << 20))).status_code == 413


def test_a_header_is_sent_as_utf8():
    with serving() as (pool, server):
        pool.send(Request("POST", "ok", {"Idempotency-Key": "é€"}))
    assert server.headers["Idempotency-Key"].encode("latin-1").decode() == "é€"


@pytest.mark.parametrize("value", ["a\r\nB: c", "a\r\n b", "a\n", "a\0", " a", "a\t", "\ud800"])
def test_illegal_characters_are_not_sent(value):
    with serving() as (_, server), pytest.raises(InvalidRequest, match="a header cannot carry"):
        Client("f", url=server.url).submit(1, content_type=value)
    assert not server.clients


def test_a_cancellation_ends_the_request_on_its_thread():
    async def cancel(listener):
        pool = ConnectionPool(f"http://127.0.0.1:{listener.getsockname()[1]}")
        request = asyncio.create_task(pool.asend(Request("GET", "poll", timeout=math.inf)))
        connection, _ = await asyncio.to_thread(listener.accept)
        connection.settimeout(30)
        assert await asyncio.to_thread(connection.recv, 4096)
        request.cancel()
        return connection

    with (
        socket.create_server(("127.0.0.1", 0)) as listener,
        asyncio.run(cancel(listener)) as connection,
        contextlib.suppress(ConnectionResetError),
    ):
        assert connection.recv(1) == b""

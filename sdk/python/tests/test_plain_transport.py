"""The plain client's connection, against a server that sends given bytes."""

import contextlib
import http.server
import ssl
import threading

import pytest

from workpulling._httpx import httpx
from workpulling._plain_transport import PlainTransport

OK = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"
CHUNKED = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n"


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.clients.append(self.client_address)
        self.wfile.write(self.server.answers[self.path.removeprefix("/prefix/")])
        self.close_connection = "Hang-Up" in self.headers


@contextlib.contextmanager
def serving(**answers):
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.answers, server.clients = {"ok": OK, **answers}, []
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        url = f"http://127.0.0.1:{server.server_port}/prefix"
        transport = PlainTransport(url, None, ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT))
        try:
            yield transport, server.clients
        finally:
            transport.close()
            server.shutdown()


def test_a_connection_is_used_until_the_server_closes_it():
    with serving(chunked=CHUNKED) as (transport, clients):
        assert transport.send("POST", "/chunked", {}, b"", 60).content == b"ok"
        assert transport.send("POST", "/ok", {"Hang-Up": "1"}, b"", 60).content == b"ok"
        assert transport._socket.recv(1) == b""
        assert transport.send("POST", "/ok", {}, b"", 60).content == b"ok"
    assert clients[0] == clients[1]


@pytest.mark.parametrize("answer", [b"", b"nonsense\r\n", OK[:-1], CHUNKED[:-8]])
@pytest.mark.parametrize("headers", [{}, {"Hang-Up": "1"}])
def test_an_incomplete_answer_fails_and_ends_its_connection(answer, headers):
    with serving(broken=answer) as (transport, _):
        with pytest.raises(httpx.TransportError):
            transport.send("POST", "/broken", headers, b"", 0.05)
        assert transport._socket is None
        assert transport.send("POST", "/ok", {}, b"", 60).content == b"ok"


def test_a_refusal_before_the_end_of_the_body_is_read():
    with serving(large=OK.replace(b"200", b"413")) as (transport, _):
        assert transport.send("POST", "/large", {"Hang-Up": "1"}, bytes(20 << 20), 60).status_code == 413


def test_illegal_characters_are_not_sent():
    requests = [("/ok", {"A": value}) for value in ("a\r\nB: c", "a\n", "a\0", " a", "a\t")]
    with serving() as (transport, clients):
        for path, headers in [*requests, ("/ok", {"A:": "b"}), ("/o k", {})]:
            with pytest.raises(httpx.LocalProtocolError):
                transport.send("POST", path, headers, b"", 60)
    assert not clients

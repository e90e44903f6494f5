"""How both clients use their connections, with and without TLS, above all when these go silent."""

import asyncio
import concurrent.futures
import contextlib
import http.server
import inspect
import json
import os
import socket
import ssl
import subprocess
import threading
import time
import types

import pytest

from workpulling import AsyncClient, Client, InvalidRequest, Unavailable, _operations

REPEAT_SECONDS = 0.2
LARGE = bytes(12 << 20)  # exceeds the buffers of a socket


class Intake(http.server.BaseHTTPRequestHandler):
    """The server's plan has a method's name for each request. Further requests are answered at once."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_POST(self):
        self.server.seen.append(types.SimpleNamespace(peer=self.client_address, id=self.headers["idempotency-key"]))
        with contextlib.suppress(OSError):
            if self.client_address in self.server.lost:
                return self.silent()
            getattr(self, self.server.plan.pop(0) if self.server.plan else "answer")()

    do_GET = do_POST

    def answer(self, status=200):
        self.rfile.read(int(self.headers.get("content-length", 0)) if status != 413 else 0)
        job = {"id": "a", "state": "confirmed", "attempts": 0}
        body = json.dumps([job] if "batch" in self.headers.get("content-type", "") else job).encode()
        self.wfile.write(b"HTTP/1.1 %d \r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body))

    def silent(self):
        self.server.ended.wait()
        self.close_connection = True

    def late(self):
        time.sleep(2 * REPEAT_SECONDS)
        self.answer()

    def unavailable(self):
        self.answer(503)

    def together(self):
        self.server.barrier.wait()
        self.answer()

    def slow_reader(self):
        for _ in range(8):
            time.sleep(REPEAT_SECONDS / 2)
            self.rfile.read(len(LARGE) // 4)
        self.headers.replace_header("content-length", len(LARGE))
        self.answer()

    def too_large(self):
        self.answer(413)
        time.sleep(REPEAT_SECONDS / 2)  # as Go's server does, before it resets the connection
        self.close_connection = True

    def hang_up(self):
        self.answer()
        self.connection.shutdown(socket.SHUT_RDWR)
        self.close_connection = True
        self.server.hung_up.set()


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    ca, key = (tmp_path_factory.mktemp("tls") / name for name in ("ca", "key"))
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=ca -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*command.split(), "-keyout", key, "-out", ca], check=True, capture_output=True)
    return ca, key


@pytest.fixture
def server(request, certificate):
    """It uses TLS if the test's parameter is https."""
    scheme = getattr(request, "param", "http")
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Intake) as server:
        server.plan, server.seen, server.lost = [], [], set()
        server.ended, server.hung_up, server.barrier = threading.Event(), threading.Event(), threading.Barrier(3)
        server.location = {"url": f"{scheme}://127.0.0.1:{server.server_port}", "ca_file": certificate[0]}
        if scheme == "https":
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            tls.load_cert_chain(*certificate)
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.ended.set()
        server.shutdown()


both_schemes = pytest.mark.parametrize("server", ["http", "https"], indirect=True)


@pytest.fixture
def quick_repeat(monkeypatch):
    monkeypatch.setattr(_operations, "REPEAT_SECONDS", REPEAT_SECONDS)


@pytest.fixture(params=["plain", "asyncio", "uvloop"])
def caller(request, server):
    """Its client repeats no failed request. Its function done awaits a call of that client, if necessary."""
    client = (Client if request.param == "plain" else AsyncClient)("f", retry_for=0, **server.location)
    loop = (pytest.importorskip("uvloop") if request.param == "uvloop" else asyncio).new_event_loop()
    thread = threading.Thread(target=loop.run_forever)
    thread.start()

    def done(call):
        return asyncio.run_coroutine_threadsafe(call, loop).result() if inspect.iscoroutine(call) else call

    yield types.SimpleNamespace(client=client, done=done, submit=lambda *a, **k: done(client.submit(*a, **k)))
    done(client.close())
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def lose_three_idle_connections(server, caller):
    server.plan = ["together"] * 3
    with concurrent.futures.ThreadPoolExecutor(3) as threads:
        list(threads.map(lambda id: caller.done(caller.client.job(id).status()), "abc"))
    server.lost = {request.peer for request in server.seen}
    server.seen.clear()


@both_schemes
@pytest.mark.parametrize(("payload", "timeout"), [(1, None), (1, 30), (LARGE, None)], ids=["small", "timeout", "large"])
def test_a_silent_submission_repeats_on_a_new_connection(quick_repeat, server, caller, payload, timeout):
    lose_three_idle_connections(server, caller)
    assert caller.submit(payload, timeout=timeout).id == "a"
    first, second = server.seen
    assert (first.peer in server.lost, second.peer in server.lost, second.id) == (True, False, first.id)


def test_a_timeout_spares_the_next_calls_the_other_silent_connections(server, caller):
    lose_three_idle_connections(server, caller)
    with pytest.raises(Unavailable, match="timed out"):
        caller.submit(1, timeout=0.1)
    server.plan = ["together"] * 3
    with concurrent.futures.ThreadPoolExecutor(3) as threads:
        list(threads.map(caller.submit, range(3)))
    assert [request.peer in server.lost for request in server.seen] == [True, False, False, False]


def test_the_repeat_waits_for_a_slow_producer(quick_repeat, server, caller):
    server.plan = ["late", "late"]
    assert caller.submit(1).id == "a"
    assert len(server.seen) == 2


def test_the_repeat_ends_at_the_timeout(quick_repeat, server, caller):
    server.plan = ["silent", "silent"]
    with pytest.raises(Unavailable, match="timed out") as raised:
        caller.submit(1, timeout=3 * REPEAT_SECONDS)
    assert [request.id for request in server.seen] == [raised.value.job_id] * 2


def test_waits_and_look_ups_keep_their_limits(quick_repeat, server, caller):
    server.plan = ["late", "late"]
    job = caller.client.job("a")
    assert (caller.done(job.wait()).state, caller.done(job.status()).state) == ("succeeded", "succeeded")
    assert len(server.seen) == 2


def test_only_the_first_silence_is_cut_short(quick_repeat, server):
    server.plan = ["unavailable", "silent", "unavailable", "late"]
    with Client("f", **server.location) as client:
        client.submit(1)
    assert len(server.seen) == 4


def test_the_jobs_of_a_map_keep_their_limit(quick_repeat, server):
    server.plan = ["late"]
    with Client("f", retry_for=0, **server.location) as client:
        run = client.map([1])._run
        run._unread.detach()
        client._connection.run(run._submit())
    assert len({request.peer for request in server.seen}) == 1


@pytest.mark.parametrize("server", ["https"], indirect=True)
def test_an_upload_that_makes_progress_is_not_repeated(monkeypatch, server, caller):
    monkeypatch.setattr(_operations, "REPEAT_SECONDS", 3.5 * REPEAT_SECONDS)
    server.plan = ["slow_reader"]
    caller.submit(3 * LARGE)
    assert len(server.seen) == 1


def test_an_abandoned_request_is_not_sent_on(caller):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        client = type(caller.client)("f", url=f"http://127.0.0.1:{listener.getsockname()[1]}")
        with pytest.raises(Unavailable):
            caller.done(client.submit(LARGE, timeout=0.5))
        with listener.accept()[0] as connection, pytest.raises(ConnectionResetError):
            while connection.recv(1 << 20):
                pass


@both_schemes
def test_a_refusal_during_the_upload_is_read(server, caller):
    server.plan = ["too_large"]
    with pytest.raises(InvalidRequest):
        caller.submit(LARGE)
    assert caller.submit(1).id == "a"


@both_schemes
def test_a_connection_serves_until_the_server_closes_it(server, caller):
    server.plan = ["answer", "hang_up"]
    caller.submit(1)
    caller.submit(2, timeout=30)
    server.hung_up.wait()
    caller.submit(3)
    first, second, third = (request.peer for request in server.seen)
    assert first == second != third


def test_a_timeout_starts_no_thread_on_an_open_connection(monkeypatch, server, caller):
    caller.submit(1)
    with monkeypatch.context() as patch:
        patch.delattr(threading.Thread, "start")
        assert caller.submit(2, timeout=30).id == "a"


@pytest.mark.parametrize("server", ["https"], indirect=True)
def test_a_new_ca_applies_at_once(server, caller, certificate, tmp_path):
    ca = tmp_path / "ca"
    ca.write_bytes(certificate[0].read_bytes())
    client = type(caller.client)("f", url=server.location["url"], ca_file=ca, retry_for=0)
    caller.done(client.submit(1))
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=other"
    subprocess.run([*command.split(), "-keyout", tmp_path / "key", "-out", ca], check=True, capture_output=True)
    with pytest.raises(Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
        caller.done(client.submit(2))
    caller.done(client.close())


@pytest.mark.parametrize("server", ["https"], indirect=True)
def test_the_certificate_must_name_the_host(server, caller):
    location = server.location | {"url": server.location["url"].replace("127.0.0.1", "localhost")}
    with pytest.raises(Unavailable, match="mismatch"):
        caller.done(type(caller.client)("f", retry_for=0, **location).submit(1))


def test_a_unix_socket_serves_each_client(caller, server, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    client = type(caller.client)("f", socket="s", retry_for=0)
    monkeypatch.setattr(Intake, "disable_nagle_algorithm", False)
    with socket.create_server("s", family=socket.AF_UNIX) as listener:
        threading.Thread(target=lambda: server.process_request(*listener.accept()), daemon=True).start()
        assert [caller.done(client.submit(1, timeout=timeout)).id for timeout in (30, None)] == ["a", "a"]
    caller.done(client.close())


def test_a_cancelled_call_leaves_its_answer_to_no_other(server):
    async def cancel_and_submit():
        async with AsyncClient("f", retry_for=0, **server.location) as client:
            await client.submit(1)
            server.plan = ["late"]
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(client.submit(2), 0.05)
            await client.submit(3)

    asyncio.run(cancel_and_submit())
    assert server.seen[-1].peer != server.seen[0].peer


def test_the_loops_of_several_threads_share_an_async_client(server):
    client = AsyncClient("f", retry_for=0, **server.location)
    with concurrent.futures.ThreadPoolExecutor(4) as threads:
        jobs = list(threads.map(lambda number: asyncio.run(client.submit(number)), range(40)))
    asyncio.run(client.close())
    assert len(jobs) == len(server.seen) == 40


@both_schemes
@pytest.mark.filterwarnings("ignore:.*fork:DeprecationWarning")
def test_a_forked_child_leaves_its_parents_connection_alone(server, caller):
    caller.submit(1, timeout=30)
    if (child := os.fork()) == 0:
        try:
            call = caller.client.submit(2, timeout=30)
            if inspect.iscoroutine(call):
                asyncio.run(call)
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    caller.submit(3)
    first, second, third = (request.peer for request in server.seen)
    assert first == third != second


@pytest.mark.parametrize("server", ["https"], indirect=True)
def test_a_tls_context_from_before_gevents_patch_is_replaced(server, monkeypatch):
    """Gunicorn's gevent workers patch ssl after the fork, when a preloaded app may already have submitted."""
    wrapped = []

    class PatchedContext(ssl.SSLContext):
        def wrap_socket(self, connection, **options):
            wrapped.append(options["server_hostname"])
            return super().wrap_socket(connection, **options)

    def create_patched_context(cadata):
        context = PatchedContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=cadata)
        return context

    with Client("f", retry_for=0, **server.location) as client:
        client.submit(1)
        monkeypatch.setattr(ssl, "SSLContext", PatchedContext)
        monkeypatch.setattr(ssl, "create_default_context", create_patched_context)
        client.submit(2)
        client.submit(3)
    assert wrapped == ["127.0.0.1"]

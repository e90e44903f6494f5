"""What a real run does not do on demand. test/sdk has the rest."""

import asyncio
import base64
import contextlib
import datetime
import hmac
import http.server
import json
import random
import re
import socket
import ssl
import subprocess
import threading
import time

import pytest

import workpulling
from workpulling import AsyncClient, Client, Job, _connection, _map, _warning, verify_callback


class Intake(http.server.BaseHTTPRequestHandler):
    """Gives the server's answers in turn, and then stores every job. The answer None closes the connection."""

    def do_POST(self):
        self.server.bodies.append(self.rfile.read(int(self.headers.get("content-length", 0))))
        self.server.paths.append(self.path)
        self.server.requests.append(self.headers)
        if answer := self.server.answers.pop(0) if self.server.answers else (202, {}, '{"id": "a"}'):
            self.send_response(answer[0])
            for field in answer[1].items():
                self.send_header(*field)
            self.end_headers()
            self.wfile.write(answer[2].encode())

    do_GET = do_PUT = do_POST


@contextlib.contextmanager
def intake(*answers, tls=None):
    with http.server.HTTPServer(("127.0.0.1", 0), Intake) as server:
        server.answers, server.requests, server.bodies = list(answers), [], []
        server.paths = []
        server.url = f"http{'s' * bool(tls)}://127.0.0.1:{server.server_port}"
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield server
        finally:
            server.shutdown()


def test_default_ids_are_uuids_that_begin_with_the_time(monkeypatch):
    monkeypatch.setattr(time, "time_ns", lambda: 0x01A2F8C35D10 * 1_000_000)
    with intake() as server:
        for _ in range(2):
            Client("f", url=server.url).submit(1)
    first, second = (request["idempotency-key"] for request in server.requests)
    assert first != second
    assert re.fullmatch("01a2f8c35d107[0-9a-f]{3}[89ab][0-9a-f]{15}", first)


def test_retries_keep_the_id_and_obey_retry_after(monkeypatch):
    pauses = []
    monkeypatch.setattr(time, "sleep", pauses.append)
    with intake(None, (429, {"retry-after": "7"}, "{}"), (502, {}, "<html>"), (401, {}, "")) as server:
        assert Client("f", url=server.url).submit(1).id == "a"
    assert (len(server.requests), len({request["idempotency-key"] for request in server.requests})) == (5, 1)
    assert [pause >= 7 for pause in pauses] == [False, True, False, False]


@pytest.mark.parametrize(
    ("answers", "kind"),
    [
        ([(503, {"retry-after": "600"}, "")], workpulling.Unavailable),
        ([(401, {}, "")] * 5, workpulling.AccessDenied),
        ([(403, {}, "[]")], workpulling.AccessDenied),
        ([(302, {"location": "/login"}, "")], workpulling.InvalidRequest),
    ],
)
def test_errors_have_a_type_and_the_id(monkeypatch, answers, kind):
    monkeypatch.setattr(time, "sleep", lambda _: None)
    with intake(*answers) as server, pytest.raises(kind) as raised:
        Client("f", url=server.url).submit(1, id="mine")
    assert raised.value.job_id == "mine"


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize("stall", ["look-up", "silence", "trickle"])
def test_a_timeout_ends_a_submission_wherever_it_stalls(monkeypatch, kind, stall):
    """Each stall lasts until the call has ended."""
    ended, resolve = threading.Event(), socket.getaddrinfo

    def serve():
        with contextlib.suppress(OSError), listener.accept()[0] as connection:
            connection.sendall(b"HTTP/1.1 202 Accepted\r\n\r\n" if stall == "trickle" else b"")
            while not ended.wait(0.01):
                connection.sendall(b" " if stall == "trickle" else b"")

    async def submit():
        client = kind("f", url=f"http://localhost:{listener.getsockname()[1]}")
        try:
            await client.submit(1, id="mine", timeout=0.1)
        finally:
            ended.set()

    def stalled_look_up(_, *arguments, **options):
        if stall == "look-up":
            ended.wait()
        return resolve("127.0.0.1", *arguments, **options)

    monkeypatch.setattr(socket, "getaddrinfo", stalled_look_up)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        with pytest.raises(workpulling.Unavailable, match="timed out") as raised:
            asyncio.run(submit())
    assert raised.value.job_id == "mine"


def test_a_timeout_reports_why_the_flow_refused():
    full = (429, {"retry-after": "60"}, '{"type": "no-credit"}')
    with intake(full) as server, pytest.raises(workpulling.Unavailable) as raised:
        Client("f", url=server.url).submit(1, timeout=30)
    assert raised.value.problem == "no-credit"


def test_requests_ignore_the_apps_global_settings(monkeypatch):
    with intake((200, {}, "")) as server, socket.socket() as refuses:
        refuses.bind(("127.0.0.1", 0))
        for name in ("HTTP_PROXY", "http_proxy", "ALL_PROXY"):
            monkeypatch.setenv(name, f"http://127.0.0.1:{refuses.getsockname()[1]}")
        monkeypatch.setattr(Intake, "timeout", 30)
        job = Job({"ce-workpullingmessageid": "a", "workpulling-job-url": server.url})
        job._watched = True
        socket.setdefaulttimeout(1e-9)
        try:
            assert job.save_checkpoint(1)
            assert Client("f", url=server.url, retry_for=0).submit(1).id == "a"
        finally:
            socket.setdefaulttimeout(None)


def test_batch_results_follow_the_pages():
    pages = [
        {"items": [{"id": "a", "state": "confirmed", "result": "1", "contentType": "application/json"}], "next": 1},
        {"items": [], "next": 5},
        {
            "items": [{"id": state, "state": state} for state in ("stored", "unknown", "cancelled", "dropped")],
            "total": 5,
        },
    ]

    async def collect(client):
        return [pair async for pair in client.batch_results("may")]

    with intake(*[(200, {}, json.dumps(page)) for page in pages * 2]) as server:
        plain = list(Client("f", url=server.url).batch_results("may"))
        assert repr(asyncio.run(collect(AsyncClient("f", url=server.url)))) == repr(plain)
    errors = [type(error).__name__ for _, error in plain[1:]]
    assert (plain[0], errors) == (("a", 1), ["NotFinished", "ResultUnavailable", "JobCancelled", "JobFailed"])


def test_each_job_and_suffix_has_its_own_valid_batch_name():
    ids, suffixes = ["|local|a", "local|a", "%C3%A9" * 128, "x" * 256, "|"], ["", "a", "a|", "é" * 300]
    names = [Job({"ce-workpullingmessageid": id}).batch_name(suffix) for id in ids for suffix in suffixes]
    assert len(set(names)) == len(names)
    assert all(re.fullmatch(r"\w[\w-]{0,199}", name, re.ASCII) for name in names)


@pytest.mark.parametrize("resume", [False, True])
def test_map_says_whether_it_resumes_its_batch(resume):
    with intake((404, {}, ""), (403, {}, "")) as server, pytest.raises(workpulling.AccessDenied):
        next(Client("f", url=server.url).map([1], batch="may", resume=resume))
    headers = server.requests[1]
    assert (headers["Workpulling-Resume"], headers["Workpulling-Cancellations"]) == (str(resume).lower(), "0")


def test_map_submits_the_payloads_before_a_failure_of_their_source():
    with intake((207, {}, '[{"id": "a", "status": 202}]')) as server, pytest.raises(ZeroDivisionError):
        next(Client("f", url=server.url).map(1 / number for number in (1, 0)))
    assert len(server.requests) == 1


def test_a_warning_is_logged_once_and_then_rarely(monkeypatch, caplog):
    warnings = _warning.WarningLog("f")
    for now, text in [(1, None), (2, "a"), (3, "b"), (302, "a"), (303, "c"), (304, "d"), (9999, "c"), (9999, 7)]:
        monkeypatch.setattr(time, "monotonic", lambda now=now: now)
        warnings.report({"warning": text})
    assert caplog.messages == ["flow f: a", "flow f: c"]


@pytest.mark.parametrize(("member", "logged"), [({"warning": "it fails"}, ["flow f: it fails"]), ({}, [])])
def test_result_and_wait_log_the_warning_of_their_job(caplog, member, logged):
    unfinished = (409, {}, json.dumps({"type": "not-finished"} | member))
    with intake(unfinished, unfinished, (200, {}, "done")) as server:
        assert Client("f", url=server.url).job("a").result() == b"done"
    job = {"id": "a", "attempts": 0}
    answers = [(200, {}, json.dumps(job | more)) for more in ({"state": "stored"} | member, {"state": "cancelled"})]
    with intake(*answers) as server:
        assert Client("f", url=server.url).job("a").wait().state == "cancelled"
    assert caplog.messages == logged * 2


@pytest.mark.parametrize(
    ("batch", "logged"),
    [
        ((200, {}, '{"warning": "they fail"}'), ["flow f: they fail"]),
        ((200, {}, "{}"), []),
        ((403, {}, ""), []),
        ((503, {}, ""), []),
        (None, []),
    ],
)
def test_map_logs_the_warning_of_its_batch_and_does_without_it(monkeypatch, caplog, batch, logged):
    monkeypatch.setattr(_map, "_SWEEP_SECONDS", 0)
    stored, closed = (207, {}, '[{"id": "a", "status": 202}]'), (200, {}, "{}")
    waiting, done = (
        (200, {}, json.dumps({"items": [{"id": "a", "state": state, "result": "done"}]}))
        for state in ("stored", "confirmed")
    )
    with intake(stored, closed, waiting, batch, done) as server:
        assert list(Client("f", url=server.url).map([1])) == [b"done"]
    assert (caplog.messages, len(server.requests)) == (logged, 5)


def test_options_become_headers():
    noon = datetime.datetime(2030, 1, 2, 12, tzinfo=datetime.timezone(datetime.timedelta(hours=2)))
    with intake() as server:
        Client("f", url=server.url).submit(1, key="ä\n", not_before=noon, expires=1e-7, replace=False, priority=None)
    sent = {name: value for name, value in server.requests[0].items() if name.startswith("Workpulling")}
    assert sent == {
        "Workpulling-Key": "%C3%A4%0A",
        "Workpulling-Not-Before": "2030-01-02T10:00:00+00:00",
        "Workpulling-Expires": "0.000s",
    }


def test_the_token_and_the_ca_rotate(tmp_path):
    tls, token, ca, key = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), tmp_path / "t", tmp_path / "ca", tmp_path / "key"
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=ca -addext subjectAltName=IP:127.0.0.1"
    with intake(tls=tls) as server:
        client = Client("f", url=server.url, token_file=token, ca_file=ca, retry_for=0)
        for value in ("first", "second"):
            subprocess.run([*command.split(), "-keyout", key, "-out", ca], check=True, capture_output=True)
            tls.load_cert_chain(ca, key)
            token.write_text(f"\ufeff{value}\r\n")
            client.submit(1)
        with pytest.raises(workpulling.Unavailable, match="CERTIFICATE_VERIFY_FAILED"):
            Client("f", url=server.url, retry_for=0).submit(1)
    assert [request["authorization"] for request in server.requests] == ["Bearer first", "Bearer second"]


@pytest.mark.parametrize(
    ("files", "given", "want"),
    [
        ("token ca", {}, ("https://f-intake.shop.svc", None, "token")),
        ("token ca workpulling-data", {"namespace": "bank"}, ("https://f-intake.bank.svc", None, "token")),
        ("ca namespace", {}, ("https://f-intake.front.svc", None, None)),
        ("token ca", {"url": "http://proxy/"}, ("http://proxy", None, None)),
        ("socket", {}, ("http://localhost", "socket", None)),
        ("workpulling-data", {}, ("http://localhost", "workpulling-data/run/intake.sock", None)),
        ("token", {}, "workpulling connect"),
        ("", {}, "workpulling run"),
        ("token ca", {"namespace": "example.com/"}, "not the name"),
    ],
)
def test_the_client_finds_its_flow(tmp_path, monkeypatch, files, given, want):
    claims = base64.urlsafe_b64encode(json.dumps({"kubernetes.io": {"namespace": "shop"}}).encode()).decode()
    monkeypatch.chdir(tmp_path)
    for variable in ("KUBERNETES_SERVICE_HOST", "WORKPULLING_INTAKE_SOCKET"):
        monkeypatch.delenv(variable, raising=False)
    for name in ("TOKEN_FILE", "CA_FILE", "NAMESPACE_FILE", "POD_SOCKET"):
        monkeypatch.setattr(_connection, name, tmp_path / name.replace("POD_", "").replace("_FILE", "").lower())
    for name in files.split():
        (tmp_path / name).write_text(f"a.{claims.rstrip('=')}.c" if name == "token" else "front")
    if isinstance(want, str):
        with pytest.raises(workpulling.ConfigurationError, match=want):
            _connection.locate("f", given)
    else:
        url, socket, token, _ = _connection.locate("f", given)
        assert (url, *(path and str(path).removeprefix(f"{tmp_path}/") for path in (socket, token))) == want


def test_callbacks():
    old, new = ("whsec_" + base64.b64encode(key * 24).decode() for key in (b"o", b"n"))

    def signed(age):
        timestamp = str(int(time.time() - age))
        mac = base64.b64encode(hmac.digest(b"n" * 24, f"a.{timestamp}.{{}}".encode(), "sha256")).decode()
        return {"Webhook-Id": "a", "Webhook-Timestamp": timestamp, "Webhook-Signature": f"v1,x v1,{mac}"}

    assert verify_callback(b"{}", signed(0), f"\ufeff{old}\r\n{new}\r\n") == {}
    for headers, secret in [(signed(0), old), (signed(400), new), (signed(-400), new), ({}, new)]:
        with pytest.raises(workpulling.InvalidSignature):
            verify_callback(b"{}", headers, secret)
    with pytest.raises(workpulling.ConfigurationError):
        verify_callback(b"{}", signed(0), "")
    chance = random.Random(1)
    for _ in range(2000):
        headers = signed(0)
        headers[chance.choice(list(headers))] = "".join(chance.choices("v1, .9²٣é\ud800", k=chance.randrange(30)))
        with pytest.raises(workpulling.InvalidSignature):
            verify_callback(b"{}", headers, new)


def test_a_type_is_any_printable_text():
    with intake() as server:
        client = Client("f", url=server.url)
        for type in ("", " a", "a\n", print):
            for call in (client.submit, client.map):
                with pytest.raises(workpulling.InvalidRequest, match="the type"):
                    call([1], type=type)
        client.submit(1, type="é/a")
    assert [request["workpulling-type"] for request in server.requests] == ["%C3%A9%2Fa"]


def test_a_resumed_map_warns_once_of_its_cancelled_jobs(caplog):
    jobs = [{"id": id, "new": False, "state": "cancelled"} for id in "abc"]
    with intake((200, {}, json.dumps(jobs))) as server:
        client = Client("f", url=server.url)
        run = client.map(range(3), batch="b", resume=True)._run
        run._unread.detach()
        client._connection.run(run._submit())
    assert caplog.text.count("replace=True") == 1


@pytest.mark.parametrize("killed", [False, True])
def test_the_error_says_to_start_a_stopped_run(killed, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    if killed:
        with socket.socket(socket.AF_UNIX) as left_behind:
            left_behind.bind("s")
    with pytest.raises(workpulling.Unavailable, match="start `workpulling run`"):
        Client("f", socket="s", retry_for=0).submit(1)
    with pytest.raises(workpulling.Unavailable, match="start `workpulling run`"):
        asyncio.run(AsyncClient("f", socket="s", retry_for=0).submit(1))

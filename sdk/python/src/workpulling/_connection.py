"""Finds a flow's intake, and carries requests to it with the current token and CA."""

import abc
import asyncio
import base64
import contextlib
import contextvars
import json
import os
import re
import ssl
import threading
import time
from collections.abc import Generator, Iterator, Mapping
from pathlib import Path
from socket import gaierror
from typing import Generic, NamedTuple, Protocol, TypeAlias, TypedDict, TypeVar

from ._async_transport import AsyncTransport
from ._errors import ConfigurationError, InvalidRequest
from ._httpx import httpx
from ._plain_transport import PlainTransport
from ._response import ParsedResponse

TOKEN_FILE = Path("/var/run/secrets/workpulling.dev/token")
CA_FILE = Path("/etc/workpulling/ca/ca.crt")
NAMESPACE_FILE = Path("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
POD_SOCKET = Path("/var/run/workpulling/intake.sock")
RUN_SOCKET = Path("workpulling-data/run/intake.sock")
_SOCKET_VARIABLE = "WORKPULLING_INTAKE_SOCKET"
_MAX_SOCKET_PATH = 100
# Each request needs a connection. Thousands of handshakes at once would overload the client and the producer.
MAX_LONG_POLLS = 100
_MAX_OTHER_REQUESTS = 32
_CONNECT_ADVICE = "`workpulling connect` gives a pod its token and CA"


class Location(TypedDict, total=False):
    """The options that say where a flow is."""

    namespace: str | None
    url: str | None
    socket: str | os.PathLike[str] | None
    token_file: str | os.PathLike[str] | None
    ca_file: str | os.PathLike[str] | None


class Address(NamedTuple):
    url: str
    socket: str | None = None
    token_file: Path | None = None
    ca_file: Path | None = None


def locate(flow: str, given: Location) -> Address:
    """Applies the rules of "Addresses" in docs/reference/sdk.md."""
    token, ca = _file(given.get("token_file"), TOKEN_FILE), _file(given.get("ca_file"), CA_FILE)
    if url := given.get("url"):
        if not url.startswith(("http://", "https://")):
            raise ConfigurationError(f"the url {url!r} must start with https:// or http://")
        if url.startswith("http://"):  # the pod's token must not travel unencrypted by default
            return Address(url.rstrip("/"), None, token if given.get("token_file") else None)
        return Address(url.rstrip("/"), None, token, ca)

    socket = given.get("socket") or os.environ.get(_SOCKET_VARIABLE)
    if not socket and token is None and POD_SOCKET.exists():
        socket = POD_SOCKET
    # A pod with neither file may be a CI job or a notebook that has its own run.
    if not socket and token is None and ca is None and RUN_SOCKET.parts[0] in os.listdir():
        socket = RUN_SOCKET
    if socket:
        absolute = os.path.abspath(socket)
        return Address("http://localhost", absolute if len(os.fsencode(absolute)) < _MAX_SOCKET_PATH else str(socket))

    if ca is None and (token is not None or "KUBERNETES_SERVICE_HOST" in os.environ):
        raise ConfigurationError(f"this pod has no CA certificate in {CA_FILE}; {_CONNECT_ADVICE}")
    if ca is None:
        raise ConfigurationError(
            f"the flow {flow} was not found, because this is no pod and {os.getcwd()} has no workpulling-data; "
            f"start `workpulling run` here, set {_SOCKET_VARIABLE}, or pass socket or url"
        )
    namespace = given.get("namespace") or _own_namespace(token)
    return Address(f"https://{flow}-intake.{checked_name(namespace)}.svc", None, token, ca)


def _file(given: str | os.PathLike[str] | None, default: Path) -> Path | None:
    return Path(given) if given else default if default.exists() else None


def checked_name(name: str) -> str:
    if not re.fullmatch(r"[a-z0-9-]+", name):  # it becomes part of the host that receives the token
        raise ConfigurationError(
            f"{name!r} is not the name of a flow or a namespace; pass an address as the url option"
        )
    return name


def _own_namespace(token: Path | None) -> str:
    # The token comes first, because a pod without an API token has no namespace file.
    with contextlib.suppress(LookupError, ValueError, TypeError):
        if token is not None:
            claims = base64.urlsafe_b64decode(_read(token).split(".")[1] + "==")
            return str(json.loads(claims)["kubernetes.io"]["namespace"])
    if NAMESPACE_FILE.exists():
        return _read(NAMESPACE_FILE)
    raise ConfigurationError(f"the pod's namespace is not known; pass namespace, or mount a token: {_CONNECT_ADVICE}")


def _read(path: Path) -> str:
    try:
        return path.read_bytes().decode("utf-8-sig").strip()
    except (OSError, UnicodeError) as error:
        raise ConfigurationError(f"{path} cannot be read: {error}") from None


class Request(NamedTuple):
    """A request for a path below /v1/flows/<flow>/. timeout limits the wait for its answer."""

    method: str
    path: str
    headers: Mapping[str, str] = {}
    body: bytes = b""
    timeout: float = 45  # the intake answers 503 after 30 s without its queue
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


class SilentConnection(ConnectionError):
    """A request had a connection, on which nothing moved for its timeout."""


class NotConnected(ConnectionError):
    """A request had no connection, so nothing was sent."""


class Interceptor(Protocol):
    """Answers requests in place of the flows, during a test."""

    all_clients: bool
    """It also answers clients that were given an address."""

    def send(self, flow: str, request: Request) -> httpx.Response: ...
    async def asend(self, flow: str, request: Request) -> httpx.Response: ...


# The list is for the whole process, because the threads of an app under test inherit no context variable.
interceptors: list[Interceptor] = []
interceptor_of_job: contextvars.ContextVar[Interceptor] = contextvars.ContextVar("workpulling.interceptor")


T = TypeVar("T")
Response: TypeAlias = ParsedResponse | httpx.Response
Steps = Generator[Request | float, Response, T]
"""An operation without I/O, so that the plain and the async client share it.

It yields a request or the seconds to sleep. It is sent the response, or thrown ConnectionError.
"""

Transport = TypeVar("Transport", PlainTransport, AsyncTransport)


class _Connection(abc.ABC, Generic[Transport]):
    """A pool of transports, each of which carries one request at a time."""

    def __init__(self, flow: str, location: Location) -> None:
        if unknown := location.keys() - Location.__annotations__.keys():
            raise TypeError(f"unknown option {min(unknown)}")
        self._flow = flow
        self._location = location
        self._address: Address | None = None  # found at the first request, so that importing a module cannot fail
        self._lock = threading.RLock()
        self._transports: list[Transport] = []
        self._idle: list[Transport] = []  # those with the current CA that carry no request
        self._owner: object = None
        self._tls: ssl.SSLContext | None = None
        self._tls_inputs: tuple[str | None, type] | None = None

    def _claim(self, owner: object) -> None:
        """owner is the process or event loop that can use the connections."""
        with self._lock:
            if owner != self._owner:
                self._transports, self._idle, self._owner = [], [], owner
                self._reset_limit()

    def _interceptor(self) -> Interceptor | None:
        if not (latest := interceptors[-1:]):
            return None
        interceptor = interceptor_of_job.get(latest[0])
        has_address = self._location.get("url") or self._location.get("socket") or os.environ.get(_SOCKET_VARIABLE)
        return interceptor if interceptor.all_clients or not has_address else None

    @contextlib.contextmanager
    def _prepared(self, request: Request, owner: object) -> Iterator[tuple[Transport, dict[str, str]]]:
        """Lends a transport of that owner, with the headers to send."""
        address = self._address = self._address or locate(self._flow, self._location)
        headers = dict(request.headers)
        if address.token_file is not None:
            headers["Authorization"] = "Bearer " + _read(address.token_file)
        ca = _read(address.ca_file) if address.ca_file else None
        with self._lock:
            self._claim(owner)  # again, because the loop of another thread may have used the client meanwhile
            # gevent replaces the class, as in Gunicorn's workers. An earlier context cannot wrap its sockets.
            tls_inputs = (ca, ssl.SSLContext)
            if self._tls is None or tls_inputs != self._tls_inputs:
                self._tls, self._tls_inputs, self._idle = _tls(address, ca), tls_inputs, []
            idle = self._idle
            if not idle:
                idle.append(self._new_transport(address, self._tls))
                self._transports.append(idle[-1])
            transport = idle.pop()
        try:
            if request.reconnect:
                transport.close()
            yield transport, headers
        except httpx.ReadTimeout:
            # The idle connections probably lead to the same silent node, and would each delay a call.
            with self._lock:
                for other in idle:
                    other.close()
            raise
        finally:
            idle.append(transport)

    def _path(self, request: Request) -> str:
        return f"/v1/flows/{self._flow}/{request.path}"

    @abc.abstractmethod
    def _new_transport(self, address: Address, tls: ssl.SSLContext) -> Transport: ...

    @abc.abstractmethod
    def _reset_limit(self) -> None: ...

    def _failure(self, error: httpx.TransportError) -> Exception:
        if isinstance(error, httpx.LocalProtocolError):  # its text could quote the token
            return InvalidRequest("an option or the token holds characters that a header cannot carry")
        place = self._address and (self._address.socket or self._address.url)
        cause: BaseException | None = error
        while cause is not None and not isinstance(cause, gaierror | ConnectionRefusedError | FileNotFoundError):
            cause = cause.__cause__ or cause.__context__
        advice = ""
        if isinstance(cause, gaierror):
            advice = "; check the flow's name and namespace"
        elif cause and self._address and self._address.socket not in (None, str(POD_SOCKET)):
            advice = "; start `workpulling run` if it has stopped"
        kind: type[ConnectionError] = ConnectionError
        if isinstance(error, httpx.ReadTimeout):
            kind = SilentConnection
        elif cause or isinstance(error, httpx.ConnectTimeout):
            kind = NotConnected
        return kind(f"no answer from {place}: {str(error) or type(error).__name__}{advice}")

    def _close_all(self) -> None:
        with self._lock:
            transports, self._transports, self._idle = self._transports, [], []
        for transport in transports:
            transport.close()


def _until(deadline: float | None) -> float | None:
    return None if deadline is None else max(deadline - time.monotonic(), 0.001)


def _tls(address: Address, ca: str | None) -> ssl.SSLContext:
    if not address.url.startswith("https://"):
        return ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # saves loading the system's certificates
    try:
        if ca == "":  # which would mean the system's certificates
            raise ValueError("the file is empty")
        return ssl.create_default_context(cadata=ca)
    except (ssl.SSLError, ValueError, TypeError) as error:
        raise ConfigurationError(f"{address.ca_file} holds no CA certificate: {error}") from None


class Connection(_Connection[PlainTransport]):
    def _new_transport(self, address: Address, tls: ssl.SSLContext) -> PlainTransport:
        return PlainTransport(address.url, address.socket, tls)

    def _reset_limit(self) -> None:
        self._limit = threading.Semaphore(_MAX_OTHER_REQUESTS)

    def run(self, steps: Steps[T]) -> T:
        self._claim(os.getpid())
        try:
            step = next(steps)
            while True:
                if not isinstance(step, Request):
                    time.sleep(step)
                    step = next(steps)
                    continue
                if interceptor := self._interceptor():
                    step = steps.send(interceptor.send(self._flow, step))
                    continue
                try:
                    response = self._send(step)
                except httpx.TransportError as error:
                    step = steps.throw(self._failure(error))
                else:
                    step = steps.send(response)
        except StopIteration as stop:
            value: T = stop.value
            return value
        finally:
            steps.close()

    def _send(self, step: Request) -> Response:
        limit = None if step.long else self._limit
        if limit and not limit.acquire(timeout=_until(step.deadline)):
            raise httpx.PoolTimeout("timed out")
        try:
            with self._prepared(step, os.getpid()) as (transport, headers):
                return transport.send(step.method, self._path(step), headers, step.body, step.timeout, step.deadline)
        finally:
            if limit:
                limit.release()

    def close(self) -> None:
        self._close_all()


class AsyncConnection(_Connection[AsyncTransport]):
    def _new_transport(self, address: Address, tls: ssl.SSLContext) -> AsyncTransport:
        return AsyncTransport(address.url, address.socket, tls)

    def _reset_limit(self) -> None:
        self._limit = asyncio.Semaphore(_MAX_OTHER_REQUESTS)

    async def run(self, steps: Steps[T]) -> T:
        self._claim(asyncio.get_running_loop())
        try:
            step = next(steps)
            while True:
                if not isinstance(step, Request):
                    await asyncio.sleep(step)
                    step = next(steps)
                    continue
                if interceptor := self._interceptor():
                    step = steps.send(await interceptor.asend(self._flow, step))
                    continue
                try:
                    response = await self._send(step)
                except httpx.TransportError as error:
                    step = steps.throw(self._failure(error))
                else:
                    step = steps.send(response)
        except StopIteration as stop:
            value: T = stop.value
            return value
        finally:
            steps.close()

    async def _send(self, step: Request) -> Response:
        limit = None if step.long else self._limit
        if limit:
            try:
                async with asyncio.timeout(_until(step.deadline) if limit.locked() else None):
                    await limit.acquire()
            except TimeoutError:
                raise httpx.PoolTimeout("timed out") from None
        try:
            with self._prepared(step, asyncio.get_running_loop()) as (transport, headers):
                path = self._path(step)
                return await transport.send(step.method, path, headers, step.body, step.timeout, step.deadline)
        finally:
            if limit:
                limit.release()

    async def close(self) -> None:
        self._claim(asyncio.get_running_loop())  # another loop's connections cannot be closed from this one
        self._close_all()
        await asyncio.sleep(0)  # lets the loop close the sockets

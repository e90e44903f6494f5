"""Finds a flow's intake, and carries requests to it with the current token and CA."""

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
from collections.abc import Generator
from pathlib import Path
from socket import gaierror
from typing import NamedTuple, Protocol, TypedDict, TypeVar

from ._errors import ConfigurationError, InvalidRequest
from ._http import ConnectionPool, NotConnected, Request, Response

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
# http.client would send a line break that a space follows, and its errors would quote the token.
_HEADER_VALUE = re.compile(r"(?![ \t])[^\0\n\v\f\r\ud800-\udfff]*(?<![ \t])")
_CONNECT_ADVICE = "a pool's `jobsMaySubmit: Enabled`, or `workpulling connect`, gives a pod its token and CA"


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


class Interceptor(Protocol):
    """Answers requests in place of the flows, during a test."""

    all_clients: bool
    """It also answers clients that were given an address."""

    def send(self, flow: str, request: Request) -> Response: ...
    async def asend(self, flow: str, request: Request) -> Response: ...


# The list is for the whole process, because the threads of an app under test inherit no context variable.
interceptors: list[Interceptor] = []
interceptor_of_job: contextvars.ContextVar[Interceptor] = contextvars.ContextVar("workpulling.interceptor")


T = TypeVar("T")
Steps = Generator[Request | float, Response, T]
"""An operation without I/O, so that the plain and the async client share it.

It yields a request or the seconds to sleep. It is sent the response, or thrown ConnectionError.
"""


class _Connection:
    """What the plain and the async connection to a flow share."""

    def __init__(self, flow: str, location: Location) -> None:
        if unknown := location.keys() - Location.__annotations__.keys():
            raise TypeError(f"unknown option {min(unknown)}")
        self._flow = flow
        self._location = location
        self._address: Address | None = None  # found at the first request, so that importing a module cannot fail
        self._lock = threading.RLock()
        self._pool: ConnectionPool | None = None
        self._tls_inputs: tuple[str | None, type] | None = None

    def _interceptor(self) -> Interceptor | None:
        if not (latest := interceptors[-1:]):
            return None
        interceptor = interceptor_of_job.get(latest[0])
        has_address = self._location.get("url") or self._location.get("socket") or os.environ.get(_SOCKET_VARIABLE)
        return interceptor if interceptor.all_clients or not has_address else None

    def _prepare(self, request: Request) -> tuple[ConnectionPool, Request]:
        """Returns the pool that trusts the current CA, and the request with the current token."""
        address = self._address = self._address or locate(self._flow, self._location)
        if address.token_file is not None:
            authorization = "Bearer " + _read(address.token_file)
            request = request._replace(headers={**request.headers, "Authorization": authorization})
        if not all(map(_HEADER_VALUE.fullmatch, request.headers.values())):
            raise InvalidRequest("an option or the token holds characters that a header cannot carry")
        ca = _read(address.ca_file) if address.ca_file else None
        # gevent replaces the class, as in Gunicorn's workers. An earlier context cannot wrap its sockets.
        tls_inputs = (ca, ssl.SSLContext)
        with self._lock:
            if self._pool is None or tls_inputs != self._tls_inputs:
                self._close_pool()
                self._pool = ConnectionPool(f"{address.url}/v1/flows/{self._flow}", address.socket, _tls(address, ca))
                self._tls_inputs = tls_inputs
            return self._pool, request

    def _explain(self, error: ConnectionError) -> ConnectionError:
        """Returns an error of the same class that names the address and the remedy."""
        place = self._address and (self._address.socket or self._address.url)
        is_run = self._address is not None and self._address.socket not in (None, str(POD_SOCKET))
        advice = ""
        if isinstance(error.__cause__, gaierror):
            advice = "; check the flow's name and namespace"
        elif is_run and isinstance(error.__cause__, ConnectionRefusedError | FileNotFoundError):
            advice = "; start `workpulling run` if it has stopped"
        return type(error)(f"no answer from {place}: {error}{advice}")

    def _close_pool(self) -> None:
        if self._pool is not None:
            self._pool.close()


def _until(deadline: float | None) -> float | None:
    return None if deadline is None else max(deadline - time.monotonic(), 0.001)


def _tls(address: Address, ca: str | None) -> ssl.SSLContext | None:
    if not address.url.startswith("https://"):
        return None
    try:
        if ca == "":  # which would mean the system's certificates
            raise ValueError("the file is empty")
        return ssl.create_default_context(cadata=ca)
    except (ssl.SSLError, ValueError, TypeError) as error:
        raise ConfigurationError(f"{address.ca_file} holds no CA certificate: {error}") from None


class Connection(_Connection):
    _pid: int | None = None

    def run(self, steps: Steps[T]) -> T:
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
                except ConnectionError as error:
                    step = steps.throw(self._explain(error))
                else:
                    step = steps.send(response)
        except StopIteration as stop:
            value: T = stop.value
            return value
        finally:
            steps.close()

    def _send(self, step: Request) -> Response:
        limit = None if step.long else self._limit_of_process()
        if limit and not limit.acquire(timeout=_until(step.deadline)):
            raise NotConnected("timed out")
        try:
            pool, request = self._prepare(step)
            return pool.send(request)
        finally:
            if limit:
                limit.release()

    def _limit_of_process(self) -> threading.Semaphore:
        """A forked child does not wait for its parent's requests."""
        with self._lock:
            if self._pid != os.getpid():
                self._limit = threading.Semaphore(_MAX_OTHER_REQUESTS)
                self._pid = os.getpid()
            return self._limit

    def close(self) -> None:
        self._close_pool()


class AsyncConnection(_Connection):
    _loop: asyncio.AbstractEventLoop | None = None

    async def run(self, steps: Steps[T]) -> T:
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
                except ConnectionError as error:
                    step = steps.throw(self._explain(error))
                else:
                    step = steps.send(response)
        except StopIteration as stop:
            value: T = stop.value
            return value
        finally:
            steps.close()

    async def _send(self, step: Request) -> Response:
        limit = None if step.long else self._limit_of_loop()
        if limit:
            try:
                async with asyncio.timeout(_until(step.deadline) if limit.locked() else None):
                    await limit.acquire()
            except TimeoutError:
                raise NotConnected("timed out") from None
        try:
            pool, request = self._prepare(step)
            return await pool.asend(request)
        finally:
            if limit:
                limit.release()

    def _limit_of_loop(self) -> asyncio.Semaphore:
        """A semaphore serves only one event loop."""
        with self._lock:
            if self._loop is not asyncio.get_running_loop():
                self._limit = asyncio.Semaphore(_MAX_OTHER_REQUESTS)
                self._loop = asyncio.get_running_loop()
            return self._limit

    async def close(self) -> None:
        self._close_pool()

"""Sends requests about an attempt to the sidecar."""

import functools
import math

from ._http import ConnectionPool, Request, Response

_pool_at = functools.cache(ConnectionPool)


def ask_sidecar(method: str, url: str, body: bytes, timeout: float = math.inf) -> Response:
    """Blocks until the answer is read, or raises ConnectionError. Any thread or forked child can call it."""
    pool, path = _pool_and_path(url)
    return pool.send(Request(method, path, body=body, timeout=timeout))


async def aask_sidecar(method: str, url: str, body: bytes) -> Response:
    """Is ask_sidecar for asyncio."""
    pool, path = _pool_and_path(url)
    return await pool.asend(Request(method, path, body=body, timeout=math.inf))


def _pool_and_path(url: str) -> tuple[ConnectionPool, str]:
    host, _, path = url.removeprefix("http://").partition("/")
    return _pool_at(f"http://{host}"), path

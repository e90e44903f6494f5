"""Closes Django's stale database connections before and after a job, as Django does around a request."""

import contextlib
import importlib
import sys
from collections.abc import AsyncIterator, Iterator

from ._job import log

_async_jobs = 0


@contextlib.contextmanager
def django_connections() -> Iterator[None]:
    """Surrounds a plain handler on its thread."""
    if uses_django():
        _close_stale_connections()
    try:
        yield
    finally:
        if uses_django():
            _close_stale_connections()


@contextlib.asynccontextmanager
async def async_django_connections() -> AsyncIterator[None]:
    """Surrounds an async handler. The ORM's async methods share the connections of one thread among all jobs."""
    global _async_jobs
    close = importlib.import_module("asgiref.sync").sync_to_async(_close_stale_connections)
    _async_jobs += 1
    try:
        await close(in_use=_async_jobs > 1)
        yield
    finally:
        _async_jobs -= 1
        await close(in_use=_async_jobs > 0)


def uses_django() -> bool:
    if "django.db" not in sys.modules:
        return False
    # Another thread may be importing the module just now.
    return hasattr(sys.modules["django.db"], "connections") and sys.modules["django.conf"].settings.configured


def close_django_connections() -> None:
    """Closes the database connections and pools that forked processes would share."""
    if uses_django():
        for connection in sys.modules["django.db"].connections.all():
            connection.close()
            if hasattr(connection, "close_pool"):
                connection.close_pool()


def _close_stale_connections(in_use: bool = False) -> None:
    """Checks the connections of this thread. If other jobs use them, it closes only what is broken."""
    django = sys.modules["django"]
    try:
        for connection in django.db.connections.all(**{"initialized_only": True} if django.VERSION >= (4, 1) else {}):
            if connection.connection is None or connection.in_atomic_block:  # as in Django's TestCase
                continue
            if not in_use or (connection.errors_occurred and not connection.is_usable()):
                connection.close_if_unusable_or_obsolete()
    except Exception:  # it must not fail a job whose work is done
        log.warning("Django's database connections cannot be closed", exc_info=True)

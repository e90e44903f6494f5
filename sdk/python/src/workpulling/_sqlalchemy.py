"""Rolls back what a failed job has left in a session that outlives it, so that the next job does not commit that."""

import contextlib
import contextvars
import functools
import importlib
import weakref
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from ._job import Job

_LAST_USER = "workpulling.last_user"

_used_by_job: contextvars.ContextVar[weakref.WeakSet[Any]] = contextvars.ContextVar("workpulling.sessions")


@contextlib.contextmanager
def rollback_after_failure(orm: ModuleType, job: Job | None) -> Iterator[None]:
    """Leaves a success alone, because a rollback would expire the rows in its result."""
    _watch_sessions(orm)
    used = weakref.WeakSet[Any]()
    token = _used_by_job.set(used)
    try:
        yield
    except BaseException:
        for session in used:
            if session.info.get(_LAST_USER) == id(used):  # otherwise the job of another thread has it by now
                with contextlib.suppress(Exception):  # the job's own error says more
                    session.rollback()
        raise
    finally:
        _used_by_job.reset(token)


@functools.cache
def _watch_sessions(orm: ModuleType) -> None:
    """A transaction may have begun at import, so each way of using a session counts."""
    event = importlib.import_module("sqlalchemy.event")
    event.listen(orm.Session, "after_begin", _note_use)
    event.listen(orm.Session, "after_attach", _note_use)
    event.listen(orm.Session, "do_orm_execute", lambda execution: _note_use(execution.session))


def _note_use(session: Any, *_: object) -> None:
    used = _used_by_job.get(None)
    session.info[_LAST_USER] = id(used)
    if used is not None:
        used.add(session)

"""Gives each job its own scope in the libraries that the app has loaded, so that it leaves nothing to the next job."""

import contextlib
import sys
from collections.abc import Callable, Iterator, Mapping
from types import ModuleType
from typing import Any

from ._django import django_connections
from ._job import DEFAULT_TYPE, Job
from ._sqlalchemy import rollback_after_failure
from ._tracing import continued_trace

Scopes = Mapping[tuple[str, str], Callable[[ModuleType, Job | None], contextlib.AbstractContextManager[object]]]
"""A scope applies once its module has the attribute, which an old version or an unfinished import lacks.

It takes that module and the job, which is None in a batched call with several.
"""

_NO_SCOPE = contextlib.nullcontext()


def enter(scopes: Scopes, job: Job | None) -> contextlib.AbstractContextManager[object]:
    """Enters the scopes that apply, and returns the context manager that leaves them."""
    loaded = [
        scope(module, job)
        for (name, attribute), scope in scopes.items()
        if (module := sys.modules.get(name)) and hasattr(module, attribute)
    ]
    if not loaded:
        return _NO_SCOPE
    with contextlib.ExitStack() as stack:
        for manager in loaded:
            stack.enter_context(manager)
        return stack.pop_all()


@contextlib.contextmanager
def _sentry_scope(sentry: ModuleType, job: Job | None) -> Iterator[None]:
    with sentry.isolation_scope() as scope:
        scope.clear_breadcrumbs()
        scope.set_new_propagation_context()
        if job is not None:
            name = job.flow if job.type == DEFAULT_TYPE else job.type
            sentry.Scope.get_current_scope().set_transaction_name(name, source="task")
            scope.set_context("job", {"id": job.id, "attempt": job.attempt, "flow": job.flow})
        yield


@contextlib.contextmanager
def _flask_context(flask: ModuleType, job: Job | None) -> Iterator[None]:
    if not flask.has_app_context():
        yield
        return
    shared = dict(vars(flask.g._get_current_object()))
    with flask.current_app.app_context() as context:
        own = vars(context.g)
        own.update(shared)
        try:
            yield
        finally:
            # The app's teardown functions close what they find in g, and later jobs still need these values.
            for name in [name for name in shared.keys() & own.keys() if own[name] is shared[name]]:
                del own[name]


def current_flask_app() -> Any:
    """Returns None outside an app context."""
    flask = sys.modules.get("flask")
    return flask.current_app._get_current_object() if flask and flask.has_app_context() else None


REPORTING: Scopes = {
    ("sentry_sdk", "isolation_scope"): _sentry_scope,
    ("opentelemetry.trace", "get_current_span"): continued_trace,
}
"""These also surround the log record of a failure."""

ASYNC_HANDLER: Scopes = {("flask", "has_app_context"): _flask_context}
PLAIN_HANDLER: Scopes = {
    ("django.db", "connections"): lambda *_: django_connections(),
    ("sqlalchemy.orm", "ORMExecuteState"): rollback_after_failure,
    **ASYNC_HANDLER,
}
"""These release connections, which only the handler's own thread may do."""

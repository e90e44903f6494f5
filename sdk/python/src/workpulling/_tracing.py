"""Carries the OpenTelemetry trace of a submitter to its job's handler, if the app has loaded OpenTelemetry."""

import contextlib
import functools
import importlib
import sys
from collections.abc import Iterator
from types import ModuleType
from typing import Any

from ._job import Job


@functools.cache
def _propagator() -> Any:
    """Returns the W3C propagator, whichever the app uses, because a job keeps only its two headers."""
    return importlib.import_module("opentelemetry.trace.propagation.tracecontext").TraceContextTextMapPropagator()


def trace_headers() -> dict[str, str]:
    """Returns the headers for the caller's span, if it has one."""
    headers: dict[str, str] = {}
    if "opentelemetry.trace" in sys.modules:
        _propagator().inject(headers)
    return headers


@contextlib.contextmanager
def continued_trace(trace: ModuleType, job: Job | None) -> Iterator[None]:
    """Makes the job's trace the current one, unless an instrumented server has done so."""
    parent = trace.get_current_span(_propagator().extract(job.headers if job else {}))
    current = trace.get_current_span().get_span_context().trace_id
    unchanged = parent.get_span_context().trace_id in (trace.INVALID_TRACE_ID, current)
    with contextlib.nullcontext() if unchanged else trace.use_span(parent):
        yield

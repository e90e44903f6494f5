"""Warns of queues that wait behind each other in one flow."""

import contextlib
import time
from collections.abc import Mapping
from typing import Any, cast

from .._connection import Connection, Location
from .._errors import WorkpullingError
from .._http import Request
from .._job import log
from .._operations import Flow, job_path

_LOOK_UP_SECONDS = 2


def warn_unless_keyed(flow: str, queues: list[str], job_id: str, options: Mapping[str, Any]) -> None:
    """Looks up a running job. The transport sends no key, so the job has one only from defaultKey."""
    location = cast(Location, {name: options[name] for name in Location.__annotations__ if name in options})
    request = Request("GET", job_path(job_id), deadline=time.monotonic() + _LOOK_UP_SECONDS)
    try:
        # The publishers' connection has a lock, which this thread must not hold when the pool forks.
        with contextlib.closing(Connection(flow, location)) as connection:
            job = connection.run(Flow(flow, retry_for=0).send(request)).json()
    except (WorkpullingError, OSError, ValueError):  # a worker needs no access to the intake
        return
    if job.get("state") == "stored" and not job.get("key"):
        log.warning(
            "the queues %s share flow %s, so a backlog in one holds up the others; set the flow's "
            "spec.keys.defaultKey to Type, which lets tasks that are published afterwards take turns by name",
            ", ".join(queues),
            flow,
        )

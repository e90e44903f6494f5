# mypy: disable-error-code="import-untyped,import-not-found"
"""Stores Celery's messages as jobs, and cancels those of revoked tasks."""

import datetime
import functools
import time
import uuid
from collections.abc import Mapping
from typing import Any, cast
from urllib.parse import quote

import celery
from kombu.exceptions import OperationalError
from kombu.utils import json

from .._client import Client
from .._codec import JSON
from .._connection import Location, Steps
from .._errors import IdReused, NotFound, WorkpullingError
from .._http import Request
from .._job import log
from .._listing import job_page
from .._operations import REPEAT_SECONDS, Flow, JobStatus, option_headers
from ._ending import publishing

Message = dict[str, Any]
"""A message as Kombu's virtual transports store it."""

_SOURCE = "celery"
_CHORD_MEMBER = "/chord"
_PUBLISH_SECONDS = 5
# A task that cannot publish its retry or the rest of its chain fails, so it waits for a producer that is moving.
_PUBLISH_SECONDS_IN_TASK = 300


@functools.cache
def warn_once(message: str) -> None:
    log.warning("%s", message)


def start_of(message: Message) -> datetime.datetime | None:
    """Returns a task's eta. One that an older publisher stored without a time zone is left to Celery's worker."""
    eta = message["headers"].get("eta")
    start = datetime.datetime.fromisoformat(eta) if eta else None
    return start if start and start.tzinfo else None


def _add_time_zone(message: Message) -> None:
    """Celery reads an eta without a time zone as UTC, whatever the app's timezone and enable_utc are."""
    headers = message["headers"]
    if headers.get("eta") and start_of(message) is None:
        headers["eta"] = datetime.datetime.fromisoformat(headers["eta"]).replace(tzinfo=datetime.UTC).isoformat()


class Flows:
    """The flows of a broker. options are its broker_transport_options."""

    def __init__(self, default: str, options: Mapping[str, Any]) -> None:
        self._default = default
        self._by_queue: Mapping[str, str] = options.get("flows", {})
        self._timeout: float = options.get("publish_timeout", _PUBLISH_SECONDS)
        location = cast(Location, {name: options[name] for name in Location.__annotations__ if name in options})
        names = dict.fromkeys([default, *self._by_queue.values()])
        self._clients = {name: Client(name, retry_for=self._timeout, **location) for name in names}

    def name_for(self, queue: str) -> str:
        return self._by_queue.get(queue, self._default)

    def close(self) -> None:
        for client in self._clients.values():
            client.close()

    def publish(self, queue: str, message: Message) -> None:
        if "task" not in message["headers"]:
            raise OperationalError(
                f"the message for queue {queue!r} is no task of protocol 2, and a flow takes no other"
            )
        if message["properties"].get("priority"):
            warn_once("Celery's priorities are ignored; give urgent tasks a queue with a flow of its own")
        _add_time_zone(message)
        in_task = celery.current_app.current_worker_task is not None
        seconds = max(self._timeout, _PUBLISH_SECONDS_IN_TASK) if in_task else self._timeout
        client = self._clients[self.name_for(queue)]
        try:
            with publishing():
                client._connection.run(_store(client._flow, queue, message, seconds))
        except WorkpullingError as error:
            # Kombu does not repeat this error. Its repeat would be a new message, which could run the task twice.
            raise OperationalError(f"flow {client._flow.name}: {error}") from error

    def cancel_waiting(self, task_id: str) -> bool:
        """Returns whether it has cancelled the task's job. It warns if that job may still start."""
        cause = "it has no waiting job"
        for client in self._clients.values():
            try:
                for job in client._connection.run(_unfinished_jobs(client._flow, task_id)):
                    if job.details.get("running"):  # revoke's option terminate decides about it
                        return False
                    if job.id.startswith(f"{_SOURCE}|{task_id}{_CHORD_MEMBER}"):
                        cause = "its chord would wait for it without end"
                    elif client.job(job.id).cancel():
                        return True
            except WorkpullingError as error:
                cause = str(error)
        log.warning("task %r is revoked only in the running workers, and no job is cancelled: %s", task_id, cause)
        return False


def _job_id(message: Message) -> str:
    """Returns the task's id, with a suffix for a retry and for a task that may be in a chord."""
    headers = message["headers"]
    in_chord = headers.get("group") and not message["body"].endswith('"chord": null}]')
    retry = f"/retry-{headers['retries']}" if headers.get("retries") else ""
    return f"{headers['id']}{_CHORD_MEMBER if in_chord else ''}{retry}"


def _store(flow: Flow, queue: str, message: Message, seconds: float) -> Steps[None]:
    """Submits a CloudEvent, because its id is the same for every account."""
    deadline = time.monotonic() + seconds
    body = json.dumps({"queue": queue, "message": message}).encode()
    headers = {"Content-Type": JSON, "Ce-Specversion": "1.0", "Ce-Source": _SOURCE}
    headers |= {"Ce-Type": quote(message["headers"]["task"])} | option_headers({"not_before": start_of(message)})
    # A request and its repeat must both fit into the publisher's time.
    repeats = seconds >= 2 * REPEAT_SECONDS
    limit = seconds - REPEAT_SECONDS if repeats else seconds

    def send(id: str) -> Steps[object]:
        request = Request("POST", "jobs", headers | {"Ce-Id": quote(id)}, body, repeats=repeats)
        return flow.send(request._replace(timeout=min(request.timeout, limit)), id, deadline)

    try:
        yield from send(_job_id(message))
    except IdReused:  # each message has its own delivery tag, so this is another one with the same task id
        yield from send(f"{_job_id(message)}/{uuid.uuid4().hex[:12]}")


def _unfinished_jobs(flow: Flow, task_id: str) -> Steps[list[JobStatus]]:
    """Tries a look-up first, because a list needs a further right and has no index."""
    id = f"{_SOURCE}|{task_id}"
    try:
        if not (job := (yield from flow.status(id))).finished:
            return [job]
    except NotFound:
        pass
    jobs: list[JobStatus] = []
    after: int | None = 0
    while after is not None and not jobs:
        jobs, after = yield from job_page(flow, {"id": f"{id}/", "state": "stored"}, after)
    return jobs

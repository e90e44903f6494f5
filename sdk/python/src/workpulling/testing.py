"""Runs a job through a worker without a server."""

import asyncio
import dataclasses
import json
from collections.abc import Mapping
from typing import Any, Literal, NamedTuple, TypedDict, Unpack
from urllib.parse import quote

from . import _codec
from ._job import DEFAULT_TYPE, Job
from ._tasks import Task
from ._values import encode_payload
from ._worker import Worker, _Service

__all__ = ["Outcome", "Progress", "arun_job", "run_job"]

_State = Literal["confirmed", "failed", "rejected", "delayed", "cancelled"]
_STATES: dict[int, _State] = {200: "confirmed", 204: "confirmed", 422: "rejected", 503: "delayed", 500: "failed"}
_MAX_CHECKPOINT_BYTES = 64 << 10


class Progress(NamedTuple):
    percent: float | None
    message: str | None


@dataclasses.dataclass(frozen=True)
class Outcome:
    """How a job ended. result is what a client would receive, and error what the handler raised,
    or why its result is omitted.
    """

    state: _State
    result: Any
    error: BaseException | None
    checkpoint: Any
    progress: list[Progress]
    replace_worker: bool = False


class _Options(TypedDict, total=False):
    id: str
    attempt: int
    last_attempt: bool
    key: str
    flow: str
    checkpoint: object
    cancelled: bool
    draining: bool


class _RecordedJob(Job):
    """Records its reports instead of sending them."""

    def __init__(self, content_type: str, type: str, options: _Options) -> None:
        super().__init__(
            {
                "content-type": content_type,
                "ce-workpullingmessageid": quote(options.get("id", "test")),
                "ce-workpullingattempt": str(options.get("attempt", 1)),
                "workpulling-key": quote(options.get("key", "")),
                "x-workpulling-flow": options.get("flow", "test"),
                "ce-type": quote(type),
            }
        )
        self.checkpoint = json.loads(_codec.to_json(options.get("checkpoint")))
        self.last_attempt = options.get("last_attempt", False)
        self.reports: list[Progress] = []
        self._cancelled = options.get("cancelled", False)
        self._draining = options.get("draining", False)
        self._watched = True

    def _report_wait(self) -> float:
        return 0

    def _send(self, method: str, route: str, body: bytes = b"") -> bytes | None:
        if route == "progress":
            report = json.loads(body)
            self.reports.append(Progress(report.get("percent"), report.get("message")))
        return b"" if len(body) <= _MAX_CHECKPOINT_BYTES else None


async def arun_job(worker: Worker | Task[..., Any, Any], payload: object, **options: Unpack[_Options]) -> Outcome:
    """Is run_job for async tests. Concurrent calls can share a call of a batched worker."""
    service: _Service
    if isinstance(worker, Task):
        if not isinstance(payload, Mapping):
            raise TypeError(f"the payload of task {worker.name} is a dict of its arguments by name")
        service, type, (body, content_type) = worker._app, worker.name, worker._codec.encode_call((), payload)
        options.setdefault("flow", worker._app.client._flow.name)
    else:
        service, type, (body, content_type) = worker, DEFAULT_TYPE, encode_payload(payload)
    job = _RecordedJob(content_type, type, options)
    await service._start()
    answer = await asyncio.create_task(service._answer(body, job))  # with its own context variables, like a request
    state, result = _STATES[answer.status], None
    if state == "confirmed":
        result = _codec.decode_result(answer.body, answer.content_type)
        if isinstance(worker, Task) and answer.error is None:
            result = worker._codec.load_result(result, job.id)
    elif job.cancelled:
        state = "cancelled"
    return Outcome(state, result, answer.error, job.checkpoint, job.reports, job._replaces_worker)


def run_job(worker: Worker | Task[..., Any, Any], payload: object, **options: Unpack[_Options]) -> Outcome:
    """Passes one job through the worker's startup, checks, handler and encoding.

    For a task, the payload is a dict of its arguments by name.
    """
    return asyncio.run(arun_job(worker, payload, **options))

"""Answers a client's requests from memory, so that a test goes through the client's real code without a flow."""

import base64
import collections
import dataclasses
import functools
import hmac
import itertools
import json
import threading
import uuid
from collections.abc import Callable, Hashable, Mapping
from typing import Any
from urllib.parse import parse_qsl, quote, unquote

from . import _codec
from ._answer import Answer, summary
from ._fan_out import FINAL_STEP_PREFIX
from ._http import Request, Response
from ._job import DEFAULT_TYPE
from ._operations import HttpState, Phase
from ._submission import APP_OWNER, app_id

_FAILURE_PREFIX = "||failure|"
_sequences = itertools.count(1)
_COUNT_OF_STATE = {"dead-lettered": "deadLettered"}
_ALIAS_OF_STATE = {"stored": "unfinished", "confirmed": "succeeded", "dead-lettered": "failed"}


@dataclasses.dataclass(eq=False)
class StoredJob:
    flow: str
    id: str
    type: str
    body: bytes
    content_type: str
    options: Mapping[str, object] = dataclasses.field(default_factory=dict)
    headers: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The headers of the submission."""
    state: HttpState = "stored"
    running: bool = False
    failures: int = 0
    answer: Answer | None = None
    """The worker's answer to the last attempt."""
    sequence: int = dataclasses.field(default_factory=_sequences.__next__)
    members: Mapping[str, "StoredJob"] = dataclasses.field(default_factory=dict)
    """The jobs of the batch whose final step this job is."""
    inherited_key: object = None
    """The key that all those members have."""
    starts_later: bool = False
    is_retried: bool = False
    """A client has asked for the next attempt."""
    deaths: int = 0
    shared_name: Hashable = None
    """The name that ties a job, its failure jobs and its replacements together."""

    @property
    def is_blocked(self) -> bool:
        """It is a final step that has not started, and a member has not succeeded or is surplus."""
        is_untried = self.waits and self.answer is None and not self.is_retried
        return is_untried and (self.surplus > 0 or any(job.state != "confirmed" for job in self.members.values()))

    @property
    def followed_batch(self) -> str:
        """The id of the batch whose final step this job is, if it is one."""
        return _batch_id(unquote(self.headers.get("Workpulling-After", "")))

    @property
    def surplus(self) -> int:
        """The number of members that the submitter of this final step has not sent."""
        _, _, listed = self.headers.get("Workpulling-Fan-Out", "").partition("members=")
        return len(self.members) - int(listed) if listed else 0

    @property
    def key(self) -> object:
        return self.options.get("key") or self.inherited_key

    @property
    def waits(self) -> bool:
        return self.state == "stored" and not self.running

    @property
    def payload(self) -> object:
        return _codec.decode_result(self.body, self.content_type)

    @property
    def is_failure_job(self) -> bool:
        return self.id.startswith(_FAILURE_PREFIX)

    @property
    def unique_name(self) -> Hashable:
        """Is None unless the job is unique, or has a shared name."""
        return self._given_name or self.shared_name

    def supersedes(self, other: "StoredJob") -> bool:
        """Reports whether this job outranks another of its name."""
        return not self.is_failure_job and (other.is_failure_job or other.sequence < self.sequence)

    def inherit_name(self, replaced: "StoredJob") -> None:
        self.shared_name = replaced.shared_name
        if option := replaced.headers.get("Workpulling-Unique"):
            self.headers = {"Workpulling-Unique": option, **self.headers}
            self.__dict__.pop("_given_name", None)

    @functools.cached_property
    def _given_name(self) -> Hashable:
        name = self.headers.get("Workpulling-Unique")
        key = self.options.get("key") or self.type  # a key that is the task's name counts as none
        if name != "true":
            return name and (self.flow, self.type, key, name)
        return self.flow, self.type, key, canonical(self.payload)

    @property
    def phase(self) -> Phase | None:
        if not self.waits:
            return "running" if self.running else None
        backs_off = self.answer and not self.is_retried
        is_later = backs_off or self.is_blocked or self.starts_later
        return "scheduled" if is_later else "runnable"

    def status(self) -> dict[str, Any]:
        status = {"id": self.id, "type": self.type, "state": self.state, "phase": self.phase, "attempts": self.failures}
        if self.answer and self.answer.error:
            status["error" if self.state == "confirmed" else "reason"] = summary(self.answer.error)
        worker = "test" if self.running else None
        return status | {"sequence": self.sequence, "key": self.key, "worker": worker}


def canonical(value: object) -> Hashable:
    """Is equal for equal JSON values, whatever the order of their members and the form of their numbers."""
    if isinstance(value, dict):
        return frozenset((name, canonical(member)) for name, member in value.items())
    if isinstance(value, list):
        return tuple(map(canonical, value))
    return isinstance(value, bool), value


class MemoryIntake:
    """The jobs of one flow. on_stored is called with each new one."""

    def __init__(self, flow: str, on_stored: Callable[[StoredJob], None]) -> None:
        self._flow = flow
        self._on_stored = on_stored
        self._lock = threading.Lock()
        self._jobs: dict[str, StoredJob] = {}
        self._batches: dict[str, dict[str, StoredJob]] = collections.defaultdict(dict)
        self._closed: set[str] = set()
        self._parents: dict[str, str] = {}  # by the ids of their batches
        self._id_key = uuid.uuid4().bytes

    def awaited(self, request: Request) -> StoredJob | None:
        """Returns the job whose end the request waits for."""
        return self._jobs.get(self._parts(request)[1]) if request.long else None

    def answer(self, request: Request) -> Response:
        query = dict(parse_qsl(request.path.partition("?")[2]))
        with self._lock:
            match request.method, *self._parts(request):
                case "POST", "jobs":
                    return self._submit(request)
                case "GET", "jobs":
                    return _ok({"items": [job.status() for job in self._jobs.values() if _matches(job, query)]})
                case "GET", "jobs", id if id in self._jobs:
                    return _ok(self._jobs[id].status())
                case "GET", "jobs", id, "result" if id in self._jobs:
                    return _result(self._jobs[id])
                case "DELETE", "jobs", id if id in self._jobs:
                    answer = _cancel(self._jobs[id])
                    return _ok({}) if self._cancel_batches_of(id) else answer
                case "POST", "jobs", id, "retry" if id in self._jobs:
                    answer = _retry(self._jobs[id])
                    self._supersede_by(self._jobs[id])
                    return answer
                case "POST", "retries":
                    matching = [job for job in self._jobs.values() if _matches(job, query)]
                    answer = _retry_each(matching, query.get("state"))
                    for job in matching:
                        self._supersede_by(job)
                    return answer
                case "POST", "batches", name, "close":
                    self._close(name)
                    return self._batch(name)
                case "GET", "batches", name if name in self._batches:
                    return self._batch(name)
                case "POST", "batches", name, "cancel" if name in self._batches:
                    self._cancel_batch(name)
                    return _ok({})
                case "GET", "capabilities":
                    return _ok({"capabilities": ["parent"]})
                case "GET", "batches", name, "results" if name in self._batches:
                    return _results(list(self._batches[name].values()), int(query["after"]), int(query["limit"]))
                case "GET", "status":
                    return _ok({"counts": self._counts({})})
                case "GET", "counts":
                    return _ok(self._counts(query))
        return _problem(404, "not-found", f"the test has captured nothing for {unquote(request.path)}")

    def is_superseded(self, job: StoredJob) -> bool:
        """Reports whether a newer job of the same unique name has not ended."""
        with self._lock:
            return any(other.supersedes(job) for other in self._unfinished_namesakes(job))

    def store_failure_job(self, failed: StoredJob, task: str) -> StoredJob | None:
        """Returns None if the dead letter is a failure job itself."""
        if failed.is_failure_job:
            return None
        failed.deaths += 1
        failed.shared_name = failed.unique_name or failed.sequence
        inherited = {"key": failed.key, "priority": failed.options.get("priority")}
        options = {name: value for name, value in inherited.items() if value}
        reason = quote(failed.status()["reason"], errors="backslashreplace")
        headers = {"ce-workpullingfailed": quote(failed.id), "ce-workpullingreason": reason}
        id = f"{_FAILURE_PREFIX}{failed.sequence}.{failed.deaths}"
        job = StoredJob(self._flow, id, task, failed.body, failed.content_type, options, headers)
        job.shared_name = failed.shared_name
        with self._lock:
            self._store(job)
        return job

    def _parts(self, request: Request) -> list[str]:
        """Returns the path, with the full id of its job or batch."""
        parts = [unquote(part) for part in request.path.partition("?")[0].split("/")]
        match parts:
            case "jobs", id, *_ if id not in self._jobs:
                parts[1] = app_id(id)
            case "batches", name, *_:
                parts[1] = _batch_id(name)
        return parts

    def _counts(self, query: Mapping[str, str]) -> dict[str, int]:
        counts = collections.Counter(job.phase or job.state for job in self._jobs.values() if _matches(job, query))
        phases: list[Phase] = ["scheduled", "blocked", "runnable", "running"]
        return {"deadLetters": counts["dead-lettered"]} | {phase: counts[phase] for phase in phases}

    def _unfinished_namesakes(self, job: StoredJob) -> list[StoredJob]:
        if (name := job.unique_name) is None:
            return []
        return [other for other in self._jobs.values() if other.state == "stored" and other.unique_name == name]

    def _cancel_batches_of(self, parent: str) -> bool:
        """Returns whether a job was left to cancel. A parent that is a dead letter then ends with them."""
        batches = [batch for batch, other in self._parents.items() if other == parent]
        cancelled = sum(self._cancel_batch(batch, with_dead_letters=True) for batch in batches) > 0
        if cancelled:
            _cancel_dead_letter(self._jobs[parent])
        return cancelled

    def _cancel_batch(self, batch: str, with_dead_letters: bool = False) -> bool:
        """Also cancels the batches of its jobs, and returns whether a job was left to cancel."""
        step = self._jobs.get(FINAL_STEP_PREFIX + batch)
        cancelled = False
        for job in [*([step] if step else []), *self._batches.get(batch, {}).values()]:
            cancelled |= job.state == "stored"
            _cancel(job)
            if with_dead_letters:
                cancelled |= _cancel_dead_letter(job)
            cancelled |= self._cancel_batches_of(job.id)
        return cancelled

    def _member_id(self, id: str) -> str:
        """Hides the digest in the id of a fan-out's member, as a producer does."""
        return f"{id.rsplit('-', 2)[0]}-{hmac.digest(self._id_key, id.encode(), 'sha256').hex()[:24]}"

    def _supersede_by(self, call: StoredJob) -> None:
        """Cancels the dead letters and the failure jobs that could write after a job that waits."""
        if not call.waits or (name := call.unique_name) is None:
            return
        for other in self._jobs.values():
            is_waiting_failure_job = other.is_failure_job and other.waits
            could_write = is_waiting_failure_job or other.state == "dead-lettered"
            if could_write and other.unique_name == name and call.supersedes(other):
                other.state = "cancelled"

    def _close(self, name: str) -> None:
        self._batches.setdefault(name, {})
        self._closed.add(name)

    def _batch(self, name: str) -> Response:
        members = self._batches[name].values()
        counts = collections.Counter(_COUNT_OF_STATE.get(job.state, job.state) for job in members)
        state = "closed" if name in self._closed else "open"
        return _ok({"id": name, "state": state, "total": len(members), "counts": {"confirmed": 0, **counts}})

    def _submit(self, request: Request) -> Response:
        headers = request.headers
        options = {name: value for name, value in request.options.items() if value is not None}
        if "|" in unquote(headers.get("Workpulling-Batch", "")):
            return _problem(400, "invalid", "the name of a batch can have no |")

        def store(id: str, type: str, body: bytes, content_type: str) -> Response:
            job = StoredJob(self._flow, id, type, body, content_type, options, headers)
            job.starts_later = "delay" in options or "not_before" in options
            return self._store_unique(job) if job.unique_name else self._store(job)

        def store_event(id: str, event: Mapping[str, str]) -> Response:
            return store(id, event["type"], base64.b64decode(event["data_base64"]), event["datacontenttype"])

        if named := headers.get("Workpulling-Replace-Job"):
            earlier = self._jobs[unquote(named.partition(",")[2])]
            if earlier.state == "confirmed":
                return _problem(409, "already-finished", f"the job {earlier.id} has succeeded")
            if after := earlier.headers.get("Workpulling-After"):
                headers = {**headers, "Workpulling-After": after}
                headers |= {"Workpulling-Fan-Out": earlier.headers["Workpulling-Fan-Out"]}
            return store_event(earlier.id, json.loads(request.body))
        if key := headers.get("Idempotency-Key") or headers.get("Ce-Id"):
            type = unquote(headers.get("Workpulling-Type") or headers.get("Ce-Type", DEFAULT_TYPE))
            return store(app_id(key), type, request.body, headers["Content-Type"])
        answers = []
        for event in json.loads(request.body):
            id = f"{event['source']}|{event['id']}"
            id = self._member_id(id) if "Workpulling-Fan-Out" in headers else id
            answer = store_event(id, event)
            refusal = {"id": id, "status": answer.status_code, "problem": answer.json()}
            answers.append(answer.json() if answer.is_success else refusal)
        return _ok(answers)

    def _store_unique(self, job: StoredJob) -> Response:
        calls = (other for other in self._unfinished_namesakes(job) if not other.is_failure_job)
        waiting = next((other for other in calls if other.waits), None)
        if waiting and _rank(waiting) > _rank(job):
            job.options = {**job.options, "priority": waiting.options.get("priority", "normal")}
        if waiting and waiting.answer is None:
            waiting.body, waiting.content_type = job.body, job.content_type
            waiting.options, waiting.headers = job.options, job.headers
            waiting.starts_later &= job.starts_later
            return _ok({"id": waiting.id, "new": True})
        job.id = waiting.id if waiting else uuid.uuid4().hex
        if waiting:  # it has run, and its replacement starts without its attempts and checkpoint
            _cancel(self._jobs.pop(waiting.id))
        return self._store(job)

    def _store(self, job: StoredJob) -> Response:
        batch = _batch_id(unquote(job.headers.get("Workpulling-Batch", "")))
        member = self._batches.get(batch, {}).get(job.id)
        if member and "Workpulling-Fan-Out" in job.headers:
            return _repeat(member)
        if parent_id := unquote(job.headers.get("Workpulling-Parent", "")):
            if (parent := self._jobs.get(parent_id)) and parent.state == "cancelled":
                return _problem(409, "batch-cancelled", f"the job {parent_id} was cancelled")
            self._parents[batch or job.followed_batch] = parent_id
        if not member and FINAL_STEP_PREFIX + batch in self._jobs:
            return _problem(409, "batch-sealed", f"the batch {batch} already has its final step")
        if followed := job.followed_batch:
            self._close(followed)
            job.id = FINAL_STEP_PREFIX + followed
            job.members = self._batches[followed]
            keys = {other.key for other in job.members.values()}
            job.inherited_key = keys.pop() if len(keys) == 1 else None
        if earlier := self._jobs.get(job.id):
            if not job.options.get("replace") or earlier.running or earlier.state == "confirmed":
                if (earlier.type, earlier.body) != (job.type, job.body):
                    return _problem(422, "id-reused", f"the id {job.id} is known with another payload")
                return _repeat(earlier)
            if earlier.state in ("stored", "dead-lettered"):
                job.inherit_name(earlier)
            _cancel(earlier)
            for members in self._batches.values():
                if job.id in members:
                    members[job.id] = job
        self._jobs[job.id] = job
        if batch and not member:
            self._batches[batch][job.id] = job
            self._closed.discard(batch)
        self._supersede_by(job)
        self._on_stored(job)
        return _ok({"id": job.id, "new": True})


def _rank(job: StoredJob) -> int:
    return ("low", "normal", "high").index(str(job.options.get("priority", "normal")))


def _batch_id(name: str) -> str:
    return name if not name or "|" in name else f"{APP_OWNER}|{name}"


def _matches(job: StoredJob, query: Mapping[str, str]) -> bool:
    is_retrying = job.state == "stored" and job.failures > 0
    states = (job.state, job.phase, _ALIAS_OF_STATE.get(job.state), "retrying" if is_retrying else None)
    accepted = {"state": states, "type": (job.type,), "key": (job.status()["key"],)}
    return all(query[name] in values for name, values in accepted.items() if name in query)


def _repeat(earlier: StoredJob) -> Response:
    return _ok({"id": earlier.id, "new": False, "state": earlier.state})


def _cancel(job: StoredJob) -> Response:
    if job.state not in ("stored", "cancelled"):
        return _problem(409, "already-finished", f"the job {job.id} has finished")
    job.state = "cancelled"
    return _ok({})


def _cancel_dead_letter(job: StoredJob) -> bool:
    if job.state != "dead-lettered":
        return False
    job.state = "cancelled"
    return True


def _retry(job: StoredJob) -> Response:
    if job.state not in ("stored", "dead-lettered"):
        return _problem(409, "already-finished", f"the job {job.id} has finished")
    is_held = job.is_blocked and all(member.state != "stored" for member in job.members.values())
    if job.state == "dead-lettered" or is_held:
        job.state = "stored"
        job.failures = 0
        job.starts_later = False
        job.is_retried = True
    return _ok({})


def _retry_each(jobs: list[StoredJob], state: str | None) -> Response:
    if state not in ("retrying", "failed", "dead-lettered"):
        return _problem(400, "invalid", 'the state must be "retrying" or "failed"')
    idle = [job for job in jobs if not job.running]
    for job in idle:
        _retry(job)
    return _ok({"retried": len(idle), "forbidden": 0})


def _result(job: StoredJob) -> Response:
    if job.state != "confirmed" or job.answer is None:
        detail = f"the job {job.id} is {job.state}: {job.status().get('reason', '')}".removesuffix(": ")
        return _problem(409, "not-finished" if job.state == "stored" else job.state, detail)
    if job.answer.error:
        return _problem(410, "result-omitted", str(job.answer.error))
    return Response(200, job.answer.body, {"content-type": job.answer.content_type})


def _results(jobs: list[StoredJob], after: int, limit: int) -> Response:
    items = []
    for job in jobs[after : after + limit]:
        items.append(job.status())
        if job.answer:
            body = base64.b64encode(job.answer.body).decode()
            items[-1] |= {"resultBase64": body, "contentType": job.answer.content_type}
    return _ok({"items": items, "next": after + limit if after + limit < len(jobs) else None, "total": len(jobs)})


def _ok(value: object) -> Response:
    return Response(200, _codec.to_json(value))


def _problem(status: int, name: str, detail: str) -> Response:
    return Response(status, _codec.to_json({"type": name, "detail": detail}))

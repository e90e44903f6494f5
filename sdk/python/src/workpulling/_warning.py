"""Warns that the caller's jobs keep failing or do not run."""

import collections
import threading
import time

from ._job import log

_REPEAT_SECONDS = 300
_REMEMBERED_BATCHES = 100

UNSUCCESSFUL_STATES = ("cancelled", "dead-lettered", "dropped")


def describe_ended_job(id: str, state: str) -> str:
    return f"job {id!r} does not run, because its id is that of a {state} job; to run it, pass replace=True"


class WarningLog:
    """Logs a warning once, and then rarely. Threads can share it."""

    def __init__(self, flow: str) -> None:
        self._flow = flow
        self._last = ""
        self._next = 0.0
        self._lock = threading.Lock()

    @property
    def due(self) -> bool:
        return time.monotonic() >= self._next

    def report(self, answer: object) -> None:
        """Logs the warning of an answer's JSON. Its text changes with each failure, so an unchanged one is left out."""
        warning = answer.get("warning") if isinstance(answer, dict) else None
        if not isinstance(warning, str):
            return
        with self._lock:
            if warning == self._last or not self.due:
                return
            self._last, self._next = warning, time.monotonic() + _REPEAT_SECONDS
        log.warning("flow %s: %s", self._flow, warning)


class EndedJobLog:
    """Warns of repeats that run nothing but must not raise, such as those of a batch's cancelled members."""

    def __init__(self, flow: str) -> None:
        self._flow = flow
        self._batches: collections.deque[str] = collections.deque(maxlen=_REMEMBERED_BATCHES)

    def report(self, id: str, state: str, batch: str | None) -> None:
        """Takes the state that the intake has answered. It warns once for a batch."""
        if state not in UNSUCCESSFUL_STATES or batch in self._batches:
            return
        others = ""
        if batch is not None:
            self._batches.append(batch)
            others = f". Further such jobs of batch {batch} are not logged"
        log.warning("flow %s: %s%s", self._flow, describe_ended_job(id, state), others)

"""Decides when a process that fails every job is replaced, as after a CUDA assertion. The caller passes the time.

An outage looks the same from one process, and no new process helps then. So each replacement doubles the pause before
the next, until a process shows that the failed tasks can succeed.
"""

import math

_BROKEN_FAILURES = 5
_BROKEN_JOBS = 3  # the retries of one or two bad jobs say nothing about their process
_PROOF_SUCCESSES = 20  # in a row, which a service that fails many of its calls rarely allows
_FIRST_PAUSE_SECONDS = 1
_MAX_PAUSE_SECONDS = 300
_FORGET_SECONDS = 2 * _MAX_PAUSE_SECONDS


class Streak:
    """The latest successes or failures of one process. A rejected or delayed job neither extends nor ends it."""

    def __init__(self) -> None:
        self.successes = 0
        self.failures = 0
        self.failed_tasks: set[str] = set()
        self._failed_jobs: set[str] = set()

    @property
    def is_broken(self) -> bool:
        return self.failures >= _BROKEN_FAILURES and len(self._failed_jobs) >= _BROKEN_JOBS

    def succeed(self) -> None:
        self.successes += 1
        self.failures = 0
        self.failed_tasks.clear()
        self._failed_jobs.clear()

    def fail(self, job: str, task: str) -> None:
        self.successes = 0
        self.failures += 1
        if not self.is_broken:  # the sets would grow throughout an outage
            self._failed_jobs.add(job)
            self.failed_tasks.add(task)


class ReplacementBackoff:
    """Paces the replacements of all processes of a worker."""

    def __init__(self) -> None:
        self._last = -math.inf
        self._pause = 0
        self._failed_tasks: set[str] = set()

    def allows(self, now: float) -> bool:
        return now >= self._last + self._pause

    def note_replacement(self, streak: Streak, now: float) -> None:
        if now - self._last >= _FORGET_SECONDS:
            self._end()
        self._last = now
        self._pause = min(2 * self._pause or _FIRST_PAUSE_SECONDS, _MAX_PAUSE_SECONDS)
        self._failed_tasks = set(streak.failed_tasks)

    def note_success(self, streak: Streak, task: str) -> None:
        """The success of another task does not count, because that may not need the service which is down."""
        if streak.successes >= _PROOF_SUCCESSES and task in self._failed_tasks:
            self._end()

    def _end(self) -> None:
        self._pause = 0
        self._failed_tasks = set()

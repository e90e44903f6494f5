"""Decides when a worker tries again to start a process, and when it gives up. The caller passes the time."""

import math

_MAX_TRIES = 4


class StartBackoff:
    def __init__(self) -> None:
        self.failed_tries = 0
        """Counts the tries since a process has started."""
        self._next_try = -math.inf

    @property
    def is_exhausted(self) -> bool:
        return self.failed_tries >= _MAX_TRIES

    @property
    def pause(self) -> int:
        """The seconds between the last failure and the next try."""
        return 1 << (self.failed_tries - 1)

    def allows(self, now: float) -> bool:
        return now >= self._next_try

    def note_start(self) -> None:
        self.failed_tries = 0

    def note_failure(self, began: float, now: float) -> None:
        """Processes that began together are one try, so that a short fault cannot use up all tries."""
        is_new_try = self.failed_tries == 0 or self.allows(began)
        if is_new_try:
            self.failed_tries += 1
        self._next_try = now + self.pause

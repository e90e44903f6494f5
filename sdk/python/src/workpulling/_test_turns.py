"""Applies concurrency limits and unique names to the jobs that a test runs at the same time."""

import asyncio
import contextlib
import contextvars
import dataclasses
from collections.abc import AsyncIterator, Hashable, Mapping

from ._errors import NotFinished

_POLL_SECONDS = 0.01  # the jobs can be on different threads and event loops


@dataclasses.dataclass(eq=False)
class _Turn:
    limits: Mapping[Hashable, int]


_of_callers: contextvars.ContextVar[tuple[_Turn, ...]] = contextvars.ContextVar("workpulling.turns", default=())


class Turns:
    def __init__(self) -> None:
        self._turns: list[_Turn] = []  # in the order of arrival

    @contextlib.asynccontextmanager
    async def take(self, job_id: str, limits: Mapping[Hashable, int]) -> AsyncIterator[None]:
        """Waits for the job's turn. limits has the most jobs that may run at once in each of its groups."""
        turn, callers = _Turn(limits), _of_callers.get()
        if _fill_a_group([caller for caller in callers if caller in self._turns], turn):
            message = f"the captured job {job_id} cannot start before the job that waits for it ends; remove that wait"
            raise NotFinished(message, problem="not-finished", job_id=job_id)
        self._turns.append(turn)
        token = _of_callers.set((*callers, turn))
        try:
            while _fill_a_group(self._ahead_of(turn), turn):  # noqa: ASYNC110
                await asyncio.sleep(_POLL_SECONDS)
            yield
        finally:
            self._turns.remove(turn)
            _of_callers.reset(token)

    def _ahead_of(self, turn: _Turn) -> list[_Turn]:
        turns = self._turns.copy()
        return turns[: turns.index(turn)]


def _fill_a_group(others: list[_Turn], turn: _Turn) -> bool:
    return any(sum(group in other.limits for other in others) >= limit for group, limit in turn.limits.items())

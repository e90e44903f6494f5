"""Reads the outcomes of all members of a batch."""

from typing import Any

from ._connection import Steps
from ._errors import ResultUnavailable
from ._operations import Flow, outcome_of
from ._task_codec import TaskCodec

_LOST_RESULT_ADVICE = "correct the task or spec.results, and submit the batch again"


class BatchReader:
    """Reads a batch's results page by page, and checks that no member is left out."""

    def __init__(self, flow: Flow, batch: str) -> None:
        self.has_more = True
        self._flow = flow
        self._batch = batch
        self._after = 0
        self._count = 0

    def next_page(self) -> Steps[list[dict[str, Any]]]:
        page = yield from self._flow.batch_page(self._batch, self._after)
        self._count += len(page.items)
        if page.next is not None:
            self._after = page.next
            return page.items
        self.has_more = False
        if page.total != self._count:
            raise ResultUnavailable(
                f"batch {self._batch} has {page.total} members, but the flow listed {self._count}; read it again"
            )
        return page.items


def member_outcome(task: TaskCodec, item: dict[str, Any]) -> Any:
    """Returns a member's result, or the error of one that has not succeeded.

    A missing result is raised, because a final step that skips errors would otherwise succeed with a part of its batch.
    """
    id = item["id"]
    outcome = task.load_outcome(outcome_of(item), id)
    if item["state"] != "confirmed" or not isinstance(outcome, ResultUnavailable):
        return outcome
    if "error" in item:
        raise ResultUnavailable(f"a member has no result: {outcome}; {_LOST_RESULT_ADVICE} (member {id})", job_id=id)
    raise outcome

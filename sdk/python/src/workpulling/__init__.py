"""Workers and clients for Workpulling. docs/guides/python.md in its repository is the manual."""

from ._batched import batched_worker
from ._callback import verify_callback
from ._client import (
    AsyncBatchHandle,
    AsyncClient,
    AsyncJobHandle,
    AsyncResults,
    BatchHandle,
    Client,
    JobHandle,
    Results,
)
from ._errors import (
    AccessDenied,
    Cancelled,
    ConfigurationError,
    Delay,
    IdReused,
    InvalidRequest,
    InvalidSignature,
    JobCancelled,
    JobFailed,
    NotFinished,
    NotFound,
    Reject,
    ResultUnavailable,
    Unavailable,
    WorkpullingError,
)
from ._fan_out import BatchCounts, PreparedJob
from ._job import Failure, Job, current_job
from ._listing import JobCounts
from ._operations import JobStatus
from ._tasks import App, Task
from ._worker import Worker, worker

__all__ = [
    "AccessDenied",
    "App",
    "AsyncBatchHandle",
    "AsyncClient",
    "AsyncJobHandle",
    "AsyncResults",
    "BatchCounts",
    "BatchHandle",
    "Cancelled",
    "Client",
    "ConfigurationError",
    "Delay",
    "Failure",
    "IdReused",
    "InvalidRequest",
    "InvalidSignature",
    "Job",
    "JobCancelled",
    "JobCounts",
    "JobFailed",
    "JobHandle",
    "JobStatus",
    "NotFinished",
    "NotFound",
    "PreparedJob",
    "Reject",
    "ResultUnavailable",
    "Results",
    "Task",
    "Unavailable",
    "Worker",
    "WorkpullingError",
    "batched_worker",
    "current_job",
    "verify_callback",
    "worker",
]


def load_tests(_loader: object, tests: object, _pattern: object) -> object:
    """Keeps unittest from searching a project's copy of the SDK, whose subpackage needs Celery."""
    return tests

"""The plain and the async client. Both only run the steps of other modules, such as _submission and _map."""

import dataclasses
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any, Generic, Literal, Self, Unpack, cast

from ._batch_results import BatchReader
from ._codec import Result
from ._connection import AsyncConnection, Connection, Location, Steps, checked_name
from ._errors import InvalidRequest
from ._fan_out import BatchCounts, count_members
from ._listing import JobCounts, JobFilter, RetryFilter, RetryState, count_jobs, job_page, query_of, retry_jobs
from ._map import END, BatchRun
from ._operations import Flow, JobOptions, JobStatus, close_request, decode_outcome, outcome_of
from ._outbox import Outbox, Row
from ._submission import submit
from ._transaction import DEFAULT_OUTBOX
from ._values import encode_payload

if TYPE_CHECKING:  # the default keeps annotations without a type argument valid
    from typing_extensions import TypeVar

    R = TypeVar("R", covariant=True, default=Any)
else:
    from typing import TypeVar

    R = TypeVar("R", covariant=True)

T = TypeVar("T")
_Load = Callable[[Result, str], T]

NO_TRANSACTION = object()


def given_options(*, transaction: object, **options: object) -> dict[str, Any]:
    if transaction is None:  # a direct submission would run the job of a transaction that is rolled back
        raise TypeError("transaction is None; pass the connection, which in Django is django.db.connection, or False")
    if transaction is not NO_TRANSACTION:
        options["transaction"] = transaction
    return {name: value for name, value in options.items() if value is not None}


def _id_and_outcome(item: dict[str, Any]) -> tuple[str, Any]:
    return item["id"], decode_outcome(outcome_of(item), item["id"])


class Client:
    """Submits jobs to one flow. It finds the flow by itself in a pod and beside a `workpulling run`.

    A request without success is repeated for retry_for seconds. Threads can share a client.
    outbox is the table or schema.table for the jobs that are submitted in a transaction.
    transaction is the default of each submission: a connection, or a function that returns the current one or None.
    In a job, it applies only inside a block such as Django's atomic, and only if jobs do not share the connection.
    A job that waits for another job of its flow is rejected, unless allow_wait_in_job is set.

    It sends 32 requests at a time, ignores socket.setdefaulttimeout, and logs to the logger workpulling. A client
    watches up to 100 jobs at once. It polls further ones, at an interval that grows to four seconds for each thousand
    jobs. Its handles warn about failing jobs at most once in five minutes, and so does each map.
    """

    def __init__(
        self,
        flow: str,
        *,
        retry_for: float = 120,
        outbox: str = DEFAULT_OUTBOX,
        transaction: object = None,
        allow_wait_in_job: bool = False,
        **location: Unpack[Location],
    ) -> None:
        self._flow = Flow(checked_name(flow), retry_for, allow_wait_in_job)
        self._connection = Connection(flow, location)
        self._outbox = Outbox(self._flow, self._connection, outbox, transaction)

    def submit(
        self,
        payload: object,
        *,
        type: str | None = None,
        id: str | None = None,
        batch: str | None = None,
        timeout: float | None = None,
        unique: bool | str | None = None,
        transaction: object = NO_TRANSACTION,
        **options: Unpack[JobOptions],
    ) -> "JobHandle":
        """Returns once the job is stored. Repeating the call with the same id stores no second job.

        It raises IdReused if the id is that of a cancelled or failed job, or if replace finds a job that has started.
        With replace, id can be a full id, as handles and lists show it. A member of a batch then stays in its batch.

        type is the name of the job's task. The job joins the batch with the name in batch.
        After timeout seconds, the call raises Unavailable.

        unique is a name, or True to make one of the key and the payload. Jobs of one name and task never overlap, and
        a call while one waits gives that job its payload. So each call is followed by a run. unique cannot be
        combined with id, replace, batch, expires or not_before, and map does not take it.

        transaction is a PostgreSQL connection of psycopg or Django, or a Connection or Session of SQLAlchemy. The call
        then only inserts a row into the flow's outbox, and the job runs if that is committed. It cannot be
        combined with batch or timeout. False submits without the client's default transaction. A unique name needs
        a task with transactional=True, or a default transaction.

        It raises TypeError for a payload that would arrive changed, such as a model with a SecretStr.
        """
        given = given_options(id=id, batch=batch, timeout=timeout, unique=unique, transaction=transaction)
        return self._submit(encode_payload(payload), type, {**given, **options}, decode_outcome)

    def _submit(
        self, payload: tuple[bytes, str], type: str | None, options: dict[str, Any], load: _Load[T]
    ) -> "JobHandle[T]":
        transaction = self._outbox.transaction_of_submission(type, options)
        if transaction is not None:
            row = self._outbox.submit(transaction, payload, type, options)
            return JobHandle(row.job_id, self._flow, self._connection, self._outbox, load, row)
        id = self._connection.run(submit(self._flow, payload, type, options))
        return JobHandle(id, self._flow, self._connection, self._outbox, load)

    def job(self, id: str) -> "JobHandle":
        """Returns the handle of an earlier job, by its handle's id or by the id that you gave it."""
        return JobHandle(id, self._flow, self._connection, self._outbox, decode_outcome)

    def map(
        self,
        payloads: Iterable[object],
        *,
        type: str | None = None,
        batch: str | None = None,
        resume: bool = False,
        window: int = 10_000,
        transaction: Literal[False] | None = None,
        **options: Unpack[JobOptions],
    ) -> "Results":
        """Submits the payloads while you iterate, and yields in order each one's result or WorkpullingError.

        It takes type and the scheduling options, and waits while the backlog is full. At most window (10,000) jobs
        are ahead of the next result, and results behind a slow job wait in memory. If another client cancels the
        whole batch, it raises JobCancelled. Without resume, jobs that have succeeded in a named batch can run again.
        """
        self._outbox.refuse_transaction("map", {"transaction": transaction})
        return Results(BatchRun(self._flow, payloads, batch, resume, window, options, type), self._connection)

    def batch(self, id: str) -> "BatchHandle":
        """Returns the handle of a batch, by its handle's id or by the name of one of your own."""
        return BatchHandle(id, self._flow, self._connection)

    def close_batch(self, name: str) -> None:
        """Says that no more jobs follow, so that the batch completes when its jobs have ended. It can be empty."""
        self._connection.run(self._flow.send(close_request(name)))

    def batch_results(self, name: str) -> Iterator[tuple[str, Any]]:
        """Yields each job's id with its result or WorkpullingError, in the order of submission. It does not wait.

        An unfinished job yields NotFinished.
        """
        return (_id_and_outcome(item) for item in self._batch_items(name))

    def _batch_items(self, name: str) -> Iterator[dict[str, Any]]:
        reader = BatchReader(self._flow, name)
        while reader.has_more:
            yield from self._connection.run(reader.next_page())

    def counts(self, *, type: str | None = None) -> JobCounts:
        """Counts the unfinished jobs and dead letters of the flow, or of the task with the name in type."""
        return self._connection.run(count_jobs(self._flow, type))

    def jobs(self, **filter: Unpack[JobFilter]) -> Iterator[JobStatus]:
        """Yields the flow's jobs, oldest first, and reads pages as you iterate."""
        query = query_of(filter)
        after: int | None = 0
        while after is not None:
            jobs, after = self._connection.run(job_page(self._flow, query, after))
            yield from jobs

    def retry_jobs(self, *, state: RetryState, **filter: Unpack[RetryFilter]) -> int:
        """Ends the back-off of the matching "retrying" jobs, or redrives the "failed" ones. It returns how many."""
        return self._connection.run(retry_jobs(self._flow, query_of({"state": state, **filter})))

    def close(self) -> None:
        self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class _Handle:
    """What the plain and the async handle share."""

    _id: str | None
    _flow: Flow
    _row: Row | None
    _transaction: object
    """The option of the task whose method job has made the handle."""

    @property
    def id(self) -> str:
        if self._id is None:
            raise InvalidRequest(
                "a unique call in a transaction has no handle, because the flow chooses its job after the commit; "
                "to follow the job, submit it with transaction=False"
            )
        return self._id

    @property
    def _from_outbox(self) -> bool:
        return self._row is not None

    def _wait(self, timeout: float | None) -> Steps[JobStatus]:
        if self._row:
            self._row.check_wait()
        status = yield from self._flow.wait(self.id, timeout, self._from_outbox)
        if self._row and status.state == "succeeded":
            yield from self._row.check_success(self._flow)
        return status

    def _result(self, timeout: float | None) -> Steps[Result]:
        if self._row:
            self._row.check_wait()
        result = yield from self._flow.result(self.id, timeout, self._from_outbox)
        if self._row:
            yield from self._row.check_success(self._flow)
        return result

    def _cancel_options(self, transaction: object) -> dict[str, Any]:
        return given_options(transaction=self._transaction if transaction is NO_TRANSACTION else transaction)

    def __repr__(self) -> str:
        return f"{type(self).__name__}(id={self._id!r})"


@dataclasses.dataclass(frozen=True, repr=False)
class JobHandle(_Handle, Generic[R]):
    """A submitted job. A timeout is in seconds, raises NotFinished, and does not cancel the job."""

    _id: str | None
    _flow: Flow
    _connection: Connection = dataclasses.field(compare=False)
    _outbox: Outbox = dataclasses.field(compare=False)
    _load: _Load[R] = dataclasses.field(compare=False)
    _row: Row | None = dataclasses.field(default=None, compare=False)
    _transaction: object = dataclasses.field(default=NO_TRANSACTION, compare=False)

    def status(self) -> JobStatus:
        return self._connection.run(self._flow.status(self.id, self._from_outbox))

    def wait(self, timeout: float | None = None) -> JobStatus:
        """Returns the status once the job has ended in any way."""
        return self._connection.run(self._wait(timeout))

    def result(self, timeout: float | None = None) -> R:
        """Returns the handler's value, or raises JobFailed, JobCancelled or ResultUnavailable."""
        return self._load(self._connection.run(self._result(timeout)), self.id)

    def cancel(self, *, transaction: object = NO_TRANSACTION) -> bool:
        """Returns False if the job had finished. A running job can still succeed.

        transaction is that of submit, and has the same default. The call then only inserts a row, and returns True.
        The job is cancelled after the commit, and an unknown id is no error.
        """
        options = self._cancel_options(transaction)
        if (joined := self._outbox.transaction_of(options)) is None:
            return self._connection.run(self._flow.cancel(self.id, self._from_outbox))
        self._outbox.cancel(joined, self.id, options)
        return True

    def retry(self) -> bool:
        """Runs a failed job again now, or releases a held final step.

        It returns False if the job has succeeded, or was cancelled or dropped.
        """
        return self._connection.run(self._flow.retry(self.id, self._from_outbox))


@dataclasses.dataclass(frozen=True)
class BatchHandle:
    """A submitted batch."""

    id: str
    _flow: Flow = dataclasses.field(repr=False)
    _connection: Connection = dataclasses.field(repr=False, compare=False)

    def counts(self) -> BatchCounts:
        """Makes one request. For a batch of another account, it needs the verb get."""
        return self._connection.run(count_members(self._flow, self.id))

    def cancel(self) -> None:
        """Cancels the unfinished members and the final step. A running job can still succeed."""
        self._connection.run(self._flow.cancel_batch(self.id))


class Results(Generic[R]):
    """The outcomes of map. batch is the name of their batch."""

    def __init__(self, run: BatchRun, connection: Connection) -> None:
        self.batch = run.batch
        self._run = run
        self._connection = connection

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> R:
        if (outcome := self._connection.run(self._run.next())) is END:
            raise StopIteration
        return cast(R, outcome)

    def cancel(self) -> None:
        """Cancels the unfinished jobs, and submits no more."""
        self._connection.run(self._run.cancel())


class AsyncClient:
    """Is Client for asyncio."""

    def __init__(
        self,
        flow: str,
        *,
        retry_for: float = 120,
        outbox: str = DEFAULT_OUTBOX,
        transaction: object = None,
        allow_wait_in_job: bool = False,
        **location: Unpack[Location],
    ) -> None:
        self._flow = Flow(checked_name(flow), retry_for, allow_wait_in_job)
        self._connection = AsyncConnection(flow, location)
        self._outbox = Outbox(self._flow, self._connection, outbox, transaction)

    async def submit(
        self,
        payload: object,
        *,
        type: str | None = None,
        id: str | None = None,
        batch: str | None = None,
        timeout: float | None = None,
        unique: bool | str | None = None,
        transaction: object = NO_TRANSACTION,
        **options: Unpack[JobOptions],
    ) -> "AsyncJobHandle":
        given = given_options(id=id, batch=batch, timeout=timeout, unique=unique, transaction=transaction)
        return await self._submit(encode_payload(payload), type, {**given, **options}, decode_outcome)

    async def _submit(
        self, payload: tuple[bytes, str], type: str | None, options: dict[str, Any], load: _Load[T]
    ) -> "AsyncJobHandle[T]":
        transaction = self._outbox.transaction_of_submission(type, options)
        if transaction is not None:
            row = await self._outbox.asubmit(transaction, payload, type, options)
            return AsyncJobHandle(row.job_id, self._flow, self._connection, self._outbox, load, row)
        id = await self._connection.run(submit(self._flow, payload, type, options))
        return AsyncJobHandle(id, self._flow, self._connection, self._outbox, load)

    def job(self, id: str) -> "AsyncJobHandle":
        return AsyncJobHandle(id, self._flow, self._connection, self._outbox, decode_outcome)

    def map(
        self,
        payloads: Iterable[object],
        *,
        type: str | None = None,
        batch: str | None = None,
        resume: bool = False,
        window: int = 10_000,
        transaction: Literal[False] | None = None,
        **options: Unpack[JobOptions],
    ) -> "AsyncResults":
        self._outbox.refuse_transaction("map", {"transaction": transaction})
        return AsyncResults(BatchRun(self._flow, payloads, batch, resume, window, options, type), self._connection)

    def batch(self, id: str) -> "AsyncBatchHandle":
        return AsyncBatchHandle(id, self._flow, self._connection)

    async def close_batch(self, name: str) -> None:
        await self._connection.run(self._flow.send(close_request(name)))

    async def batch_results(self, name: str) -> AsyncIterator[tuple[str, Any]]:
        async for item in self._batch_items(name):
            yield _id_and_outcome(item)

    async def _batch_items(self, name: str) -> AsyncIterator[dict[str, Any]]:
        reader = BatchReader(self._flow, name)
        while reader.has_more:
            for item in await self._connection.run(reader.next_page()):
                yield item

    async def counts(self, *, type: str | None = None) -> JobCounts:
        return await self._connection.run(count_jobs(self._flow, type))

    async def jobs(self, **filter: Unpack[JobFilter]) -> AsyncIterator[JobStatus]:
        query = query_of(filter)
        after: int | None = 0
        while after is not None:
            jobs, after = await self._connection.run(job_page(self._flow, query, after))
            for job in jobs:
                yield job

    async def retry_jobs(self, *, state: RetryState, **filter: Unpack[RetryFilter]) -> int:
        return await self._connection.run(retry_jobs(self._flow, query_of({"state": state, **filter})))

    async def close(self) -> None:
        await self._connection.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


@dataclasses.dataclass(frozen=True, repr=False)
class AsyncJobHandle(_Handle, Generic[R]):
    """Is JobHandle for asyncio."""

    _id: str | None
    _flow: Flow
    _connection: AsyncConnection = dataclasses.field(compare=False)
    _outbox: Outbox = dataclasses.field(compare=False)
    _load: _Load[R] = dataclasses.field(compare=False)
    _row: Row | None = dataclasses.field(default=None, compare=False)
    _transaction: object = dataclasses.field(default=NO_TRANSACTION, compare=False)

    async def status(self) -> JobStatus:
        return await self._connection.run(self._flow.status(self.id, self._from_outbox))

    async def wait(self, timeout: float | None = None) -> JobStatus:
        return await self._connection.run(self._wait(timeout))

    async def result(self, timeout: float | None = None) -> R:
        return self._load(await self._connection.run(self._result(timeout)), self.id)

    async def cancel(self, *, transaction: object = NO_TRANSACTION) -> bool:
        options = self._cancel_options(transaction)
        if (joined := self._outbox.transaction_of(options)) is None:
            return await self._connection.run(self._flow.cancel(self.id, self._from_outbox))
        await self._outbox.acancel(joined, self.id, options)
        return True

    async def retry(self) -> bool:
        return await self._connection.run(self._flow.retry(self.id, self._from_outbox))


@dataclasses.dataclass(frozen=True)
class AsyncBatchHandle:
    """Is BatchHandle for asyncio."""

    id: str
    _flow: Flow = dataclasses.field(repr=False)
    _connection: AsyncConnection = dataclasses.field(repr=False, compare=False)

    async def counts(self) -> BatchCounts:
        return await self._connection.run(count_members(self._flow, self.id))

    async def cancel(self) -> None:
        await self._connection.run(self._flow.cancel_batch(self.id))


class AsyncResults(Generic[R]):
    """Is Results for `async for`."""

    def __init__(self, run: BatchRun, connection: AsyncConnection) -> None:
        self.batch = run.batch
        self._run = run
        self._connection = connection

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> R:
        if (outcome := await self._connection.run(self._run.next())) is END:
            raise StopAsyncIteration
        return cast(R, outcome)

    async def cancel(self) -> None:
        await self._connection.run(self._run.cancel())

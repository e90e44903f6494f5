"""Decides whether a call joins a transaction, and turns it into a row of the flow's outbox."""

import contextlib
import datetime
import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple
from urllib.parse import unquote

from ._connection import AsyncConnection, Connection, Steps
from ._errors import MAX_DELAY_DAYS, ConfigurationError, IdReused, InvalidRequest, NotFound
from ._http import Request
from ._job import is_in_handler, log
from ._operations import Flow, checked_text
from ._submission import FULL_ID, HASH_PREFIX, app_id, request_of, store
from ._tracing import trace_headers
from ._transaction import DEFAULT_OUTBOX, Values, ainsert, current_transaction, insert, sqlstate_of
from ._warning import UNSUCCESSFUL_STATES, describe_ended_job

_REFUSED_OPTIONS = ("batch", "timeout")
_OPT_OUT = "to submit without the transaction, pass transaction=False"
_NOT_TRANSACTIONAL = (
    "a direct call with this unique name could overtake the one in the transaction; "
    "declare the task with transactional=True, or give the App or Client a default transaction"
)
_NEEDS_TRANSACTION = (
    "the task is transactional, so a call with a unique name goes through the outbox; pass a connection as "
    "transaction, also in autocommit mode, or declare the task with transactional=False and never use one"
)
_ACTION = "@action"
_ACTION_LEVEL = "2"
"""Is protocol.OutboxActionLevel."""
_MAX_KEY_BYTES = 256
_MAX_AHEAD = datetime.timedelta(days=MAX_DELAY_DAYS)
_FAULT_OF_SQLSTATE = {
    "22P02": "has never been read by a JobSource of this flow",
    "3F000": "does not exist",
    "42P01": "does not exist, or lacks its table of flows",
    "42501": "needs the rights USAGE on its schema, INSERT on itself and SELECT on its table of flows",
    "42703": "lacks a column",
    "42804": "has a column of another type",
}
_ACTION_FAULT_OF_SQLSTATE = _FAULT_OF_SQLSTATE | {
    "22P02": "has never been read by a JobSource of 0.9 or later whose flow has such a producer too",
    "42P01": "does not exist, or lacks the table of levels that 0.9 has added",
    "42501": "needs the rights USAGE on its schema, INSERT on itself and SELECT on its tables of flows and levels",
}


class Row(NamedTuple):
    values: Values
    request: Request
    """The same submission without a transaction."""
    key: str

    @property
    def job_id(self) -> str | None:
        """Is None for a unique call, which the flow may merge into another job."""
        return None if "Workpulling-Unique" in self.request.headers else app_id(self.key)

    def check_wait(self) -> None:
        if self.request.options.get("replace"):
            raise InvalidRequest(
                "a replacement in a transaction cannot be awaited, because the flow has the earlier job until it "
                "reads the row; to follow the job, replace it with transaction=False"
            )

    def check_success(self, flow: Flow) -> Steps[None]:
        """Raises IdReused if the job that has succeeded is another call's. The insert could not know that."""
        if self.request.options.get("id") is not None:
            comparison = self.request._replace(headers={**self.request.headers, "Workpulling-Compare": "true"})
            yield from store(flow, comparison, self.key)


class Outbox:
    """The table of one client, and its default transaction."""

    def __init__(self, flow: Flow, connection: Connection | AsyncConnection, table: str, default: object) -> None:
        self._flow = flow
        self._connection = connection
        self._table = DEFAULT_OUTBOX if table == "workpulling_outbox" else table
        self._default = default
        self.transactional: dict[str | None, bool] = {}
        """The option of each task that sets it."""

    def transaction_of_submission(self, type: str | None, options: Mapping[str, Any]) -> object:
        """Is transaction_of, but keeps the calls of a unique name on one route, because a row is read later."""
        if not isinstance(options.get("unique"), str):
            return self.transaction_of(options)
        is_transactional = self.transactional.get(type, self._default is not None)
        transaction = self.transaction_of(options, needs_row=is_transactional)
        if is_transactional != (transaction is not None):
            raise TypeError(_NEEDS_TRANSACTION if is_transactional else _NOT_TRANSACTIONAL)
        return transaction

    def transaction_of(self, options: Mapping[str, Any], needs_row: bool = False) -> object:
        """Returns the transaction that a call joins, or None."""
        given = options.get("transaction")
        if given is not None:
            return None if given is False else given
        if self._default is None:
            return None
        in_job = is_in_handler()
        # A captured job runs inside the transaction of its test or its submitter, which is not the job's own.
        if in_job and self._connection._interceptor():
            return self._default if needs_row else None
        return current_transaction(self._default, in_job, needs_row)

    def refuse_transaction(self, method: str, options: Mapping[str, Any]) -> None:
        if self.transaction_of(options) is not None:
            raise TypeError(f"a transaction is for submit, not for {method}; {_OPT_OUT}")

    def submit(
        self, transaction: object, payload: tuple[bytes, str], type: str | None, options: Mapping[str, Any]
    ) -> Row:
        row = _row_of(self._flow.name, payload, type, options)
        self._write(transaction, row.values, options, self._record(row))
        return row

    async def asubmit(
        self, transaction: object, payload: tuple[bytes, str], type: str | None, options: Mapping[str, Any]
    ) -> Row:
        row = _row_of(self._flow.name, payload, type, options)
        await self._awrite(transaction, row.values, options, self._record(row))
        return row

    def cancel(self, transaction: object, id: str, options: Mapping[str, Any]) -> None:
        self._write(transaction, _cancellation_of(self._flow.name, id), options, self._record_cancellation(id))

    async def acancel(self, transaction: object, id: str, options: Mapping[str, Any]) -> None:
        await self._awrite(transaction, _cancellation_of(self._flow.name, id), options, self._record_cancellation(id))

    def _write(self, transaction: object, values: Values, options: Mapping[str, Any], record: Steps[None]) -> None:
        """Inserts a row. While a test captures the flow, it runs record instead.

        The test's transaction may never commit, and may not be PostgreSQL's.
        """
        if isinstance(self._connection, Connection) and self._connection._interceptor():
            self._connection.run(record)
        else:
            with self._explaining_table(values):
                insert(transaction, self._table, values, is_default="transaction" not in options)

    async def _awrite(
        self, transaction: object, values: Values, options: Mapping[str, Any], record: Steps[None]
    ) -> None:
        if isinstance(self._connection, AsyncConnection) and self._connection._interceptor():
            await self._connection.run(record)
        else:
            with self._explaining_table(values):
                await ainsert(transaction, self._table, values, is_default="transaction" not in options)

    def _record(self, row: Row) -> Steps[None]:
        try:
            receipt = yield from store(self._flow, row.request, row.key)
        except IdReused as error:
            if error.job_id != row.key:  # from a task that the capture has run
                raise
            cause = str(error)
        else:
            if receipt.state not in UNSUCCESSFUL_STATES:
                return
            cause = describe_ended_job(row.key, receipt.state)
        log.warning("flow %s: the outbox would set this job's row aside: %s", self._flow.name, cause)

    def _record_cancellation(self, id: str) -> Steps[None]:
        with contextlib.suppress(NotFound):
            yield from self._flow.cancel(id)

    @contextlib.contextmanager
    def _explaining_table(self, values: Values) -> Iterator[None]:
        """Leaves other errors as they are, so that the app's own handling of its database applies."""
        faults = _ACTION_FAULT_OF_SQLSTATE if "level" in values else _FAULT_OF_SQLSTATE
        try:
            yield
        except Exception as error:
            if fault := faults.get(sqlstate_of(error) or ""):
                command = f"workpulling outbox {self._flow.name}"
                advice = f"apply what `{command} --sql` and `{command}` print"
                raise ConfigurationError(f"the outbox {self._table} {fault}; {advice}") from error
            raise


def _row_of(flow: str, payload: tuple[bytes, str], type: str | None, given: Mapping[str, Any]) -> Row:
    """Checks what the intake would. A failed INSERT aborts the transaction, and a faulty row would never run."""
    options = {name: value for name, value in given.items() if value is not None and value is not False}
    if refused := options.keys() & _REFUSED_OPTIONS:
        raise TypeError(f"transaction cannot be combined with {min(refused)}; {_OPT_OUT}")
    options.pop("transaction", None)
    times = _times_of(options)
    request, key = request_of(payload, type, **options)
    request = request._replace(options={**request.options, "transaction": given.get("transaction")})

    attributes = {name.lower(): value for name, value in request.headers.items()}
    if attributes.pop("workpulling-replace", None):
        if key.startswith("|") or FULL_ID.match(key):
            raise InvalidRequest(f"a transaction cannot replace a job by its full id; {_OPT_OUT}", job_id=key)
        attributes[_ACTION] = "replace"
    content_type = checked_text("content_type", attributes.pop("content-type"))
    job_key = _checked_key(unquote(attributes.pop("workpulling-key"))) if "key" in options else None
    if type is not None:
        attributes["ce-type"] = unquote(attributes.pop("workpulling-type"))
    # The row can wait in the table, so a duration would count from too late. A unique job takes no time.
    if "unique" not in options:
        attributes.pop("workpulling-delay", None)
        attributes |= {f"workpulling-{name}": time.isoformat() for name, time in times.items()}
    columns = {"payload": _text_of(request.body), "content_type": content_type, "key": job_key}
    return Row(_values_of(flow, key, attributes | trace_headers(), columns), request, key)


def _cancellation_of(flow: str, id: str) -> Values:
    # Such a job can be another account's, which the source would not tell.
    if checked_text("id", id).startswith("|") and not id.startswith(HASH_PREFIX):
        raise InvalidRequest("a transaction cannot cancel an id that begins with |; pass transaction=False", job_id=id)
    return _values_of(flow, id, {_ACTION: "cancel"}, {"payload": "", "content_type": None, "key": None})


def _values_of(flow: str, id: str, attributes: dict[str, str], columns: Values) -> Values:
    level = {"level": _ACTION_LEVEL} if _ACTION in attributes else {}
    text = json.dumps(attributes | {"workpulling-flow": flow, "workpulling-id": id})
    return {**columns, **level, "flow": flow, "attributes": text}


def _text_of(body: bytes) -> str:
    if body and b"\0" not in body:
        with contextlib.suppress(UnicodeDecodeError):
            return body.decode()
    raise InvalidRequest("the payload of a job in a transaction must be UTF-8 text without NUL")


def _checked_key(key: str) -> str:
    if not key.strip() or len(key.encode()) > _MAX_KEY_BYTES or re.search(r"[\x00-\x1f\x7f-\x9f]", key):
        raise InvalidRequest(f"a key must be text of at most {_MAX_KEY_BYTES} bytes, without control characters")
    return key


def _times_of(options: Mapping[str, Any]) -> dict[str, datetime.datetime]:
    """Checks the scheduling options, and returns the job's not-before and expires."""
    if options.get("priority", "normal") not in ("high", "normal", "low"):
        raise InvalidRequest("the option priority must be high, normal or low")
    if "delay" in options and "not_before" in options:
        raise InvalidRequest("the options delay and not_before exclude each other")
    now = datetime.datetime.now(datetime.UTC)
    names = {"delay": "not-before", "not_before": "not-before", "expires": "expires"}
    times = {names[name]: _time_of(name, options[name], now) for name in options.keys() & names}
    # As in a direct submission, an expiry time that has passed is valid for a job without a start.
    is_only_a_time = isinstance(options.get("expires"), datetime.datetime) and len(times) == 1
    start = datetime.datetime(1971, 1, 1, tzinfo=datetime.UTC) if is_only_a_time else times.get("not-before", now)
    if "expires" in times and times["expires"] <= start:
        raise InvalidRequest("the option expires must be later than the job's start")
    return times


def _time_of(name: str, value: object, now: datetime.datetime) -> datetime.datetime:
    if isinstance(value, datetime.datetime) and name != "delay":
        seconds = (value.astimezone(datetime.UTC) - now).total_seconds()
    elif isinstance(value, datetime.timedelta | int | float) and name != "not_before":
        seconds = max(0, value.total_seconds() if isinstance(value, datetime.timedelta) else value)
    else:
        raise InvalidRequest(f"the option {name} cannot be a {type(value).__name__}")
    if seconds > _MAX_AHEAD.total_seconds():
        raise InvalidRequest(f"the option {name} must be at most {_MAX_AHEAD.days} days ahead")
    return now + datetime.timedelta(seconds=seconds)

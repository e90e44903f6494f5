"""Submits a job as a row of its flow's outbox, and computes the id that the flow's source will give it."""

import contextlib
import dataclasses
import datetime
import hashlib
import json
import re
import uuid
from collections.abc import Iterator, Mapping
from typing import Any, cast
from urllib.parse import quote

from ._connection import AsyncConnection, Connection, Steps
from ._errors import ConfigurationError, InvalidRequest
from ._http import Request
from ._operations import Flow, JobOptions, checked_text, option_headers
from ._submission import _new_id
from ._tracing import trace_headers
from ._transaction import Columns, ainsert, insert, sqlstate_of

_REFUSED_OPTIONS = ("unique", "replace", "batch", "timeout")
_TRACE_ATTRIBUTES = ("traceparent", "tracestate")
_MAX_KEY_BYTES = 256
_MAX_AHEAD = datetime.timedelta(days=3650)
_FAULT_OF_SQLSTATE = {"42P01": "does not exist", "42703": "lacks a column", "42804": "has a column of another type"}


@dataclasses.dataclass(frozen=True)
class Row:
    flow: str
    id: str
    payload: str
    content_type: str
    key: str
    attributes: Mapping[str, str]

    def job_id(self) -> str:
        """Must agree with idOf in internal/source."""
        generation = ""
        fields = [self.flow, generation, self.id, self.key, self.content_type]
        for name in sorted(self.attributes.keys() - _TRACE_ATTRIBUTES):
            fields += [name, self.attributes[name]]
        text = "".join(f"{len(field.encode())}:{field}" for field in fields) + "." + self.payload
        return f"{self.flow}|{self.id}|{hashlib.sha256(text.encode()).hexdigest()[:24]}"

    def columns(self) -> Columns:
        columns = {"id": self.id, "payload": self.payload, "content_type": self.content_type, "key": self.key or None}
        return columns | {"attributes": json.dumps(self.attributes)}


def submit_in_transaction(
    flow: Flow, connection: Connection, payload: tuple[bytes, str], type: str | None, options: Mapping[str, Any]
) -> str:
    """Returns the job's message id. It uses the connection to the flow only while a test captures that."""
    row = _row_of(flow.name, payload, type, options)
    if connection._interceptor():
        connection.run(_record(flow, row, options))
    else:
        with _explaining_table(flow):
            insert(options["transaction"], flow.outbox, row.columns())
    return row.job_id()


async def asubmit_in_transaction(
    flow: Flow, connection: AsyncConnection, payload: tuple[bytes, str], type: str | None, options: Mapping[str, Any]
) -> str:
    row = _row_of(flow.name, payload, type, options)
    if connection._interceptor():
        await connection.run(_record(flow, row, options))
    else:
        with _explaining_table(flow):
            await ainsert(options["transaction"], flow.outbox, row.columns())
    return row.job_id()


def row_id(given: object) -> str:
    """Returns a UUID of version 7, or derives one of version 8. The table's own default has version 4."""
    if given is None:
        return str(uuid.UUID(_new_id()))
    digits = hashlib.sha256(checked_text("id", str(given)).encode()).hexdigest()
    return str(uuid.UUID(f"{digits[:12]}8{digits[13:16]}8{digits[17:32]}"))


def _row_of(flow: str, payload: tuple[bytes, str], type: str | None, given: Mapping[str, Any]) -> Row:
    """Checks what the intake would. A failed INSERT aborts the transaction, and a faulty row would never run."""
    options = {name: value for name, value in given.items() if value is not None and value is not False}
    if refused := options.keys() & _REFUSED_OPTIONS:
        raise TypeError(f"transaction cannot be combined with {min(refused)}")
    options.pop("transaction", None)
    id = row_id(options.pop("id", None))
    key = _checked_key(str(options.pop("key"))) if "key" in options else ""
    _check_schedule(options)

    attributes = {name.lower(): value for name, value in option_headers(cast(JobOptions, options)).items()}
    attributes |= trace_headers() | {"workpulling-flow": flow}
    if type is not None:
        attributes["ce-type"] = checked_text("type", type)
    body, content_type = payload
    content_type = checked_text("content_type", options.get("content_type") or content_type)
    return Row(flow, id, _text_of(body), content_type, key, attributes)


def _text_of(body: bytes) -> str:
    if b"\0" not in body:
        with contextlib.suppress(UnicodeDecodeError):
            return body.decode()
    raise InvalidRequest("the payload of a job in a transaction must be UTF-8 text without NUL")


def _checked_key(key: str) -> str:
    if not key.strip() or len(key.encode()) > _MAX_KEY_BYTES or re.search(r"[\x00-\x1f\x7f-\x9f]", key):
        raise InvalidRequest(f"a key must be text of at most {_MAX_KEY_BYTES} bytes, without control characters")
    return key


def _check_schedule(options: Mapping[str, Any]) -> None:
    if options.get("priority", "normal") not in ("high", "normal", "low"):
        raise InvalidRequest("the option priority must be high, normal or low")
    if "delay" in options and "not_before" in options:
        raise InvalidRequest("the options delay and not_before exclude each other")
    ahead = {name: _seconds_ahead(name, options[name]) for name in options.keys() & {"delay", "not_before", "expires"}}
    start = ahead.get("delay", ahead.get("not_before", 0))
    # As in a direct submission, an expiry time that has passed is valid for a job without a start.
    is_only_a_time = isinstance(options.get("expires"), datetime.datetime) and len(ahead) == 1
    if "expires" in ahead and ahead["expires"] <= start and not is_only_a_time:
        raise InvalidRequest("the option expires must be later than the job's start")


def _seconds_ahead(name: str, value: object) -> float:
    if isinstance(value, datetime.datetime) and name != "delay":
        seconds = (value.astimezone(datetime.UTC) - datetime.datetime.now(datetime.UTC)).total_seconds()
    elif isinstance(value, datetime.timedelta | int | float) and name != "not_before":
        seconds = max(0, value.total_seconds() if isinstance(value, datetime.timedelta) else value)
    else:
        raise InvalidRequest(f"the option {name} cannot be a {type(value).__name__}")
    if seconds > _MAX_AHEAD.total_seconds():
        raise InvalidRequest(f"the option {name} must be at most {_MAX_AHEAD.days} days ahead")
    return seconds


def _record(flow: Flow, row: Row, options: Mapping[str, object]) -> Steps[None]:
    """Hands the job to a test's capture. The test's transaction may never commit, and may not be PostgreSQL's."""
    headers = {"Idempotency-Key": row.job_id(), "Content-Type": row.content_type, **trace_headers()}
    if "ce-type" in row.attributes:
        headers["Workpulling-Type"] = quote(row.attributes["ce-type"], safe="")
    yield from flow.send(Request("POST", "jobs", headers, row.payload.encode(), options=options))


@contextlib.contextmanager
def _explaining_table(flow: Flow) -> Iterator[None]:
    """Leaves other errors as they are, so that the app's own handling of its database applies."""
    try:
        yield
    except Exception as error:
        if fault := _FAULT_OF_SQLSTATE.get(sqlstate_of(error) or ""):
            advice = f"`workpulling outbox {flow.name}` prints the table and its source"
            raise ConfigurationError(f"the outbox table {flow.outbox} {fault}; {advice}") from error
        raise

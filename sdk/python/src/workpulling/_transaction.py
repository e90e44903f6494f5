"""Inserts a row in the app's PostgreSQL transaction, through whichever library the app has loaded."""

import importlib
import sys
from collections.abc import Mapping
from typing import Any

from ._errors import ConfigurationError

Values = Mapping[str, str | None]
"""The values of the INSERT by the names of its placeholders. With "level", the row needs a source of that level."""

DEFAULT_OUTBOX = "workpulling_outbox.jobs"
_DJANGO = {"django.ConnectionProxy", "django.BaseDatabaseWrapper"}
_CURSORS = {"psycopg.Cursor", "psycopg.AsyncCursor", "psycopg2.cursor"}
_SCOPED_SESSIONS = {"sqlalchemy.scoped_session", "sqlalchemy.async_scoped_session"}
_PLAIN = {"psycopg.Connection", "psycopg2.connection", "sqlalchemy.Connection", "sqlalchemy.Session", *_DJANGO}
_ASYNC = {"psycopg.AsyncConnection", "sqlalchemy.AsyncConnection", "sqlalchemy.AsyncSession"}
_PER_CALLER = {"django.ConnectionProxy", *_SCOPED_SESSIONS}
_SESSION_MAKERS = {"sqlalchemy.sessionmaker", "sqlalchemy.async_sessionmaker"}
# Django, psycopg and SQLAlchemy set one of these inside a `with` block that ends its transaction.
_BLOCK_ATTRIBUTES = ("in_atomic_block", "_num_transactions", "_trans_context_manager")
# The id's cast fails unless a source has registered the flow. The payload's refuses a column that would change it.
_INSERT = (
    "INSERT INTO {table} (id, payload, content_type, key, attributes) SELECT CAST(coalesce("
    "(SELECT CAST(gen_random_uuid() AS text) FROM {registry} WHERE name = CAST({flow} AS text){level_check}), "
    "'no JobSource reads this outbox for the flow ' || CAST({flow} AS text)) AS uuid), "
    "CAST({payload} AS text), {content_type}, {key}, CAST({attributes} AS jsonb)"
)
_LEVEL_CHECK = " AND name IN (SELECT flow FROM {levels} WHERE level >= CAST(CAST({level} AS text) AS integer))"
_INSERT_AFTER_A_WRITE = _INSERT + " WHERE pg_current_xact_id_if_assigned() IS NOT NULL"


def current_transaction(default: Any, in_job: bool, needs_row: bool) -> object:
    """Returns the connection that a client's default stands for at this call, or None.

    With needs_row, a job also takes a connection in autocommit mode, where it would otherwise submit directly.
    """
    kinds = _kinds(default)
    if kinds & _SESSION_MAKERS or isinstance(default, type):
        raise TypeError("nothing would commit a new session; pass a scoped_session, or a function that returns yours")
    is_function = callable(default) and not kinds & (_PER_CALLER | _PLAIN | _ASYNC)
    transaction = default() if is_function else default
    if not in_job:
        return transaction
    # A job would succeed without a commit, and the rollback of another job would undo a shared connection's rows.
    is_own = is_function or kinds & _PER_CALLER
    if not is_own:
        return None
    if _is_in_block(transaction):
        return transaction
    return transaction if needs_row and _is_in_autocommit(_unwrapped(transaction)) else None


def _is_in_block(transaction: object) -> bool:
    connection = _unwrapped(transaction)
    for name in ("sync_session", "sync_connection"):
        connection = getattr(connection, name, connection)
    return any(getattr(connection, name, None) for name in _BLOCK_ATTRIBUTES)


def _expects_commit(connection: Any) -> bool:
    """Reports whether a commit is to follow, whether or not the transaction has written anything yet."""
    kinds = _kinds(connection)
    if kinds & _DJANGO or _is_in_block(connection):
        return True
    if "sqlalchemy.Session" in kinds:
        return bool(connection.new or connection.dirty or connection.deleted) or _expects_commit(
            connection.connection()
        )
    return _is_in_autocommit(connection)


def _is_in_autocommit(connection: Any) -> bool:
    kinds = _kinds(connection)
    if kinds & _DJANGO:  # get_autocommit would connect, which async code must not
        return bool(connection.autocommit if connection.connection else connection.settings_dict["AUTOCOMMIT"])
    if "sqlalchemy.Session" in kinds:
        return _is_in_autocommit(connection.connection())
    driver = connection.connection.dbapi_connection if "sqlalchemy.Connection" in kinds else connection
    return getattr(driver, "autocommit", False) is True


def insert(transaction: object, table: str, values: Values, is_default: bool) -> None:
    connection = _connection_of(transaction, is_async=False)
    template = _template_for(connection, is_default)
    if "sqlalchemy.Session" in _kinds(connection):
        connection = connection.connection()
    kinds = _kinds(connection)
    if "sqlalchemy.Connection" in kinds:
        _check_database(connection.dialect.name)
        statement = _statement(template, table.replace(":", r"\:"), {name: f":{name}" for name in values})
        _check_inserted(connection.execute(sys.modules["sqlalchemy"].text(statement), values).rowcount)
    elif "psycopg.Connection" in kinds:
        # The connection's own cursors may expect other placeholders, and a pooler may not know a prepared statement.
        with sys.modules["psycopg"].Cursor(connection) as cursor:
            cursor.execute(_percent_statement(template, table, values), values, prepare=False)
            _check_inserted(cursor.rowcount)
    else:
        if kinds & _DJANGO:
            _check_database(connection.vendor)
        with connection.cursor() as cursor:
            cursor.execute(_percent_statement(template, table, values), values)
            _check_inserted(cursor.rowcount)


async def ainsert(transaction: object, table: str, values: Values, is_default: bool) -> None:
    if "django.ConnectionProxy" in _kinds(transaction):  # on the thread that the ORM's async methods use
        await importlib.import_module("asgiref.sync").sync_to_async(insert)(transaction, table, values, is_default)
        return
    connection = _connection_of(transaction, is_async=True)
    if "psycopg.AsyncConnection" in _kinds(connection):
        statement = _percent_statement(_template_for(connection, is_default), table, values)
        async with sys.modules["psycopg"].AsyncCursor(connection) as cursor:
            await cursor.execute(statement, values, prepare=False)
            _check_inserted(cursor.rowcount)
    else:
        await connection.run_sync(insert, table, values, is_default)


def _template_for(connection: object, is_default: bool) -> str:
    """A default joins only a transaction that has a reason to commit. The one after `commit()` has none."""
    return _INSERT_AFTER_A_WRITE if is_default and not _expects_commit(connection) else _INSERT


def _check_inserted(rows: int) -> None:
    if rows == 0:
        raise TypeError(
            "the default transaction has written nothing, so nothing would commit this call; make it after a write "
            "and before the commit, or pass transaction=False to do without the transaction"
        )


def sqlstate_of(error: BaseException) -> str | None:
    """Returns PostgreSQL's error code. Django and SQLAlchemy have the driver's error as their cause."""
    cause: BaseException | None = error
    while cause is not None:
        if code := getattr(cause, "sqlstate", None) or getattr(cause, "pgcode", None):
            return str(code)
        cause = cause.__cause__
    return None


def _kinds(value: object) -> set[str]:
    """Returns package.Class for a value's class and its bases, so that no library has to be imported."""
    return {f"{kind.__module__.partition('.')[0]}.{kind.__name__}" for kind in value.__class__.__mro__}


def _unwrapped(transaction: Any) -> Any:
    kinds = _kinds(transaction)
    if kinds & _SCOPED_SESSIONS:
        return transaction()
    if kinds & _CURSORS:  # a statement on the cursor itself would discard its rows
        return transaction.connection
    return transaction.db if "django.CursorWrapper" in kinds else transaction


def _connection_of(transaction: object, is_async: bool) -> Any:
    """Returns a connection or a session of a known kind. Others, such as a pool, could commit the row on their own."""
    connection = _unwrapped(transaction)
    kinds = _kinds(connection)
    name = f"{transaction.__class__.__module__}.{transaction.__class__.__name__}"
    if is_async and kinds & _PLAIN:
        raise TypeError(f"the transaction, {name}, is not async; call the plain submit in that transaction")
    if not is_async and kinds & _ASYNC:
        raise TypeError(f"the transaction, {name}, is async; await a task's asubmit or AsyncClient.submit")
    if not kinds & (_PLAIN | _ASYNC):
        raise TypeError(
            f"{name} cannot be the transaction; pass the PostgreSQL connection that runs it: a connection or cursor "
            "of psycopg or Django, or a Connection or Session of SQLAlchemy"
        )
    return connection


def _check_database(name: str) -> None:
    if name != "postgresql":
        raise ConfigurationError(
            f"the transaction's database is {name}, but an outbox needs PostgreSQL; "
            "in a test, record the job with workpulling.testing.capture"
        )


def _percent_statement(template: str, table: str, values: Values) -> str:
    return _statement(template, table.replace("%", "%%"), {name: f"%({name})s" for name in values})


def _statement(template: str, table: str, placeholders: Mapping[str, str]) -> str:
    prefix = "workpulling_outbox." if table == DEFAULT_OUTBOX else f"{table}_"
    level = placeholders.get("level")
    level_check = _LEVEL_CHECK.format(levels=_quoted(f"{prefix}levels"), level=level) if level else ""
    registry = _quoted(f"{prefix}flows")
    return template.format(table=_quoted(table), registry=registry, level_check=level_check, **placeholders)


def _quoted(table: str) -> str:
    return ".".join('"' + part.replace('"', '""') + '"' for part in table.split("."))

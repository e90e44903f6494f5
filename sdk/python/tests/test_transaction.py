"""Jobs in transactions, against PostgreSQL and `workpulling run`. sdk/conda-packages-newest.txt has the libraries."""

import asyncio
import contextlib
import datetime
import getpass
import json
import os
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import pytest
from ports import reserved_port

from workpulling import (
    App,
    AsyncClient,
    AsyncJobHandle,
    Client,
    ConfigurationError,
    IdReused,
    InvalidRequest,
    NotFinished,
    NotFound,
    current_job,
)
from workpulling.testing import arun_job, capture, run_job

psycopg = pytest.importorskip("psycopg")

import django  # noqa: E402
import flask  # noqa: E402
import flask_sqlalchemy  # noqa: E402
import psycopg2  # noqa: E402
import sqlalchemy  # noqa: E402
import sqlalchemy.ext.asyncio as asqlalchemy  # noqa: E402
from asgiref.sync import async_to_sync  # noqa: E402
from django.conf import settings  # noqa: E402
from django.db.utils import ConnectionHandler  # noqa: E402
from django.utils.connection import ConnectionProxy  # noqa: E402
from opentelemetry import trace  # noqa: E402
from sqlalchemy.orm import DeclarativeBase, Session, mapped_column, sessionmaker  # noqa: E402

ROOT = Path(__file__).parents[3]
BINARY = os.environ.get("WP") or ROOT / "bin/workpulling"
HEADERS = ("workpulling-priority", "traceparent")
TIMEOUT = 60
TEXT = "100% größer %s %(id)s :key $1 '\"\\ 📦"

app = App("shop", retry_for=0.1)


@app.task(transactional=True)
def confirm(text: str) -> dict[str, str | None]:
    job = current_job()
    return {"text": text, "key": job.key} | {name: job.headers.get(name) for name in HEADERS}


def create_outbox(connection, table, flow):
    """Registers the flow, as its source would."""
    connection.execute(subprocess.check_output([BINARY, "outbox", flow, "--sql", "--table", table]))
    parts = ["workpulling_outbox", "flows"] if table == "workpulling_outbox" else f"{table}_flows".split(".")
    connection.execute(psycopg.sql.SQL("INSERT INTO {} VALUES ({})").format(psycopg.sql.Identifier(*parts), flow))
    connection.commit()


@pytest.fixture(scope="module")
def url():
    programs = max(Path("/usr/lib/postgresql").glob("*/bin"))
    user = "postgres" if getpass.getuser() == "root" else None  # the server refuses to run as root
    with tempfile.TemporaryDirectory() as directory, reserved_port() as port:

        def control(program, *args):
            command = [programs / program, "-D", "data", *args]
            subprocess.run(command, cwd=directory, user=user, stdout=subprocess.DEVNULL, check=True)

        if user:
            shutil.chown(directory, user)
        control("initdb", "--auth=trust", "--username=shop", "--no-sync", "--encoding=UTF8", "--locale=C")
        control("pg_ctl", "--wait", "--log=log", "-o", f"-h 127.0.0.1 -p {port} -k '' -c fsync=off", "start")
        try:
            url = f"postgresql://shop@127.0.0.1:{port}/postgres"
            with psycopg.connect(url) as connection:
                create_outbox(connection, "workpulling_outbox", "shop")
            yield url
        finally:
            control("pg_ctl", "--wait", "--mode=immediate", "stop")


class Run:
    """A flow with a source on the outbox. It starts when a test first needs it."""

    def __init__(self, directory, url):
        self.directory, self._process = directory, None
        container = {"name": "app", "image": "app.invalid/none", "command": [sys.executable, __file__]}
        specs = {
            "WorkPullingFlow": {"results": {}},
            "WorkerPool": {"flows": ["shop"], "template": {"spec": {"containers": [container]}}},
            "JobSource": {"flow": "shop", "postgreSQL": {}, "credentialsSecretRef": {"name": "shop"}},
        }
        common = {"apiVersion": "workpulling.dev/v1alpha1", "metadata": {"name": "shop"}}
        manifests = [common | {"kind": kind, "spec": spec} for kind, spec in specs.items()]
        manifests.append(common | {"apiVersion": "v1", "kind": "Secret", "stringData": {"url": url}})
        (directory / "flow.yaml").write_text("\n---\n".join(map(json.dumps, manifests)))

    def start(self):
        if self._process is None:
            environment = os.environ | {"PYTHONPATH": str(Path(sys.modules["workpulling"].__file__).parents[1])}
            command = [BINARY, "run", "-f", "flow.yaml", "--listen", "none", "--quiet"]
            self._process = subprocess.Popen(command, cwd=self.directory, env=environment)

    def stop(self):
        if self._process is not None:
            self._process.terminate()
            self._process.wait(TIMEOUT)
            self._process = None


@pytest.fixture(scope="module")
def shared_run(tmp_path_factory, url):
    run = Run(tmp_path_factory.mktemp("run"), url)
    yield run
    run.stop()


@pytest.fixture
def run(shared_run, monkeypatch):
    monkeypatch.chdir(shared_run.directory)
    monkeypatch.setenv("WORKPULLING_INTAKE_SOCKET", "workpulling-data/run/intake.sock")
    shared_run.start()
    return shared_run


@pytest.fixture
def connection(url):
    with contextlib.closing(psycopg.connect(url)) as connection:
        yield connection


def django_connections(**database):
    """Leaves the databases in Django's settings alone, because a process can set those only once."""
    if not settings.configured:
        settings.configure()
        django.setup()
    return ConnectionHandler({"default": database})


@contextlib.contextmanager
def django_kind(url, pick):
    parts = sqlalchemy.make_url(url)
    where = {"HOST": parts.host, "PORT": parts.port, "USER": parts.username, "NAME": parts.database}
    connections = django_connections(ENGINE="django.db.backends.postgresql", **where)
    with pytest.MonkeyPatch.context() as patch, contextlib.closing(connections["default"]):
        patch.setattr(django.db.transaction, "connections", connections)
        yield pick(connections), django.db.transaction.atomic, django.db.transaction.atomic


@contextlib.contextmanager
def psycopg_kind(url, pick, **options):
    with psycopg.connect(url, autocommit=True, **options) as connection:
        yield pick(connection), connection.transaction, connection.transaction


@contextlib.contextmanager
def psycopg2_kind(url):
    @contextlib.contextmanager
    def savepoint():
        connection.cursor().execute("SAVEPOINT s")
        try:
            yield
        finally:
            connection.cursor().execute("ROLLBACK TO s")

    with contextlib.closing(psycopg2.connect(url)) as connection:
        yield connection, lambda: connection, savepoint


def engine_of(url, driver="psycopg", create=sqlalchemy.create_engine):
    return create(url.replace(":", f"+{driver}:", 1), poolclass=sqlalchemy.NullPool)


@contextlib.contextmanager
def sqlalchemy_kind(opened):
    with opened:
        yield opened, opened.begin, opened.begin_nested


@contextlib.contextmanager
def flask_kind(url):
    site = flask.Flask("shop")
    site.config["SQLALCHEMY_DATABASE_URI"] = url
    site.config["SQLALCHEMY_ENGINE_OPTIONS"] = {"poolclass": sqlalchemy.NullPool}
    session = flask_sqlalchemy.SQLAlchemy(site).session
    with site.app_context():
        yield session, session.begin, session.begin_nested


KINDS = {
    "psycopg": lambda url: psycopg_kind(url, lambda connection: connection),
    "psycopg's cursor": lambda url: psycopg_kind(url, lambda c: c.cursor(), cursor_factory=psycopg.RawCursor),
    "psycopg2": psycopg2_kind,
    "Django's connection": lambda url: django_kind(url, lambda connections: ConnectionProxy(connections, "default")),
    "Django's connections": lambda url: django_kind(url, lambda connections: connections["default"]),
    "Django's cursor": lambda url: django_kind(url, lambda connections: connections["default"].cursor()),
    "SQLAlchemy's Connection": lambda url: sqlalchemy_kind(engine_of(url).connect()),
    "SQLAlchemy's Session": lambda url: sqlalchemy_kind(Session(engine_of(url))),
    "Flask-SQLAlchemy": flask_kind,
}


@pytest.fixture(params=KINDS)
def kind(request, url):
    """What the option takes, and the functions that begin a transaction and a savepoint."""
    with KINDS[request.param](url) as kind:
        yield kind


class Rollback(Exception):
    pass


def assert_never_stored(url, *handles):
    """Looks in the table first, because a job is in the flow before its row is deleted."""
    with psycopg.connect(url) as connection:
        rows = {
            id for (id,) in connection.execute("SELECT attributes ->> 'workpulling-id' FROM workpulling_outbox.jobs")
        }
    assert not rows & {handle.id for handle in handles}
    assert not {job.id for job in app.client.jobs()} & {handle.id for handle in handles}
    for handle in handles:
        with pytest.raises(NotFound, match="is open or was rolled back"):
            asyncio.run(handle.status()) if isinstance(handle, AsyncJobHandle) else handle.status()


def test_only_a_committed_job_runs(run, url, kind):
    transaction, begin, savepoint = kind
    task = confirm.options(transaction=transaction, key=TEXT)
    with contextlib.suppress(Rollback), begin():
        rolled_back = task.submit("rolled back")
        raise Rollback
    with begin():
        committed = task.submit(TEXT)
        with contextlib.suppress(Rollback), savepoint():
            in_savepoint = task.submit("in a savepoint")
            raise Rollback
    assert committed.result(TIMEOUT).items() >= {"text": TEXT, "key": TEXT}.items()
    assert_never_stored(url, rolled_back, in_savepoint)


@pytest.mark.parametrize("library", ["psycopg", "cursor", "Connection", "Session", "scoped"])
def test_only_a_committed_job_runs_with_asyncio(run, url, library):
    engine = engine_of(url, create=asqlalchemy.create_async_engine)

    async def main():
        if library in ("psycopg", "cursor"):
            opened = await psycopg.AsyncConnection.connect(url)
        elif library == "scoped":
            opened = asqlalchemy.async_scoped_session(asqlalchemy.async_sessionmaker(engine), asyncio.current_task)
        else:
            opened = await engine.connect() if library == "Connection" else asqlalchemy.AsyncSession(engine)
        task = confirm.options(transaction=opened.cursor() if library == "cursor" else opened, key=TEXT)
        with pytest.raises(TypeError, match="is async; await"):
            task.submit("not awaited")
        rolled_back = await task.asubmit("rolled back")
        await opened.rollback()
        committed = await task.asubmit(TEXT)
        await opened.commit()
        await opened.close()
        assert (await committed.result(TIMEOUT)).items() >= {"text": TEXT, "key": TEXT}.items()
        assert (await confirm.ajob(committed.id).status()).state == "succeeded"
        await app.async_client.close()
        return rolled_back

    assert_never_stored(url, asyncio.run(main()))


def test_options_and_the_trace_arrive(run, connection):
    task = confirm.options(transaction=connection)
    span = trace.NonRecordingSpan(trace.SpanContext(0xABC, 0xDEF, False, trace.TraceFlags(1)))
    hour = datetime.timedelta(hours=1)
    with trace.use_span(span):
        urgent = task.options(priority="high", expires=hour).submit("urgent")
    delayed = task.options(delay=hour).submit("delayed")
    scheduled = task.options(not_before=datetime.datetime.now() + hour).submit("scheduled")
    by_name = app.client.submit({"text": "by name"}, type="confirm", transaction=connection)
    connection.commit()

    assert by_name.result(TIMEOUT)["text"] == "by name"
    result = urgent.result(TIMEOUT)
    assert (result["workpulling-priority"], result["traceparent"][:35]) == ("high", f"00-{0xABC:032x}")
    assert [delayed.status().phase, scheduled.status().phase] == ["scheduled", "scheduled"]


@pytest.mark.parametrize("id", ["bestellung-ü %41", "|then|a", "x" * 300], ids=["plain", "like a full id", "long"])
@pytest.mark.parametrize("routes", [(True, False), (False, True)], ids=["transaction first", "direct first"])
def test_a_call_is_one_job_with_and_without_a_transaction(run, connection, id, routes):
    id = f"{id}{routes[0]}"
    task = confirm.options(id=id, key=f"{TEXT}{hash(id)}", priority="low", delay=0, expires=3600)
    handles = []
    for joins in routes:
        handles.append(
            task.options(transaction=connection if joins else False, timeout=None if joins else TIMEOUT).submit(TEXT)
        )
        connection.commit()
        assert handles[-1].result(TIMEOUT)["text"] == TEXT
    assert handles[0].id == handles[1].id == confirm.job(id).status().id
    await_empty_outbox(connection)  # a row with other content would stay
    assert len(list(app.client.jobs(key=f"{TEXT}{hash(id)}", state="confirmed"))) == 1
    with capture(app):
        assert task.submit(TEXT).id == handles[0].id


def test_a_handle_never_returns_the_result_of_another_call(run, connection):
    task = confirm.options(id="reused", transaction=connection)
    first = task.submit("first")
    second = task.submit("second")
    connection.commit()
    assert first.result(TIMEOUT)["text"] == "first"
    for read in (second.result, second.wait):
        with pytest.raises(IdReused, match="other content"):
            read(TIMEOUT)

    last = confirm.options(transaction=connection).submit("last")
    connection.commit()
    last.wait(TIMEOUT)
    assert connection.execute(
        "DELETE FROM workpulling_outbox.jobs WHERE attributes ->> 'workpulling-id' = 'reused'"
    ).rowcount
    connection.commit()


def await_empty_outbox(connection):
    """Commits, and returns once the source has deleted all rows."""
    connection.commit()
    deadline = time.monotonic() + TIMEOUT
    while errors := connection.execute("SELECT error FROM workpulling_outbox.jobs").fetchall():
        assert set(errors) == {(None,)} and time.monotonic() < deadline
        time.sleep(0.01)
    connection.commit()


@pytest.mark.parametrize("unique", [True, "é %41"])
def test_unique_calls_merge_with_and_without_a_transaction(run, connection, unique):
    await_empty_outbox(connection)
    task = confirm.options(unique=unique, delay=3600, key="unique")
    direct = Client("shop").submit({"text": "a"}, type="confirm", **task._options)
    for _ in range(3):
        task.options(transaction=connection).submit("a")
    await_empty_outbox(connection)
    assert [job.id for job in app.client.jobs(key="unique", state="scheduled")] == [direct.id]
    assert direct.cancel()


def test_a_cancellation_and_a_replacement_follow_the_transaction(run, connection, kind):
    transaction, begin, _ = kind
    task = confirm.options(transaction=transaction)
    with begin():
        kept, cancelled, replaced = (task.options(delay=3600).submit(TEXT) for _ in range(3))
    with contextlib.suppress(Rollback), begin():
        kept.cancel(transaction=transaction)
        task.options(id=kept.id, replace=True).submit("rolled back")
        raise Rollback
    with begin():
        assert all(task.job(id).cancel() for id in (cancelled.id, replaced.id, "unknown"))
        task.options(id=replaced.id, replace=True).submit("replaced")
    await_empty_outbox(connection)
    assert confirm.job(replaced.id).result(TIMEOUT)["text"] == "replaced"
    assert [kept.status().phase, cancelled.status().state] == ["scheduled", "cancelled"]


@pytest.mark.parametrize("library", ["psycopg", "Session"])
def test_async_code_cancels_in_its_default_transaction(run, url, connection, library):
    async def main():
        engine = engine_of(url, create=asqlalchemy.create_async_engine)
        opened = (
            await psycopg.AsyncConnection.connect(url) if library == "psycopg" else asqlalchemy.AsyncSession(engine)
        )
        async with opened.transaction() if library == "psycopg" else opened.begin():
            handle = await with_default(opened).options(delay=3600).asubmit("a")
            await handle.cancel()
        with pytest.raises(TypeError, match="has written nothing"):
            await handle.cancel()
        await opened.close()
        return handle.id

    id = asyncio.run(main())
    await_empty_outbox(connection)
    assert confirm.job(id).status().state == "cancelled"


@pytest.mark.parametrize(("change", "fault"), [("SELECT 1", "JobSource of 0.9"), ("DROP TABLE old_levels", "levels")])
def test_a_source_of_an_earlier_release_gets_no_cancellation(connection, change, fault):
    connection.execute("DROP TABLE IF EXISTS old, old_flows, old_levels")
    create_outbox(connection, "old", "shop")
    connection.execute(change)
    handle = Client("shop", outbox="old").submit(1, transaction=connection)
    with pytest.raises(ConfigurationError, match=f"{fault}.*`workpulling outbox shop --sql`"):
        handle.cancel(transaction=connection)


def test_a_job_sends_a_unique_name_as_a_row_or_not_at_all(run, connection, kind, request):
    task = with_default(lambda: kind[0]).options(unique=request.node.name, key=request.node.name)
    error = run_job(App("shop").task(lambda: task.submit("a") and None, name="parent"), {}).error
    if request.node.callspec.id.startswith(("psycopg2", "SQLAlchemy", "Flask")):  # nothing would commit the row
        assert "the task is transactional" in str(error)
    else:
        await_empty_outbox(connection)
        assert (error, len(list(app.client.jobs(key=request.node.name)))) == (None, 1)


def test_a_delay_counts_from_the_call(connection):
    began = datetime.datetime.now(datetime.UTC)
    confirm.options(transaction=connection, delay=60, expires=90, id="timed").submit("a")
    [(attributes,)] = connection.execute(
        "SELECT attributes FROM workpulling_outbox.jobs WHERE xmin = pg_current_xact_id()::xid"
    )
    start, end = (
        datetime.datetime.fromisoformat(attributes.pop(f"workpulling-{name}")) for name in ("not-before", "expires")
    )
    assert 60 <= (start - began).total_seconds() < 60 + TIMEOUT
    assert (end - start).total_seconds() == 30
    assert attributes == {"ce-type": "confirm", "workpulling-flow": "shop", "workpulling-id": "timed"}


def test_a_handle_waits_for_the_commit(run, connection):
    ready = confirm.options(transaction=connection).submit("shows that the flow is up")
    connection.commit()
    ready.wait(TIMEOUT)

    handle = confirm.options(transaction=connection).submit("late")
    for wait in (handle.result, handle.wait):
        began = time.monotonic()
        with pytest.raises(NotFinished, match="is open or was rolled back"):
            wait(0.2)
        assert time.monotonic() - began >= 0.2
    threading.Timer(0.2, connection.commit).start()
    assert handle.result(TIMEOUT)["text"] == "late"


def test_a_job_of_an_outage_runs_afterwards(run, connection):
    run.stop()
    handle = confirm.options(transaction=connection).submit("in an outage")
    connection.commit()
    threading.Timer(5 * app.client._flow.retry_for, run.start).start()
    assert handle.result()["text"] == "in an outage"


def test_submitting_needs_no_address_and_can_use_another_table(kind, connection, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    table = 'Shop.a%s:b"c"{d}'
    connection.execute('DROP SCHEMA IF EXISTS "Shop" CASCADE')
    create_outbox(connection, table, "other")
    transaction, begin, _ = kind
    task = App("other", outbox=table).task(lambda: None, name="é")
    with begin():
        handle = task.options(transaction=transaction).submit()
    rows = connection.execute('SELECT payload, content_type, key, attributes FROM "Shop"."a%s:b""c""{d}"').fetchall()
    attributes = {"ce-type": "é", "workpulling-flow": "other", "workpulling-id": handle.id}
    assert rows == [("{}", "application/json", None, attributes)]


@pytest.mark.parametrize(
    ("flow", "table", "fault"),
    [
        ("shop", "missing", "does not exist"),
        ("shop", "missing.jobs", "does not exist"),
        ("unread", "workpulling_outbox", "has never been read by a JobSource"),
    ],
)
def test_a_missing_table_or_source_names_the_command(kind, flow, table, fault):
    transaction, begin, _ = kind
    with pytest.raises(ConfigurationError, match=f"{fault}.*`workpulling outbox {flow}`"), begin():
        Client(flow, outbox=table).submit(1, transaction=transaction)


def test_a_missing_right_is_named(connection):
    connection.execute("CREATE ROLE guest; SET LOCAL ROLE guest")
    with pytest.raises(ConfigurationError, match="needs the rights"):
        confirm.options(transaction=connection).submit("a")


def test_a_missing_table_names_the_command_with_asyncio(url):
    async def main():
        async with asqlalchemy.AsyncSession(engine_of(url, create=asqlalchemy.create_async_engine)) as session:
            await AsyncClient("shop", outbox="missing").submit(1, transaction=session)

    with pytest.raises(ConfigurationError, match="`workpulling outbox shop`"):
        asyncio.run(main())


def test_a_binary_column_is_refused_and_other_errors_are_the_drivers(connection):
    create_outbox(connection, "raw", "shop")
    connection.execute("ALTER TABLE raw ALTER payload TYPE bytea USING payload::bytea")
    with pytest.raises(ConfigurationError, match="column of another type"):
        Client("shop", outbox="raw").submit("\\\\", transaction=connection)
    with pytest.raises(psycopg.errors.InFailedSqlTransaction):
        confirm.options(transaction=connection).submit("a")


def test_a_cursor_keeps_its_rows(connection):
    cursor = connection.execute("SELECT 17")
    confirm.options(transaction=cursor).submit("a")
    assert cursor.fetchall() == [(17,)]


def test_other_connections_are_refused(url, connection):
    engine = engine_of(url)
    with contextlib.closing(sqlite3.connect(":memory:")) as sqlite:
        others = [engine, engine.pool, sessionmaker(engine), engine_of(url, create=asqlalchemy.create_async_engine)]
        for other in [*others, sqlite, sqlite.cursor(), url, True, connection.transaction()]:
            with pytest.raises(TypeError, match="cannot be the transaction; pass the PostgreSQL connection"):
                confirm.options(transaction=other).submit("a")
            with pytest.raises(TypeError, match="cannot be the transaction"):
                asyncio.run(confirm.options(transaction=other).asubmit("a"))


def test_a_plain_connection_is_refused_with_asyncio(kind):
    if isinstance(kind[0], ConnectionProxy):
        return  # see test_djangos_connection_serves_async_code
    with pytest.raises(TypeError, match="is not async; call the plain submit"):
        asyncio.run(confirm.options(transaction=kind[0]).asubmit("a"))


def with_default(transaction):
    """Returns the task confirm of an App that has a default transaction."""
    return App("shop", transaction=transaction, retry_for=TIMEOUT).task(confirm.__wrapped__)


@pytest.mark.parametrize("as_function", [False, True])
def test_a_default_transaction_applies_unless_a_call_opts_out(run, url, kind, as_function):
    transaction, begin, _ = kind
    task = with_default((lambda: transaction) if as_function else transaction)
    first_write = confirm.options(transaction=transaction)  # psycopg2 does not show its blocks
    with contextlib.suppress(Rollback), begin():
        first_write.submit("rolled back too")
        rolled_back = task.submit("rolled back")
        direct = task.options(transaction=False).submit("direct")
        raise Rollback
    with begin():
        first_write.submit("committed too")
        committed = task.submit("committed")
    assert [direct.result(TIMEOUT)["text"], committed.result(TIMEOUT)["text"]] == ["direct", "committed"]
    assert_never_stored(url, rolled_back)


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders_of_a_default"
    id = mapped_column(sqlalchemy.Integer, primary_key=True)


@pytest.mark.parametrize("library", ["psycopg", "psycopg2"])
def test_a_session_refuses_a_job_that_nothing_would_commit(run, url, library):
    engine = engine_of(url, library)
    Order.metadata.create_all(engine)
    with Session(engine) as session:
        task = with_default(session)
        session.add(order := Order())
        before_the_flush = task.submit("before the flush")
        session.flush()
        after_the_flush = task.submit("after the flush")
        session.commit()
        with pytest.raises(TypeError, match="has written nothing"):
            task.submit(f"after the commit of {order.id}")
        assert session.get(Order, order.id) is order
    assert [handle.wait(TIMEOUT).state for handle in (before_the_flush, after_the_flush)] == ["succeeded"] * 2

    with Session(engine.execution_options(isolation_level="AUTOCOMMIT")) as session:
        assert with_default(session).submit("autocommit").wait(TIMEOUT).state == "succeeded"


@pytest.mark.parametrize("library", ["psycopg", "Session"])
def test_async_code_refuses_a_job_that_nothing_would_commit(run, url, library):
    async def submit():
        engine = engine_of(url, create=asqlalchemy.create_async_engine)
        opened = (
            await psycopg.AsyncConnection.connect(url) if library == "psycopg" else asqlalchemy.AsyncSession(engine)
        )
        async with contextlib.aclosing(opened) if library == "Session" else opened:
            with pytest.raises(TypeError, match="has written nothing"):
                await with_default(opened).asubmit("lost")
            async with opened.transaction() if library == "psycopg" else opened.begin_nested():
                handle = await with_default(opened).asubmit("in a block")
            await opened.commit()
        return handle.id

    id = asyncio.run(submit())
    with psycopg.connect(url) as connection:
        await_empty_outbox(connection)
    assert confirm.job(id).wait(TIMEOUT).state == "succeeded"


def test_djangos_connection_serves_async_code(run, url):
    with KINDS["Django's connection"](url) as (connection, atomic, _):
        submit = async_to_sync(with_default(connection).asubmit)
        with contextlib.suppress(Rollback), atomic():
            rolled_back = submit("rolled back")
            raise Rollback
        assert asyncio.run(submit("committed").result(TIMEOUT))["text"] == "committed"
    assert_never_stored(url, rolled_back)


def test_a_job_joins_only_a_block_that_it_has_opened(run, url, kind, request):
    """Otherwise it could succeed without the commit that its jobs need."""
    transaction, begin, _ = kind
    handles = {}

    def parent():
        with contextlib.suppress(Rollback), begin():
            handles["in a block"] = own.submit("in a block")
            handles["shared"] = shared.submit("shared")
            raise Rollback
        handles["outside"] = own.submit("outside")
        return own.batch(["member"]).id

    own, shared = with_default(lambda: transaction), with_default(transaction)
    assert run_job(App("shop").task(parent), {}).error is None
    name = request.node.callspec.id
    unseen = [] if name == "psycopg2" else ["in a block"]  # psycopg2 does not show its blocks
    unseen += ["shared"] if name in ("Django's connection", "Flask-SQLAlchemy") else []
    assert_never_stored(url, *(handles.pop(text) for text in unseen))
    assert [handle.result(TIMEOUT)["text"] for handle in handles.values()] == list(handles)


@pytest.mark.parametrize("library", ["psycopg", "Connection", "Session"])
def test_an_async_job_joins_only_a_block_that_it_has_opened(run, url, library):
    engine = engine_of(url, create=asqlalchemy.create_async_engine)
    handles = []

    async def parent():
        if library == "psycopg":
            opened = await psycopg.AsyncConnection.connect(url)
        else:
            opened = await engine.connect() if library == "Connection" else asqlalchemy.AsyncSession(engine)
        task = with_default(lambda: opened)
        with contextlib.suppress(Rollback):
            async with opened.transaction() if library == "psycopg" else opened.begin():
                handles.append(await task.asubmit("in a block"))
                raise Rollback
        await opened.execute("SELECT 1" if library == "psycopg" else sqlalchemy.text("SELECT 1"))
        handles.append(await task.asubmit("in a transaction that nothing commits"))
        await opened.close()

    assert asyncio.run(arun_job(App("shop").task(parent), {})).error is None
    assert_never_stored(url, handles[0])
    assert confirm.job(handles[1].id).wait(TIMEOUT).state == "succeeded"


def test_a_factory_of_sessions_is_no_default(url):
    for factory in (sessionmaker(engine_of(url)), Session):
        with pytest.raises(TypeError, match="nothing would commit a new session"):
            with_default(factory).submit("a")


def test_sqlite_is_refused_except_in_a_capture():
    of_django = django_connections(ENGINE="django.db.backends.sqlite3", NAME=":memory:")["default"]
    with Session(sqlalchemy.create_engine("sqlite://", poolclass=sqlalchemy.NullPool)) as session:
        for transaction in (of_django, session, session.connection()):
            task = confirm.options(transaction=transaction)
            with pytest.raises(ConfigurationError, match="database is sqlite, but an outbox needs PostgreSQL"):
                task.submit("a")
            with capture(app):
                assert task.submit("a").result()["text"] == "a"


def test_a_refused_option_leaves_the_transaction_usable(connection):
    with pytest.raises(InvalidRequest):
        confirm.options(transaction=connection, key="\0").submit("a")
    assert connection.execute("SELECT 1").fetchone() == (1,)


if __name__ == "__main__":
    app.run()

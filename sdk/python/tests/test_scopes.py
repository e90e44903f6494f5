"""A job leaves nothing to the next. sdk/conda-packages-newest.txt has the libraries."""

import asyncio
import logging
import urllib.request

import pytest
from test_client import intake
from test_hooks import as_async
from test_worker import JOB, post

from workpulling import App, Client, Reject, batched_worker, worker
from workpulling.testing import capture

flask = pytest.importorskip("flask")

import flask_sqlalchemy  # noqa: E402
import sentry_sdk  # noqa: E402
import sqlalchemy.orm  # noqa: E402
from opentelemetry import trace  # noqa: E402
from opentelemetry.sdk.trace import TracerProvider  # noqa: E402

KINDS = {
    "plain": lambda handler, startup=None: worker(handler, startup=startup),
    "async": lambda handler, startup=None: worker(as_async(handler), startup=startup),
    "batched": lambda handler, startup=None: batched_worker(max_size=1, startup=startup)(lambda p: [handler(p[0])]),
}


@pytest.fixture
def site(tmp_path):
    site = flask.Flask("site")
    site.config["SQLALCHEMY_DATABASE_URI"] = f"sqlite:///{tmp_path}/db"
    site.db = flask_sqlalchemy.SQLAlchemy(site)

    class Row(site.db.Model):
        name = site.db.Column(site.db.LargeBinary, primary_key=True)

    site.Row = Row
    with site.app_context():
        site.db.create_all()
    return site


@pytest.mark.parametrize("kind", KINDS)
def test_a_job_has_its_own_flask_context_with_the_values_of_startup(kind, site):
    closed = []
    site.teardown_appcontext(lambda error: closed.append((sorted(flask.g), type(error))))

    def startup():
        site.app_context().push()
        flask.g.model = "large"

    def add(name):
        inherited = dict(vars(flask.g))
        flask.g.user = name
        site.db.session.add(site.Row(name=name))
        if name == b"unpaid":
            raise ValueError
        site.db.session.commit()
        return [inherited, site.Row.query.count()]

    app = KINDS[kind](add, startup)
    assert post(app, content=b"unpaid").status_code == 500
    assert post(app, content=b"paid").json() == [{"model": "large"}, 1]
    assert closed == [(["user"], ValueError), (["user"], type(None))]


@pytest.mark.parametrize("kind", ["plain", "batched"])
@pytest.mark.parametrize("use", ["add", "flush", "execute"])
@pytest.mark.parametrize("begun_at_import", [False, True])
def test_the_next_job_does_not_commit_what_a_failed_one_left_in_a_session(kind, use, begun_at_import, site):
    with site.app_context():
        session = sqlalchemy.orm.Session(site.db.engine)
    if begun_at_import:
        session.query(site.Row).count()

    def add(name):
        if use == "execute":
            session.execute(sqlalchemy.insert(site.Row).values(name=name))
        else:
            session.add(site.Row(name=name))
        if use == "flush":
            session.flush()
        if name == b"unpaid":
            raise Reject
        session.commit()
        return session.query(site.Row).count()

    app = KINDS[kind](add)
    with session:
        assert post(app, content=b"unpaid").status_code == 422
        assert post(app, content=b"paid").json() == 1


def test_a_captured_job_has_the_flask_session_of_its_test(site):
    app = App("f", startup=lambda: site.app_context().push())
    count = app.task(lambda: site.Row.query.count(), name="count")
    for _ in range(2):
        with site.app_context(), capture(app):
            site.db.session.add(site.Row(name=b"uncommitted"))
            assert count.submit().result() == 1


@pytest.mark.parametrize("kind", [lambda function: function, as_async])
def test_a_captured_job_has_the_flask_app_of_its_submitter(kind, site):
    app = App("f", startup=kind(lambda _=None: flask.Flask("production").app_context().push()))
    task = app.task(lambda: flask.current_app.name, name="t")
    with capture(app) as jobs:
        with site.test_request_context():
            task.submit()
        assert jobs.run()[0].result == "site"


@pytest.mark.parametrize("kind", KINDS)
def test_a_job_has_its_own_sentry_scope(kind):
    events = []

    def handler(user):
        logging.warning("exporting %s", user)
        if user:
            return sentry_sdk.set_user({"id": user})
        if kind == "batched":  # its failures are logged after the call
            return sentry_sdk.capture_message("disk full")
        raise OSError("disk full")

    with sentry_sdk.isolation_scope() as scope:
        scope.set_client(sentry_sdk.Client(before_send=lambda e, _: events.append(e), auto_enabling_integrations=False))
        app = KINDS[kind](handler, lambda: sentry_sdk.set_tag("model", "large"))
        post(app, content=b"ana")
        post(app, headers=JOB | {"ce-type": "clean_up"})
    event = events[0]
    assert (event["transaction"], event["tags"], event.get("user")) == ("clean_up", {"model": "large"}, None)
    assert [crumb["message"] for crumb in event["breadcrumbs"]["values"]] == ["[job a] exporting b''"]


def test_sentry_adds_nothing_to_a_request_and_records_none():
    with sentry_sdk.isolation_scope() as scope, intake() as server:
        scope.set_client(sentry_sdk.Client(auto_enabling_integrations=False))
        scope.clear_breadcrumbs()
        Client("f", url=server.url).submit(1)
        assert not scope._breadcrumbs
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(server.url).close()
    assert ["baggage" in headers for headers in server.requests] == [False, True]


@pytest.mark.parametrize("kind", KINDS)
def test_a_handler_continues_the_trace_of_its_submitter(kind):
    with intake() as server, TracerProvider().get_tracer("shop").start_as_current_span("request") as span:
        Client("f", url=server.url).submit(1, timeout=60)
    app = KINDS[kind](lambda _: trace.get_current_span().get_span_context().span_id)
    parents = [{"traceparent": server.requests[0]["traceparent"]}, {}, {"traceparent": "none"}]
    assert [post(app, headers=JOB | parent).json() for parent in parents] == [span.context.span_id, 0, 0]


def test_map_and_asubmit_carry_the_trace():
    app = App("f")
    task = app.task(lambda _: trace.get_current_span().get_span_context().trace_id, name="t")
    with capture(app):
        with TracerProvider().get_tracer("shop").start_as_current_span("request") as span:
            results = task.map([1])
            handle = asyncio.run(task.asubmit(1))
        assert [*results, task.job(handle.id).result()] == [span.context.trace_id] * 2

"""The options in the broker's URL, and what a worker does about its flow's keys and its pool's timeout."""

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path
from urllib.parse import urlencode

import pytest

celery = pytest.importorskip("celery")

from celery.exceptions import ImproperlyConfigured  # noqa: E402
from test_celery import BINARY, TIMEOUT, eventually, long  # noqa: E402

from workpulling import Client  # noqa: E402
from workpulling._http import Request, SilentConnection  # noqa: E402
from workpulling._operations import Flow  # noqa: E402
from workpulling.celery._fairness import warn_unless_keyed  # noqa: E402
from workpulling.celery._flows import _store  # noqa: E402

SHORT = "workpulling://shop"
LONG = "workpulling.celery:Transport+workpulling://shop"
SECRET = "sesame"
CONTROL = f"redis://:{SECRET}@127.0.0.1:1/0"
APP = """
import ctypes, os, celery, workpulling.celery
url = os.environ["URL"]
app = celery.Celery(broker=url)
app.conf.update(broker_read_url=url, broker_transport_options={"control_url": os.environ["CONTROL"]})

@app.task(name="hold_gil")
def hold_gil(seconds):
    ctypes.PyDLL(None).sleep(seconds)
"""


def app_of(url, **options):
    return celery.Celery(broker=url, broker_transport_options=options, set_as_current=False)


@pytest.mark.parametrize("url", [SHORT, LONG, f"{SHORT}//", f"{LONG}/"])
def test_the_query_overrides_the_settings_and_is_not_shown(url):
    assert app_of(url).connection().transport.control is None
    url += "?" + urlencode({"control_url": CONTROL, "publish_timeout": 9, "flows.gpu": "render"}) + "&socket=a+b"
    app = app_of(url, publish_timeout=1, flows={"mail": "post"})
    connection = app.connection().clone()
    flows = {"mail": "post", "gpu": "render"}
    transport = connection.transport
    assert transport.options == {"control_url": CONTROL, "publish_timeout": 9, "flows": flows, "socket": "a+b"}
    assert transport.flows.name_for("celery") == "shop"
    assert transport.control is not None
    assert (connection.as_uri(), connection.as_uri(include_password=True)) == (SHORT, url)
    assert SECRET not in repr(connection) + app.bugreport()


@pytest.mark.parametrize("url", [SHORT, LONG])
@pytest.mark.parametrize(
    "query",
    [
        f"control={CONTROL}",
        f"control_url=:{SECRET}@127.0.0.1",
        f"publish_timeout=5?control_url={CONTROL}",
        f"flows.gpu=render?control_url={CONTROL}",
        "publish_timeout=nan",
        *(f"control_url=redis://:{SECRET}{character}{SECRET}@127.0.0.1" for character in "&/#?;"),
    ],
)
def test_a_wrong_query_is_refused_and_not_quoted(url, query):
    with pytest.raises(ImproperlyConfigured) as refusal:
        app_of(f"{url}?{query}").connection().as_uri()
    assert SECRET not in "".join(traceback.format_exception(refusal.value))


@pytest.mark.parametrize(("seconds", "limits"), [(5, [5]), (9, [9]), (20, [5, 15]), (300, [5, 45])])
def test_a_publication_and_its_repeat_fit_into_the_publish_timeout(seconds, limits):
    steps = _store(Flow("shop", seconds), "a", {"headers": {"id": "a", "task": "add"}}, seconds)
    first = next(steps)
    following = steps.throw(SilentConnection())  # a repeat, or the pause before a retry
    assert [step.timeout for step in (first, following) if isinstance(step, Request)] == limits


def test_a_worker_that_cannot_look_up_its_job_is_silent(caplog, tmp_path):
    warn_unless_keyed("shop", ["a", "b"], "id", {"socket": tmp_path / "none"})
    assert not caplog.text


@contextlib.contextmanager
def running(url, key, arguments):
    """Yields an app, a client and the log of a worker whose Redis has a password."""
    with contextlib.ExitStack() as stack:
        home = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        intake, control = home / "data/run/intake.sock", f"redis+socket://:{SECRET}@{home}/redis"
        url += "?" + urlencode({"control_url": control, "socket": intake, "publish_timeout": TIMEOUT})
        worker = [sys.executable, "-m", "celery", "-A", "shop", "worker", "-c1", "-ldebug", *arguments]
        template = {"spec": {"containers": [{"name": "app", "image": "app.invalid/none", "command": worker}]}}
        pool = {"flows": ["shop"], "replicas": 1, "handler": {"http": {"timeoutSeconds": 3}}, "template": template}
        specs = {"WorkPullingFlow": {"keys": {"defaultKey": key}}, "WorkerPool": pool}
        common = {"apiVersion": "workpulling.dev/v1alpha1", "metadata": {"name": "shop"}}
        manifests = (json.dumps(common | {"kind": kind, "spec": spec}) for kind, spec in specs.items())
        (home / "flow.yaml").write_text("\n---\n".join(manifests))
        (home / "shop.py").write_text(APP)
        env = os.environ | {"URL": url, "CONTROL": control, "PYTHONPATH": os.pathsep.join(sys.path)}
        log = stack.enter_context(open(home / "log", "a"))
        stack.callback(lambda: print((home / "log").read_text()))
        for command, listener in [
            (["redis-server", "--port", "0", "--unixsocket", "redis", "--requirepass", SECRET], home / "redis"),
            ([BINARY, "run", "-f", "flow.yaml", "--listen=none", "--data=data"], intake),
        ]:
            process = stack.enter_context(subprocess.Popen(command, cwd=home, env=env, stdout=log, stderr=log))
            stack.callback(process.kill)
            eventually(listener.exists)
        yield app_of(url), Client("shop", socket=intake), home / "log"


@long
@pytest.mark.parametrize(
    ("url", "key", "arguments", "warnings"),
    [(SHORT, "None", ["-Qa,b"], 1), (LONG, "Type", ["-Qa,b", "-Pthreads"], 0), (LONG, "None", ["-Qa", "-Psolo"], 0)],
)
def test_a_worker_hides_secrets_outlasts_the_timeout_and_warns_of_shared_queues(url, key, arguments, warnings):
    with running(url, key, arguments) as (app, client, log):
        for seconds in (0, 4):
            job = client.job(f"celery|{app.send_task('hold_gil', [seconds], queue='a').id}").wait(TIMEOUT)
            assert (job.state, job.attempts) == ("succeeded", 0)
        inspect = app.control.inspect(timeout=5, limit=1)
        for command in (inspect.ping, inspect.stats, inspect.conf, inspect.report):
            reply = str(eventually(command))
            assert SECRET not in reply
            assert "'error'" not in reply
        assert SECRET not in log.read_text()
        assert log.read_text().count("share flow shop") == warnings

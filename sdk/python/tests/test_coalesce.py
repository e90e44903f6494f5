"""The promise of coalesce, on simulated time. test_run.py has it against a real run."""

import datetime
import random
import time

import pytest

from workpulling import App, Client
from workpulling._httpx import httpx
from workpulling._operations import Flow
from workpulling._submission import submit

PERIOD = 5
START = "2030-01-01T00:00:00.123456789Z"


class SimulatedFlow:
    """Starts each job at its time or early, fails some, and loses requests and answers at the rate `faults`."""

    def __init__(self, monkeypatch, seed=0, faults=0.0):
        self.random = random.Random(seed)
        self.faults = faults
        self.now = 1000.0
        self.skew = 0.0
        self.starts = {}
        self.bodies = {}
        monkeypatch.setattr(time, "time", lambda: self.now + self.skew)

    def fault(self):
        return self.random.random() < self.faults

    def answer(self, request):
        if request.method == "GET":
            id = request.path.removeprefix("jobs/").partition("?")[0]
            started = [
                {"phase": "running"},
                {"phase": "scheduled", "nextTry": "2030-01-01T00:00:01.2Z"},
                {},
                {"phase": "scheduled", "attempts": 1},
                {"phase": "scheduled", "history": [{}]},
            ]
            job = {"phase": "scheduled"} if self.now < self.starts[id] else self.random.choice(started)
            return httpx.Response(
                403 if self.fault() else 200, json={"id": id, "attempts": 0, "notBefore": START, "nextTry": START} | job
            )
        id = request.headers["Idempotency-Key"]
        new = id not in self.starts
        delay = 0 if self.fault() else float(request.headers["Workpulling-Delay"][:-1])
        self.starts.setdefault(id, self.now + delay)
        reused = self.bodies.setdefault(id, request.body) != request.body
        return httpx.Response(422 if reused else 200, json={"id": id, "new": new})

    def call(self, body=b"7", type="reindex", coalesce=PERIOD, **options):
        steps = submit(Flow("f", 120), (body, "application/json"), type, coalesce=coalesce, **options)
        try:
            step = next(steps)
            while True:
                self.now += self.random.uniform(0, 4) if self.fault() else 0
                if isinstance(step, float):
                    step = next(steps)
                    continue
                response = None if self.fault() else self.answer(step)
                step = steps.throw(ConnectionError()) if response is None or self.fault() else steps.send(response)
        except StopIteration as stop:
            return stop.value


@pytest.mark.parametrize("seed", range(10))
def test_every_call_is_followed_by_a_first_attempt(seed, monkeypatch):
    flow = SimulatedFlow(monkeypatch, seed, faults=0.1)
    for _ in range(100):
        flow.now += flow.random.expovariate(3)
        flow.skew = flow.random.choice([0, 0, -0.5, -4, -20, 7, 3600])
        called = flow.now
        assert called <= flow.starts[flow.call()] <= flow.now + PERIOD
    assert len(flow.starts) < 100


def test_a_burst_shares_a_job_at_the_end_of_the_period_also_on_a_clock_that_lags(monkeypatch):
    flow = SimulatedFlow(monkeypatch)
    for second in range(10):
        flow.now = 1000.5 + second
        flow.skew = 0 if second < PERIOD else -PERIOD
        flow.call()
    assert list(flow.starts.values()) == [1005, 1010]


def test_only_equal_calls_share_a_job(monkeypatch):
    flow = SimulatedFlow(monkeypatch)
    assert flow.call(b'{"a":1,"b":2}') == flow.call(b'{"b":2,"a":1}', coalesce=datetime.timedelta(seconds=5), timeout=9)
    differences = [{}, {"body": b"8"}, {"type": "t"}, {"key": "k"}, {"batch": "b"}, {"coalesce": 4.999}]
    assert len({flow.call(**difference) for difference in differences}) == len(differences)


@pytest.mark.parametrize("options", [{"id": "a"}, {"delay": 1}, {"replace": True}, {"expires": 5}, {"coalesce": 0}])
def test_options_that_would_break_the_promise_are_refused(options):
    with pytest.raises((TypeError, ValueError), match="coalesce"):
        Client("f").submit(1, **{"coalesce": PERIOD} | options)


def test_map_refuses_it():
    with pytest.raises(TypeError, match="coalesce is for submit"):
        App("f").task(lambda a: a, name="t").options(coalesce=PERIOD).map([1])

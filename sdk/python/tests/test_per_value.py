"""Jobs with an equal value of per hold the same lock, or are rejected."""

import datetime
import enum
import ipaddress
import json
import pathlib
import uuid
import zoneinfo
from decimal import Decimal
from typing import Annotated

import pydantic
import pytest
from test_worker import JOB, post

from workpulling import App
from workpulling._per_value import per_value
from workpulling.testing import capture

GROUPS = pathlib.Path(__file__).parents[3] / "runtime/protocol/testdata/per_values.json"


class Colour(enum.Enum):
    RED = "Red"


class Address(pydantic.BaseModel):
    town: str
    floor: int = 1


def task_of(annotation, **default):
    def book(*, account):
        pass

    book.__annotations__ = {"account": annotation}
    book.__kwdefaults__ = default
    app = App("f")
    return app, app.task(book, concurrency=1, per="account")


def test_values_share_a_form_as_in_the_producer():
    groups = json.loads(GROUPS.read_text())
    forms = [{per_value(json.dumps({"n": value}).encode(), "n") for value in group} for group in groups]
    assert [len(group) for group in forms] == [1] * len(groups)
    assert len(set.union(*forms)) == len(groups)


@pytest.mark.parametrize(
    ("annotation", "values"),
    [
        (int, [0, -7, 2**70]),
        (float, [0.0, -0.0, 1, 0.1, 1e-7, 1e22, 1.7e308]),
        (bool, [True, False]),
        (str | None, [None, "", "Ünal", "\udc80"]),
        (Decimal, [Decimal("1.10"), Decimal("1E+2"), Decimal("0.1000000000000000000001"), 3]),
        (datetime.date, [datetime.date(2026, 3, 1), datetime.date.min]),
        (datetime.datetime, [datetime.datetime(2026, 3, 1, 1, 2, 3, 4), datetime.datetime.max]),
        (datetime.datetime, [datetime.datetime(2026, 10, 25, 2, 30, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))]),
        (datetime.time, [datetime.time(1, 2)]),
        (datetime.timedelta, [datetime.timedelta(days=1, microseconds=1)]),
        (Colour, [Colour.RED]),
        (uuid.UUID, [uuid.UUID(int=1), uuid.UUID(int=2**127)]),
        (pathlib.Path, [pathlib.Path("/a//b")]),
        (bytes, [b"\xff"]),
        (frozenset[str], [frozenset("abcdefgh")]),
        (tuple[int, str], [(1, "a")]),
        (Address, [Address(town="Ulm")]),
    ],
)
def test_a_value_that_submit_writes_is_never_rejected(annotation, values):
    app, task = task_of(annotation, account=values[0])
    with capture(app) as jobs:
        task.submit()
        for value in values:
            task.submit(account=value)
        assert [outcome.state for outcome in jobs.run()] == ["succeeded"] * (1 + len(values))


@pytest.mark.parametrize(
    ("annotation", "default", "body", "cause"),
    [
        (int, {}, '{"account": "7"}', None),
        (uuid.UUID, {}, '{"account": "8C9F3B1E-AAAA-4BBB-8CCC-0123456789AB"}', None),
        (datetime.datetime, {}, '{"account": "2026-03-01T10:00:00.123456789+00:00"}', None),
        (int | None, {"account": None}, "{}", None),
        (Annotated[int, pydantic.AfterValidator(lambda cents: 100 * cents)], {}, '{"account": 7}', None),
        (str, {"account": "main"}, "{}", "the job leaves it out"),
        (Annotated[str, pydantic.AfterValidator(str.strip)], {}, '{"account": " a"}', "its annotation changes it"),
        (ipaddress.IPv6Address, {}, '{"account": "2001:db8:0::1"}', "its annotation changes it"),
        (Address, {}, '{"account": {"town": "Ulm"}}', "its annotation changes it"),
        (int, {}, '{"account": NaN, "account": 7}', "its annotation changes it"),
    ],
)
def test_a_value_that_converts_to_another_lock_is_rejected(annotation, default, body, cause):
    app, _ = task_of(annotation, **default)
    response = post(app, content=body.encode(), headers=JOB | {"ce-type": "book", "workpulling-limited": "true"})
    assert response.status_code == (422 if cause else 204)
    assert (cause or "") in response.text


def test_a_failure_task_must_get_its_value_of_per():
    app, undo = task_of(str, account="main")
    with pytest.raises(TypeError, match="make account, which is its per, a parameter of charge"):
        app.task(lambda account="main": None, name="charge", on_failure=undo)
    app.task(lambda account: None, name="charge", on_failure=undo)

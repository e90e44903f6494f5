"""Values arrive equal, or are refused."""

import asyncio
import collections
import dataclasses
import datetime
import decimal
import enum
import json
import random
import sys
import uuid
from typing import Annotated, Any, Literal, TypedDict

import pydantic
import pytest

from workpulling import App, Job, Reject
from workpulling.testing import run_job

EMPTY = object()
NOON = datetime.datetime(2030, 1, 2, 12, tzinfo=datetime.UTC)


@dataclasses.dataclass
class Parcel:
    sent: datetime.datetime
    label: bytes = b"\xff"
    note: Any = None


class Order(pydantic.BaseModel):
    number: int = pydantic.Field(alias="Number")


class Login(pydantic.BaseModel):
    token: pydantic.SecretStr


class Colour(enum.StrEnum):
    RED = "red"


class Row(TypedDict):
    when: Any


def echo(annotation, received):
    def function(value):
        received.append(value)
        return value

    function.__annotations__ = {} if annotation is EMPTY else {"value": annotation, "return": annotation}
    return App("shop").task(function)


@pytest.fixture(params=["with Pydantic", "without Pydantic"])
def has_pydantic(request, monkeypatch):
    if request.param == "without Pydantic":
        monkeypatch.setitem(sys.modules, "pydantic", None)
    return request.param == "with Pydantic"


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (EMPTY, {"a": [1, 2.5, True, None, "é"]}),
        (str, ""),
        (str, "[1]"),
        (int, True),
        (int, 10**30),
        (float, 1),
        (int | None, None),
        (dict[str, list[int]], {"a": [1]}),
        (Literal["a", 1], 1),
        (Row, {"when": 1}),
        ("list[int]", [1]),
    ],
)
def test_values_of_json_arrive_equal_at_both_ends(has_pydantic, annotation, value):
    received = []
    result = run_job(echo(annotation, received), {"value": value}).result
    assert repr([*received, result]) == repr([value, value])


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (tuple[int, str], (1, "a")),
        (set[int], {1, 2}),
        (dict[int, str], {1: "a"}),
        (datetime.datetime, NOON),
        (datetime.timedelta, datetime.timedelta(days=1, microseconds=1)),
        (decimal.Decimal, decimal.Decimal("0.10")),
        (uuid.UUID, uuid.UUID(int=7)),
        (bytes, b"\xff\0"),
        (bytes, b""),
        (list[bytes], [b"\xfe"]),
        (Colour, Colour.RED),
        (Parcel, Parcel(NOON)),
        (list["Order"], [Order(Number=1)]),
        ("Order | None", Order(Number=1)),
    ],
)
def test_other_values_arrive_equal_or_need_pydantic(has_pydantic, annotation, value, caplog):
    received = []
    task = echo(annotation, received)
    if has_pydantic:
        result = run_job(task, {"value": value}).result
        assert [(type(end), end) for end in (*received, result)] == [(type(value), value)] * 2
        assert not caplog.messages
    else:
        with pytest.raises(TypeError, match="needs Pydantic 2"):
            task.submit(value)


@pytest.mark.parametrize(
    ("annotation", "value", "fault"),
    [
        (EMPTY, [(1, 2)], r"value\[0\] of type tuple would arrive as list"),
        (EMPTY, {1}, "type set"),
        (EMPTY, {"a": {1: 2}}, "value.a would arrive with other keys"),
        (EMPTY, NOON, "datetime would arrive as str"),
        (EMPTY, decimal.Decimal(1), "Decimal would arrive as str"),
        (EMPTY, Parcel(NOON, "a"), "Parcel would arrive as dict"),
        (EMPTY, Order(Number=1), "Order would arrive as dict"),
        (EMPTY, b"a", "type bytes"),
        (float, float("nan"), "Out of range"),
        (tuple[float], (float("inf"),), "Out of range"),
        (int, "1", "does not fit int"),
        (bool, 1, "does not fit bool"),
        (list[int], (1,), "tuple would arrive as list"),
        (tuple[int], (True,), "bool would arrive as int"),
        (tuple[int], ("1",), "str would arrive as int"),
        (Row, {"when": NOON}, "value.when of type datetime"),
        (Parcel, Parcel(NOON, note=(1,)), "value.note of type tuple"),
        (Login, Login(token="secret"), "value.token would arrive with another value"),
        (Annotated[int, pydantic.Field(gt=0)], 0, "greater than 0"),
        (asyncio.Lock, asyncio.Lock(), "cannot travel as JSON"),
        (Job, None, "current_job"),
        ("Unknown", 1, "lacks at run time"),
    ],
)
def test_a_value_that_would_change_is_not_submitted(annotation, value, fault):
    with pytest.raises(TypeError, match=fault):
        echo(annotation, []).submit(value)


def test_any_value_arrives_equal_or_is_refused(has_pydantic):
    chance, counts = random.Random(1), collections.Counter()
    leaves = [0, 1, True, None, 0.5, float("nan"), "", "1", "\ud800", b"a", NOON, decimal.Decimal(1), (), frozenset()]

    def make(depth):
        if not depth or chance.random() < 0.3:
            return chance.choice(leaves)
        members = [make(depth - 1) for _ in range(chance.randrange(3))]
        return chance.choice([members, tuple(members), {chance.choice(["a", 1, True, None]): m for m in members}])

    for annotation in [EMPTY, list, dict[str, Any], *[tuple, dict[int, Any], list[int | bytes]] * has_pydantic]:
        codec = echo(annotation, [])._codec
        for value in (make(3) for _ in range(1000)):
            try:
                body, _ = codec.encode_call((value,))
            except TypeError:
                counts["refused"] += 1
            else:
                counts["sent"] += 1
                assert repr(codec.decode_call(body)) == repr({"value": value})
    assert min(counts["refused"], counts["sent"]) > 100


def test_a_result_that_would_change_is_reported_once(caplog):
    task = App("shop").task(lambda: (1, 2), name="pair")
    assert [run_job(task, {}).result for _ in range(2)] == [[1, 2]] * 2
    assert ["result of type tuple would arrive as list" in text for text in caplog.messages] == [True]


def test_an_omitted_result_names_only_what_its_annotation_cannot_convert():
    @App("shop").task
    def measure() -> tuple[set[int], float]:
        return {1}, float("nan")

    assert "the float at result[1]" in str(run_job(measure, {}).error)


def test_any_payload_is_decoded_or_has_an_outcome():
    def function(a: Parcel | None = None, **rest: list[int]): ...

    codec, chance, rejected = App("shop").task(function)._codec, random.Random(1), 0
    pieces = [b"{", b"}", b'{"a":', b'{"return":', b'{"rest":', b"[" * 500, b"[1]", b"NaN", b'"\\ud800"', b"null"]
    for _ in range(5000):
        try:
            codec.decode_call(b"".join(chance.choices(pieces, k=chance.randrange(5))))
        except Reject:
            rejected += 1
    assert 0 < rejected < 5000


def test_a_wrong_annotation_stops_the_start():
    task = echo("Unknown", [])
    with pytest.raises(TypeError, match="parameter value of task function"):
        asyncio.run(task._app.lifespan().__aenter__())


@pytest.mark.parametrize(
    ("annotation", "text", "want"),
    [
        (int, "-101", -101),
        (int | None, "0", 0),
        (float, "12.50", 12.5),
        (float, "45", 45.0),
        (float, "1.5E+3", 1500.0),
        (int | float, "45", 45),
        (str, "007", "007"),
        (int | str, "7", "7"),
        *((int, text, Reject) for text in ["007", "", " 1", "1\n", "1.0", "1_000", "+1", "\u0663", "9" * 5000]),
        *((float, text, Reject) for text in ["nan", "inf", "1e999", "1,5", "01.5"]),
        (bool, "1", Reject),
        (list[int], "1", Reject),
    ],
)
def test_only_the_worker_converts_text_that_is_plainly_a_number(annotation, text, want):
    def function(value: annotation) -> None: ...

    task, body = App("shop").task(function), json.dumps({"value": text}).encode()
    if want is Reject:
        with pytest.raises(Reject):
            task._codec.decode_call(body)
    else:
        assert repr(task._codec.decode_call(body)["value"]) == repr(want)
    if want != text:
        with pytest.raises(TypeError, match="equal argument"):
            task.submit(text)

"""Values arrive equal, or are refused."""

import asyncio
import collections
import dataclasses
import datetime
import decimal
import enum
import json
import os
import random
import re
import sys
import uuid
import zoneinfo
from collections.abc import Iterable
from typing import Annotated, Any, Literal, NamedTuple, TypedDict

import pydantic
import pytest

from workpulling import App, Client, InvalidRequest, Job, Reject, ResultUnavailable, current_job, worker
from workpulling.testing import capture, run_job

EMPTY = object()
NOON = datetime.datetime(2030, 1, 2, 12, tzinfo=datetime.UTC)
BERLIN = zoneinfo.ZoneInfo("Europe/Berlin")
REPEATED = datetime.datetime(2027, 10, 31, 2, 30, tzinfo=BERLIN)
SKIPPED = datetime.datetime(2027, 3, 28, 2, 30, tzinfo=BERLIN)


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


class Point(NamedTuple):
    x: int
    y: int


class Markup(str):
    pass


class Form(dict):
    """Like Django's QueryDict, it holds a list for each key, and shows the last member."""

    getlist = dict.get

    def items(self):
        return [(key, self.getlist(key)[-1]) for key in self]


class Booking(pydantic.BaseModel):
    at: datetime.datetime
    price: decimal.Decimal = 0


def echo(annotation, received):
    def function(value):
        received.append(value)
        return value

    function.__annotations__ = {} if annotation is EMPTY else {"value": annotation, "return": annotation}
    return App("shop").task(function)


def returning(annotation, value):
    def function():
        return value

    function.__annotations__ = {} if annotation is EMPTY else {"return": annotation}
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
    ("annotation", "value", "want"),
    [
        (EMPTY, {"rows": [(1, "a")]}, {"rows": [[1, "a"]]}),
        (EMPTY, Point(1, 2), [1, 2]),
        (EMPTY, collections.defaultdict(list, a=[1]), {"a": [1]}),
        (EMPTY, Form(a=["b"]), {"a": "b"}),
        (EMPTY, [Colour.RED, Markup("a")], ["red", "a"]),
        (list[int], (1,), [1]),
        (tuple[float, ...], [1], (1.0,)),
        (Point, (1, 2), Point(1, 2)),
        (set[int], frozenset({1}), {1}),
        (decimal.Decimal, 0, decimal.Decimal(0)),
        (Iterable[decimal.Decimal], [10**30], [decimal.Decimal(10**30)]),
        (str, "\ufeffa", "\ufeffa"),
    ],
)
def test_an_ordinary_value_arrives_as_the_annotations_type(annotation, value, want):
    received = []
    result = run_job(echo(annotation, received), {"value": value}).result
    assert repr([*received, result, run_job(returning(annotation, value), {}).result]) == repr([want] * 3)


@pytest.mark.parametrize("at", [REPEATED, REPEATED.replace(fold=1), SKIPPED], ids=["first", "second", "skipped"])
@pytest.mark.parametrize(
    ("annotation", "wrap", "unwrap"),
    [
        (datetime.datetime | None, lambda at: at, lambda at: at),
        (Parcel, Parcel, lambda parcel: parcel.sent),
        (Booking, lambda at: Booking(at=at), lambda booking: booking.at),
        (set[datetime.datetime], lambda at: {at}, min),
        (dict[datetime.datetime, int], lambda at: {at: 1}, min),
    ],
)
def test_a_datetime_keeps_its_instant_and_offset_when_the_clocks_change(at, annotation, wrap, unwrap):
    def function(value: annotation) -> annotation:
        assert unwrap(value).isoformat() == at.isoformat()
        return wrap(at)

    assert unwrap(run_job(App("shop").task(function), {"value": wrap(at)}).result).isoformat() == at.isoformat()


def test_numpys_scalars_arrive_as_numbers_and_its_arrays_are_refused():
    numpy = pytest.importorskip("numpy")
    scalars = [numpy.int64(1), numpy.bool_(True), numpy.float32(0.5)]
    assert repr(run_job(echo(EMPTY, []), {"value": scalars}).result) == "[1, True, 0.5]"
    assert run_job(echo(tuple[int, bool, float], []), {"value": scalars}).result == (1, True, 0.5)
    for value in (numpy.array([1]), numpy.datetime64(1, "ns")):
        with pytest.raises(TypeError, match="would arrive as"):
            echo(EMPTY, []).submit(value)


@pytest.mark.parametrize(
    ("annotation", "value", "fault"),
    [
        (EMPTY, [(1, NOON)], r"value\[0\]\[1\] of type datetime would arrive as str"),
        (EMPTY, Form(a=["b", "c"]), "only one value for each key"),
        (EMPTY, {1}, "the set at value; convert the value, or annotate"),
        (EMPTY, {"a": {1: 2}}, "value.a would arrive with other keys"),
        (EMPTY, NOON, "datetime would arrive as str"),
        (EMPTY, decimal.Decimal(1), "Decimal would arrive as str"),
        (EMPTY, Parcel(NOON, "a"), "Parcel would arrive as dict"),
        (EMPTY, Order(Number=1), "Order would arrive as dict"),
        (EMPTY, b"a", "the bytes at value"),
        (float, float("nan"), "the float at value, which is not finite"),
        (tuple[float], (float("inf"),), "not finite"),
        (int, "1", "does not fit int"),
        (bool, 1, "does not fit bool"),
        (set[int], [1, 1], "list would arrive as set"),
        (float, decimal.Decimal(1), "value of type Decimal"),
        (decimal.Decimal, 0.5, "float would arrive as Decimal"),
        (tuple[float], (2**53 + 1,), "int would arrive as float"),
        (tuple[int], (True,), "bool would arrive as int"),
        (tuple[int], ("1",), "str would arrive as int"),
        (Row, {"when": NOON}, "value.when of type datetime"),
        (Parcel, Parcel(NOON, note=NOON), "value.note of type datetime"),
        (Login, Login(token="secret"), "the SecretStr at value.token; .* get_secret_value"),
        (str, pydantic.SecretStr("secret"), "the SecretStr at value; .* get_secret_value"),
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

    def shape(value):
        if isinstance(value, dict):
            return {key: shape(member) for key, member in value.items()}
        return [shape(member) for member in value] if isinstance(value, list | tuple) else value

    for annotation in [EMPTY, list, dict[str, Any], *[tuple, dict[int, Any], list[int | bytes]] * has_pydantic]:
        codec = echo(annotation, [])._codec
        for value in (make(3) for _ in range(1000)):
            try:
                body, _ = codec.encode_call((value,))
            except TypeError:
                counts["refused"] += 1
            else:
                counts["sent"] += 1
                assert repr(shape(codec.decode_call(body))) == repr(shape({"value": value}))
    assert min(counts["refused"], counts["sent"]) > 100


class Customer(pydantic.BaseModel):
    name: str = "ana"


class Member(Customer):
    level: int = 1


class Invoice(pydantic.BaseModel):
    customer: Customer


class Anything(pydantic.BaseModel):
    value: Any = pydantic.Field(serialization_alias="Value")


class Wrapped(Login):
    @pydantic.model_serializer(mode="wrap")
    def wrap(self, write):
        return {"data": write(self)}


class Revealed(Login):
    @pydantic.field_serializer("token", when_used="json")
    def reveal(self, token):
        return token.get_secret_value()


class Aliased(pydantic.BaseModel):
    user_id: int = pydantic.Field(default=0, serialization_alias="userId")


class ReadByAlias(pydantic.BaseModel):
    user_id: int = pydantic.Field(default=0, validation_alias="userId")


class Embedded(pydantic.BaseModel):
    text: pydantic.Json[dict]


class Computed(pydantic.BaseModel):
    number: int

    @pydantic.computed_field
    def twice(self) -> int:
        return 2 * self.number


class Closed(Computed, extra="forbid"):
    pass


class Hiding(Customer):
    token: pydantic.SecretStr | None = pydantic.Field(default=None, exclude=True)
    _handle: object = pydantic.PrivateAttr(default_factory=object)


class Normalised(pydantic.BaseModel):
    path: Annotated[str, pydantic.AfterValidator(lambda path: f"/srv/{path}")]


@pytest.mark.parametrize(
    ("model", "want"),
    [
        (Anything(value=NOON), {"Value": "2030-01-02T12:00:00Z"}),
        (Anything(value=Member()), {"Value": {"name": "ana", "level": 1}}),
        (Embedded(text='{"a":1}'), {"text": '{"a":1}'}),
        (Closed(number=1), {"number": 1}),
        (Computed(number=1), {"number": 1, "twice": 2}),
        (Hiding(token="hunter2"), {"name": "ana"}),
        (Invoice(customer=Hiding(token="hunter2")), {"customer": {"name": "ana"}}),
        (Revealed(token="hunter2"), {"token": "hunter2"}),
        (Login(token=""), {"token": ""}),
    ],
)
def test_a_payload_has_the_json_that_its_model_describes(model, want, caplog):
    with capture() as jobs:
        Client("f").submit([model])
    assert (jobs.submitted[0].payload, caplog.messages) == ([want], [])


@pytest.mark.parametrize(
    ("value", "fault"),
    [
        (Login(token="hunter2"), r"the SecretStr at \w+.a.token; .* get_secret_value"),
        (pydantic.SecretStr("hunter2"), r"the SecretStr at \w+.a; .* get_secret_value"),
        (Anything(value={1: [pydantic.SecretBytes(b"hunter2")]}), r"the SecretBytes at \w+.a.value\[\*\]\[0\]"),
        (pydantic.RootModel[set[pydantic.SecretStr]]({"hunter2"}), r"the SecretStr at \w+.a\[0\]"),
        (Wrapped(token="hunter2"), r"the SecretStr at \w+.a.data.token"),
        (Anything(value=float("nan")), r"the float at \w+.a.Value, which is not finite"),
        (Invoice(customer=Member()), r"the field \w+.a.customer.level, .* declare Member"),
    ],
)
def test_data_that_json_would_lose_is_refused_on_every_way(value, fault):
    value, task, client = {"a": value}, echo(EMPTY, []), Client("shop")
    calls = [client.submit, task.submit, lambda value: run_job(worker(lambda _: 1), value)]
    with capture(task._app) as jobs:
        for call in calls:
            with pytest.raises(TypeError, match=fault) as raised:
                call(value)
            assert "hunter2" not in str(raised.value)
        for submitter in (client, task):
            with pytest.raises(InvalidRequest, match=fault):
                raise next(submitter.map([value]))
        with pytest.raises((TypeError, InvalidRequest), match=fault):
            task.batch([value])
    assert not jobs.submitted
    for outcome in (run_job(worker(lambda _: value), 1), run_job(returning(EMPTY, value), {})):
        assert (outcome.state, outcome.result) == ("succeeded", None)
        assert re.search(fault, str(outcome.error))


@pytest.mark.parametrize("model", [Aliased(user_id=7), ReadByAlias(userId=7), Normalised(path="a")])
def test_a_model_that_would_read_its_json_as_another_value_is_refused(model):
    with pytest.raises(TypeError, match=rf"{type(model).__name__}\.\w+ would arrive with another value; .* model_dump"):
        Client("f").submit([model])


def test_a_payload_keeps_a_path_and_a_byte_order_mark(tmp_path):
    (tmp_path / "a").touch()
    with os.scandir(tmp_path) as entries:
        assert run_job(worker(lambda payload: payload), list(entries)).result == [str(tmp_path / "a")]
    assert run_job(worker(lambda payload: payload), "\ufeffa").result == "\ufeffa"


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (EMPTY, {1: "a"}),
        (EMPTY, [Parcel(NOON, "a", note={1: "a"})]),
        (Login, Login(token="hunter2")),
        (Login, {"token": pydantic.SecretStr("hunter2")}),
        (Customer, Member()),
        (Aliased, Aliased(user_id=7)),
    ],
)
def test_a_result_that_would_change_is_omitted_every_time(annotation, value):
    task = returning(annotation, value)
    with capture(task._app):
        for handle in (task.submit(), task.submit()):
            with pytest.raises(ResultUnavailable):
                handle.result()
            assert handle.status().state == "succeeded"


@pytest.mark.parametrize(
    ("annotation", "value", "want"),
    [
        (list[Booking], [{"at": NOON}], [Booking(at=NOON)]),
        (decimal.Decimal, "0.10", decimal.Decimal("0.10")),
        (dict[int, str], {"1": "a"}, {1: "a"}),
        (dict[str, str], {"sum": decimal.Decimal("0.10")}, {"sum": "0.10"}),
        (EMPTY, {"pair": (1, 2)}, {"pair": [1, 2]}),
    ],
)
def test_a_result_arrives_as_its_annotation(annotation, value, want):
    assert run_job(returning(annotation, value), {}).result == want


class Total(TypedDict):
    sum: decimal.Decimal


@pytest.mark.parametrize(
    ("annotation", "value", "declared", "json_form"),
    [
        (EMPTY, decimal.Decimal("0.10"), decimal.Decimal, "0.10"),
        (dict, {"at": NOON}, dict[str, datetime.datetime], {"at": NOON.isoformat()}),
        (Total, {"sum": decimal.Decimal("0.10")}, dict[str, decimal.Decimal], {"sum": "0.10"}),
        (str | decimal.Decimal, decimal.Decimal("1.10"), decimal.Decimal, "1.10"),
        (dict[str, decimal.Decimal | str], {"zip": "01234"}, dict[str, str], {"zip": "01234"}),
        (list[Any] | None, [Order(Number=1)], list[Order], [{"Number": 1}]),
    ],
)
def test_a_result_of_an_undeclared_type_is_kept_but_not_read_as_another(annotation, value, declared, json_form):
    task = returning(annotation, value)
    with capture(task._app):
        handle = task.submit()
        with pytest.raises(ResultUnavailable, match="gives that part one type"):
            handle.result()
        assert task._app.client.job(handle.id).result() == json_form
    stored = task._codec.dump_result(value)
    assert returning(declared, None)._codec.load_result(stored, "1") == value


def test_the_worker_names_an_undeclared_type_once(caplog):
    task = returning(dict, {"at": NOON})
    for _ in range(2):
        run_job(task, {})
    assert ["result.at of type datetime would arrive as str" in text for text in caplog.messages] == [True]


def test_an_omitted_result_names_the_change_and_the_remedy():
    error = run_job(returning(EMPTY, {"sums": {17: 1}}), {}).error
    assert str(error) == "result.sums would arrive with other keys; annotate the task with the type that it returns"


@pytest.mark.parametrize(
    ("value", "fault"),
    [
        ({"done": {1: True}}, "checkpoint.done would arrive with other keys"),
        (Login(token="hunter2"), "the SecretStr at checkpoint.token"),
    ],
)
def test_a_checkpoint_that_would_change_is_not_saved(value, fault):
    def handler(_):
        current_job().save_checkpoint((1, NOON))
        current_job().save_checkpoint(value)

    outcome = run_job(worker(handler), 1)
    assert (outcome.state, outcome.checkpoint) == ("failed", [1, NOON.isoformat()])
    assert re.search(fault, str(outcome.error))
    with pytest.raises(TypeError, match=fault):
        run_job(worker(handler), 1, checkpoint=value)


def test_a_result_leaves_out_what_its_model_hides():
    result = run_job(returning(Hiding, Hiding(name="bo", token="hunter2")), {}).result
    assert (result.name, result.token) == ("bo", None)


def test_a_result_of_another_type_is_stored_for_readers_that_do_not_convert_it():
    task = returning(int, "one")
    with capture(task._app):
        handle = task.submit()
        with pytest.raises(ResultUnavailable, match="returns another type"):
            handle.result()
        assert Client("shop").job(handle.id).result() == "one"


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
        *((int, text, Reject) for text in ["007", "", " 1", "1\n", "1.000", "1_000", "+1", "\u0663", "9" * 5000]),
        *((float, text, Reject) for text in ["nan", "inf", "1e999", "1,5", "01.5"]),
        (int, "3.0", 3),
        (int, "3.5", Reject),
        (int | float, "3.0", 3.0),
        (bool, "true", True),
        (bool | None, "FALSE", False),
        (int | None, "", None),
        (str | None, "", ""),
        (bool, "1", Reject),
        (list[int], "1", Reject),
    ],
)
def test_only_the_worker_converts_a_cell(annotation, text, want):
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

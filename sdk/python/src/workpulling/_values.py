"""Converts values to and from the types that annotations name, and finds what JSON would change."""

import contextlib
import dataclasses
import datetime
import decimal
import inspect
import json
import numbers
import types
import typing
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence, Set
from typing import Any

from . import _codec
from ._cells import CellReader
from ._losses import is_model, member_path

_SCALARS = (str, int, float, bool, types.NoneType)
_JSON_TYPES = (*_SCALARS, list, tuple, dict)


def difference(sent: Any, arrived: Any, path: str, *, as_declared: bool = False) -> str | None:
    """Says where two values first differ, without quoting either.

    Unlike ==, it tells True and Decimal(1) from 1, and takes a tuple and a list with the same members as equal.
    as_declared allows the conversions of a type that JSON lacks: to the annotated one, without a model's private and
    excluded fields, or else to its JSON form, such as a datetime's text.
    """
    kind = type(arrived)
    if kind is type(sent):
        if kind in _SCALARS and sent == arrived:
            return None
        if (fields := _fields_of(sent, not as_declared)) is not None:
            sent, arrived = fields, _fields_of(arrived, not as_declared)
    elif as_declared and kind not in _JSON_TYPES:
        return None
    elif as_declared and not isinstance(sent, (*_JSON_TYPES, Mapping)):
        return difference(_codec.plain(sent), arrived, path, as_declared=True)
    members: Iterable[tuple[object, object, str]]
    if isinstance(arrived, dict) and isinstance(sent, Mapping):
        if hasattr(sent, "getlist") and any(len(sent.getlist(key)) > 1 for key in sent):  # as in a web form
            return f"{path} would arrive with only one value for each key"
        if sent.keys() != arrived.keys():
            sent = {_with_fixed_offset(key): value for key, value in sent.items()}
        if sent.keys() != arrived.keys():
            has_converted_keys = len(sent) == len(arrived) and any(type(key) is not str for key in arrived)
            return None if as_declared and has_converted_keys else f"{path} would arrive with other keys"
        members = ((value, arrived[key], member_path(path, key)) for key, value in sent.items())
    elif isinstance(arrived, list | tuple) and isinstance(sent, list | tuple) and len(sent) == len(arrived):
        members = ((value, arrived[index], f"{path}[{index}]") for index, value in enumerate(sent))
    elif _is_equal(sent, arrived):
        return None
    elif kind is type(sent):
        return f"{path} would arrive with another value"
    else:
        return f"{path} of type {type(sent).__name__} would arrive as {kind.__name__}"
    for member, arrived_member, place in members:
        if fault := difference(member, arrived_member, place, as_declared=as_declared):
            return fault
    return None


def _is_equal(sent: Any, arrived: Any) -> bool:
    if hasattr(sent, "tolist") and type(sent) is not type(arrived):  # NumPy's == compares each member of an array
        scalar = sent.tolist()
        return not isinstance(scalar, list) and _is_equal(scalar, arrived) and bool(sent == arrived)
    if isinstance(sent, Set) and isinstance(arrived, Set):
        return sent == arrived or set(map(_with_fixed_offset, sent)) == arrived
    if isinstance(sent, bool) != isinstance(arrived, bool):
        return False
    # A Decimal computes as an integer does, but not as a float does.
    changes_arithmetic = isinstance(sent, decimal.Decimal) != isinstance(arrived, decimal.Decimal)
    if changes_arithmetic and not isinstance(sent, numbers.Integral):
        return False
    if hasattr(sent, "tolist"):
        return bool(sent.tolist() == arrived.tolist())
    return bool(sent == arrived or _with_fixed_offset(sent) == _with_fixed_offset(arrived))


def _with_fixed_offset(value: object) -> object:
    """In the hour that its zone repeats or skips, a datetime equals none of another zone. The returned one does."""
    if isinstance(value, datetime.datetime) and (offset := value.utcoffset()) is not None:
        return value.replace(tzinfo=datetime.timezone(offset))
    return value


def _fields_of(value: Any, hidden_fields: bool) -> dict[str, object] | None:
    if is_model(value):
        declared = type(value).model_fields
        fields = {name: getattr(value, name) for name in declared if hidden_fields or not declared[name].exclude}
        private = value.__pydantic_private__ if hidden_fields else None
        return fields | (value.model_extra or {}) | (private or {})
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    return None


def _json_check(annotation: Any) -> Callable[[Any], bool] | None:
    """Returns the test for a type whose values json.loads returns as they are, and None for any other type."""
    if annotation in (Any, object, inspect.Parameter.empty):
        return lambda _: True
    if annotation in _SCALARS:
        return lambda value: isinstance(value, int | float if annotation is float else annotation)
    origin, members = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if origin is typing.Literal and all(type(member) in _SCALARS for member in members):
        return lambda value: value in members
    if typing.is_typeddict(origin):
        return lambda value: isinstance(value, dict)
    checks = list(filter(None, map(_json_check, members)))
    if len(checks) < len(members):
        return None
    if origin in (typing.Union, types.UnionType):
        return lambda value: any(check(value) for check in checks)
    if origin in (list, Sequence):
        return lambda value: isinstance(value, list) and (not checks or all(map(checks[0], value)))
    if origin in (dict, Mapping) and (not members or members[0] in (str, Any)):
        return lambda value: isinstance(value, dict) and (not checks or all(map(checks[1], value.values())))
    return None


def _is_open(annotation: Any) -> bool:
    """Reports whether JSON can leave open which type some part of a value had."""
    origin, members = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if origin in (typing.Union, types.UnionType) and str in members and any(m not in _SCALARS for m in members):
        return True  # as in str | Decimal, which are both text
    if members:
        return any(map(_is_open, members))
    untyped = (Any, object, inspect.Parameter.empty, dict, list, tuple, Mapping, Sequence)
    return origin in untyped or typing.is_typeddict(annotation)


class Converter:
    """Carries the values of one annotation as JSON. path names them in messages."""

    def __init__(self, annotation: Any, path: str) -> None:
        self.annotation = annotation
        self.is_open = _is_open(annotation)
        self._cells = CellReader(annotation)
        self._name = annotation.__name__ if isinstance(annotation, type) else str(annotation)
        if typing.get_origin(annotation) in (Iterable, Collection):  # Pydantic would make an iterator, or refuse it
            annotation = types.GenericAlias(list, typing.get_args(annotation))
        self._check = _json_check(annotation)
        if self._check is not None:
            return
        try:
            import pydantic

            config = pydantic.ConfigDict(ser_json_bytes="base64", val_json_bytes="base64", ser_json_inf_nan="constants")
            # Pydantic refuses a configuration for a model or a dataclass, but takes one for a list of them.
            self._adapter = pydantic.TypeAdapter[list[object]](list[annotation], config=config)
        except (ImportError, AttributeError):
            raise TypeError(f"{path} of type {self._name} needs Pydantic 2; install it, or use JSON's types") from None
        except pydantic.PydanticUserError as error:
            raise TypeError(f"{path} of type {self._name} cannot travel as JSON; use an id or plain data") from error
        self._dump_options: dict[str, Any] = {"mode": "json", "by_alias": True, "round_trip": True, "warnings": False}
        if "fallback" in inspect.signature(self._adapter.dump_python).parameters:  # since Pydantic 2.11
            self._dump_options["fallback"] = _codec.plain

    def dump(self, value: object) -> object:
        """Returns what to_json can write."""
        if self._check is not None:
            return value
        return self._adapter.dump_python([value], **self._dump_options)[0]

    def fits(self, value: object) -> bool:
        try:
            self.load(value, "")
        except ValueError:
            return False
        return True

    def load_argument(self, value: object, path: str) -> object:
        """Is load, but reads a text that does not fit as a cell, and says what would fit."""
        fault = f"{path} is a number that can stand for several dates"
        is_false_date = self._cells.is_false_date(value)
        if not is_false_date:
            try:
                return self.load(value, path)
            except ValueError as error:
                if not isinstance(value, str):
                    raise
                fault = str(error)
        if isinstance(value, str) and (read := self._cells.read(value)) is not value:
            return self.load(read, path)
        raise ValueError(fault + self._cells.advice())

    def load(self, value: object, path: str) -> object:
        """Takes what json.loads has read, and raises ValueError if it does not fit."""
        if self._check is not None:
            if not self._check(value):
                raise ValueError(f"{path} of type {type(value).__name__} does not fit {self._name}")
            return value
        import pydantic

        try:
            return self._adapter.validate_json(json.dumps([value]))[0]
        except pydantic.ValidationError as error:
            faults = (f"{'.'.join(map(str, (path, *e['loc'][1:])))}: {e['msg']}" for e in error.errors())
            raise ValueError("; ".join(faults)) from None


def _plain_in_payload(value: Any) -> object:
    """Is _codec.plain, but checks that a handler with the same Pydantic model receives an equal one, or none."""
    written = _codec.plain(value)
    if not is_model(value):
        return written
    arrived = _read_back(value, written)
    if arrived is None:
        # Only now, because another dump would make the repeat of a stored job a different job.
        other = value.model_dump(mode="json", by_alias=True, round_trip=True)
        arrived = _read_back(value, other)
        if arrived is None:
            return written  # for a worker with another model, or in another language
        written = other
    if fault := difference(value, arrived, type(value).__name__, as_declared=True):
        raise _codec.ValueChanged(f"{fault}; check the model's aliases and validators, or submit its model_dump()")
    return written


def _read_back(model: Any, written: object) -> object:
    """Returns None if the model refuses the JSON."""
    with contextlib.suppress(Exception):  # a model's own validators can raise anything
        return type(model).model_validate_json(_codec.to_json(written))
    return None


_payload_encoder = _codec.json_encoder(_plain_in_payload)


@contextlib.contextmanager
def _naming_the_unwritable(value: object, path: str) -> Iterator[None]:
    try:
        yield
    except (TypeError, ValueError) as error:
        raise _codec.ValueChanged(_codec.why_unwritable(value, path) or str(error)) from error


def encode_payload(payload: object) -> tuple[bytes, str]:
    """Returns the body and the content type, or raises TypeError if JSON cannot hold all the payload's data."""
    with _naming_the_unwritable(payload, "payload"):
        return _codec.encode(payload, _payload_encoder)


def encode_checkpoint(value: object) -> bytes:
    """Raises TypeError if the next attempt would read less, or other keys."""
    with _naming_the_unwritable(value, "checkpoint"):
        body = _codec.to_json(value)
    if fault := difference(value, json.loads(body), "checkpoint", as_declared=True):
        raise _codec.ValueChanged(f"{fault}; give its dicts string keys")
    return body

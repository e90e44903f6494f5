"""Converts payloads, results and checkpoints between values and bytes."""

import base64
import dataclasses
import datetime
import decimal
import enum
import inspect
import json
import math
import os
import types
import typing
import uuid
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ._errors import Reject
from ._losses import is_model, is_secret, loss, member_path, secret_at

JSON = "application/json"
TEXT = "text/plain; charset=utf-8"
BYTES = "application/octet-stream"
_MAX_DEPTH = 100

Decoder = Callable[[bytes, str], object]
"""Takes a body and its content type."""


class ValueChanged(TypeError):
    """A value would not arrive as it is. The message has the place and the remedy, but no content."""


class Result(NamedTuple):
    """A job's result as its flow stores it."""

    body: bytes
    content_type: str


class _Loss(TypeError):
    """A model's JSON lacks the part that the message names."""


def plain(value: Any, path: str = "") -> object:
    """Returns what stands in JSON for a value of another type."""
    if hasattr(value, "model_dump"):
        written = value.model_dump(mode="json", by_alias=True)  # a model is validated by its aliases
        if lost := loss(value, written, path or type(value).__name__):
            raise _Loss(lost)
        return written
    if dataclasses.is_dataclass(value):
        return {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    if isinstance(value, uuid.UUID | decimal.Decimal):
        return str(value)
    if isinstance(value, os.PathLike):
        return os.fsdecode(value)
    raise TypeError(f"a value of type {type(value).__name__} cannot be written as JSON")


def json_encoder(default: Callable[[Any], object]) -> json.JSONEncoder:
    return json.JSONEncoder(default=default, allow_nan=False, ensure_ascii=False, separators=(",", ":"))


_encoder = json_encoder(plain)


def to_json(value: object, encoder: json.JSONEncoder = _encoder) -> bytes:
    # backslashreplace writes a lone surrogate, as in a file name that is not UTF-8, as JSON's own escape.
    return encoder.encode(value).encode(errors="backslashreplace")


def encode_event(type: str, source: str, id: str, body: bytes, content_type: str) -> bytes:
    """Returns a CloudEvent in the structured form."""
    event = {"specversion": "1.0", "type": type, "source": source, "id": id, "datacontenttype": content_type}
    return to_json(event | {"data_base64": base64.b64encode(body).decode()})


def encode(value: object, encoder: json.JSONEncoder = _encoder) -> tuple[bytes, str]:
    """Returns a value's body and content type."""
    if isinstance(value, Result):
        return value
    if isinstance(value, bytes | bytearray | memoryview):
        return bytes(value), BYTES
    # As text, an empty string would be no value, and a leading byte order mark would be removed.
    if isinstance(value, str) and value and value[0] != "\ufeff":
        return value.encode(), TEXT
    return to_json(value, encoder), JSON


def unwritable(value: object, path: str, parents: tuple[int, ...] = ()) -> Iterator[tuple[object, str]]:
    """Yields each part of a value that to_json refuses, with its type and place but not its content."""
    kind, inside = type(value).__name__, (*parents, id(value))
    if id(value) in parents or len(parents) > _MAX_DEPTH:
        yield value, f"the circular or too deeply nested {kind} at {path}"
    elif isinstance(value, float):
        if not math.isfinite(value):
            yield value, f"the {kind} at {path}, which is not finite"
    elif isinstance(value, dict):
        for key, member in value.items():
            if not isinstance(key, str | int | float | None):
                yield key, f"a key of type {type(key).__name__} in {path}"
            yield from unwritable(member, member_path(path, key), inside)
    elif isinstance(value, list | tuple):
        for index, member in enumerate(value):
            yield from unwritable(member, f"{path}[{index}]", inside)
    elif is_secret(value):
        yield value, secret_at(value, path)
    elif not isinstance(value, str | int | None):
        try:
            stand_in = plain(value, path)
        except _Loss as lost:
            yield value, str(lost)
        except Exception:
            yield value, f"the {kind} at {path}"
        else:
            yield from unwritable(stand_in, path, inside)


def why_unwritable(value: object, path: str, remedy: str = "convert it, or leave it out") -> str | None:
    """Returns a message about the first part of a value that to_json refuses."""
    for part, text in unwritable(value, path):
        has_own_remedy = is_secret(part) or is_model(part)
        return f"JSON cannot hold {text}" if has_own_remedy else f"JSON cannot hold {text}; {remedy}"
    return None


def _is_json(content_type: str) -> bool:
    return content_type.partition(";")[0].strip().lower().endswith(("/json", "+json"))


def _text(body: bytes, content_type: str) -> str:
    charset = content_type.lower().partition("charset=")[2].partition(";")[0].strip(' "') or "utf-8"
    try:
        return body.decode(charset).removeprefix("\ufeff")
    except LookupError:
        raise ValueError(f"the charset {charset!r} is not known") from None


def decode(body: bytes, content_type: str) -> object:
    """Returns the value that the content type describes, or raises ValueError."""
    if _is_json(content_type):
        return json.loads(body) if body else None
    return _text(body, content_type) if content_type.lower().startswith("text/") else body


def decode_result(body: bytes, content_type: str) -> object:
    """Is like decode, but returns the bytes of a result that contradicts its content type."""
    try:
        return decode(body, content_type) if body else None
    except ValueError:
        return body


def _as_text(body: bytes, content_type: str) -> str:
    text = _text(body, content_type)
    return str(json.loads(text)) if _is_json(content_type) and text.lstrip().startswith('"') else text


def _as_json(outer: type) -> Decoder:
    def decoder(body: bytes, _: str) -> object:
        value = json.loads(body)
        if type(value) is not outer and (outer, type(value)) != (float, int):
            raise ValueError(f"it is of type {type(value).__name__}, and the handler takes {outer.__name__}")
        return value

    return decoder


def _as_model(annotation: Any) -> Decoder:
    try:
        import pydantic

        adapter = pydantic.TypeAdapter[object](annotation)
    except (ImportError, AttributeError):
        raise TypeError(f"a payload of type {annotation} needs Pydantic 2; install it, or take a dict") from None
    except pydantic.PydanticSchemaGenerationError:
        raise TypeError(f"no payload can be checked as {annotation}; take a list, a dict or bytes") from None

    def decoder(body: bytes, content_type: str) -> object:
        text = _text(body, content_type)
        try:
            # A string travels as text, but so does JSON from a submitter that names no other type.
            if content_type.startswith("text/"):
                try:
                    return adapter.validate_python(text)
                except pydantic.ValidationError:
                    if not text.lstrip().startswith(("{", "[")):
                        raise
            return adapter.validate_json(text)
        except pydantic.ValidationError as error:
            faults = (": ".join(filter(None, (".".join(map(str, e["loc"])), e["msg"]))) for e in error.errors())
            raise ValueError("; ".join(faults)) from None

    return decoder


def _is_json_type(annotation: object) -> bool:
    """Reports whether json.loads already returns values of that type."""
    if typing.get_origin(annotation) in (dict, list, typing.Union, types.UnionType):
        return all(map(_is_json_type, typing.get_args(annotation)))
    return annotation in (dict, list, str, int, float, bool, type(None), Any, object) or typing.is_typeddict(annotation)


def payload_decoder(annotation: Any) -> Decoder:
    """Returns the decoder for a handler's annotation. It raises Reject for a payload that does not fit."""
    outer = dict if typing.is_typeddict(annotation) else typing.get_origin(annotation) or annotation
    if annotation is bytes:
        return lambda body, _: body
    convert: Decoder
    if annotation is str:
        convert = _as_text
    elif annotation is inspect.Parameter.empty or _is_json_type(annotation):
        convert = _as_json(outer) if outer in (dict, list, int, float, bool) else decode
    else:
        convert = _as_model(annotation)

    def decoder(body: bytes, content_type: str) -> object:
        try:
            return convert(body, content_type)
        except json.JSONDecodeError as error:
            raise Reject(f"the payload is not JSON: {error}") from None
        except UnicodeError:
            raise Reject("the payload is not text") from None
        except (ValueError, RecursionError) as error:
            raise Reject(f"the payload is not valid: {error}") from None

    return decoder

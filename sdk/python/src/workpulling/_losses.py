"""Finds the data that Pydantic drops from JSON without being asked to."""

import collections
import contextlib
import dataclasses
import functools
import math
from collections.abc import Iterator, Mapping
from typing import Any

_MASK = "**********"
_ALWAYS_WHOLE = frozenset((str, int, bool, type(None)))


def member_path(path: str, key: object) -> str:
    """Names a key only if it looks like a field's name, because any other may be content."""
    is_name = isinstance(key, str) and key.isascii() and key.isidentifier() and len(key) <= 30
    return f"{path}.{key}" if is_name else f"{path}[*]"


def is_model(value: object) -> bool:
    return hasattr(type(value), "__pydantic_private__")


def is_secret(value: object) -> bool:
    return hasattr(type(value), "get_secret_value")


def secret_at(secret: object, path: str) -> str:
    return f"the {type(secret).__name__} at {path}; send the secret's name instead, or its get_secret_value()"


def loss(value: Any, written: object, path: str) -> str | None:
    """Names the first part of a value that its JSON form lacks, and the remedy, without quoting either.

    Aliases, excluded and private fields and serializers are the model's own description of its JSON, and no loss.
    """
    found = next(_losses(value, written, path), None)
    if found is None and is_model(value):
        # This dump still holds the secrets, and has the shape of the JSON even if a serializer has changed that.
        with contextlib.suppress(TypeError):  # a set of models has no such dump
            found = next(_losses(value.model_dump(by_alias=True, warnings=False), written, path), None)
    return found


def _losses(value: Any, written: Any, path: str) -> Iterator[str]:
    if isinstance(value, float):
        if written is None and not math.isfinite(value):
            yield f"the float at {path}, which is not finite"
    elif isinstance(value, list | tuple | set | frozenset | collections.deque) and isinstance(written, list):
        for index, (member, written_member) in enumerate(zip(value, written, strict=False)):
            if type(member) not in _ALWAYS_WHOLE:
                yield from _losses(member, written_member, f"{path}[{index}]")
    elif isinstance(written, dict) and isinstance(value, Mapping):
        for (key, member), in_same_place in zip(value.items(), written.values(), strict=False):
            if type(member) not in _ALWAYS_WHOLE:
                yield from _losses(member, written.get(key, in_same_place), member_path(path, key))
    elif is_secret(value):
        if written in (_MASK, str(value)) and written != value.get_secret_value():
            yield secret_at(value, path)
    elif getattr(type(value), "__pydantic_root_model__", False):
        yield from _losses(value.root, written, path)
    elif isinstance(written, dict):
        yield from _losses_of_fields(value, written, path)


def _losses_of_fields(value: Any, written: dict[str, object], path: str) -> Iterator[str]:
    kind: type = type(value)
    for name, key in _keys(kind).items():
        member = getattr(value, name, None)
        if key not in written:
            if _is_cut_to_base(value, key, written):
                yield f"the field {path}.{name}, which the annotated base class lacks; declare {kind.__name__} there"
        elif type(member) not in _ALWAYS_WHOLE and not isinstance(member, float):  # a serializer may replace NaN
            yield from _losses(member, written[key], f"{path}.{name}")


@functools.lru_cache(maxsize=1024)
def _keys(kind: type) -> dict[str, str]:
    """Returns the JSON key of each field of a model or a dataclass, by name."""
    if fields := getattr(kind, "model_fields", None):
        return {name: field.serialization_alias or name for name, field in fields.items()}
    if dataclasses.is_dataclass(kind):
        return {field.name: field.name for field in dataclasses.fields(kind)}
    return {}


def _is_cut_to_base(value: Any, key: str, written: dict[str, object]) -> bool:
    """Pydantic writes only the fields of the declared class, whatever subclass the value has."""
    keys_of_bases = (set(_keys(base).values()) for base in type(value).__mro__[1:])
    has_shape_of_base = any(keys and key not in keys and keys <= written.keys() for keys in keys_of_bases)
    return has_shape_of_base and (not is_model(value) or key in value.model_dump(mode="json", by_alias=True))

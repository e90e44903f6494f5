"""Reads a text, such as a CSV cell, as spreadsheets write a value of a parameter's type."""

import contextlib
import datetime
import math
import re
import types
import typing
from collections.abc import Iterator
from typing import Any

# As in JSON. int and float would also take "007", "1_000", "nan" and the digits of other scripts.
_INTEGER = re.compile(r"-?(0|[1-9][0-9]*)")
_NUMBER = re.compile(_INTEGER.pattern + r"(\.[0-9]+)?([eE][-+]?[0-9]+)?")
_WHOLE = re.compile(_INTEGER.pattern + r"\.00?")  # 1.000 is a thousand in many countries
_ANY_NUMBER = re.compile(r"\s*[-+]?[0-9.]+([eE][-+]?[0-9]+)?\s*")
_COMPACT_DATE = re.compile(r"[0-9]{8}")
_SECONDS_OF_1970 = 365 * 86400
_ADVICE = {
    int: "a whole number, such as 3",
    float: "a number, such as 1.5",
    bool: "true or false",
    datetime.date: "an ISO date, such as 2026-10-25 or 2026-10-25 14:30:00+02:00",
}
_PYDANTIC_DATES = re.compile(r"(Aware|Naive|Past|Future)Date(time)?")
_OWN_PARSERS = ("BeforeValidator", "PlainValidator", "WrapValidator")


def _kinds(annotation: Any) -> Iterator[object]:
    """Yields each alternative of an annotation, and date for every kind of date. One with its own parser has none."""
    origin, members = typing.get_origin(annotation), typing.get_args(annotation)
    name = getattr(annotation, "__name__", "")
    if origin in (typing.Union, types.UnionType):
        for member in members:
            yield from _kinds(member)
    elif origin is typing.Annotated:
        if not any(type(member).__name__ in _OWN_PARSERS for member in members):
            yield from _kinds(members[0])
    elif origin is typing.Literal:
        yield from (type(member) for member in members if not isinstance(member, str))
    elif aliased := getattr(annotation, "__value__", None) or getattr(annotation, "__supertype__", None):
        yield from _kinds(aliased)
    elif name in ("date", "datetime") or _PYDANTIC_DATES.fullmatch(name):
        yield datetime.date
    else:
        yield annotation


class CellReader:
    def __init__(self, annotation: Any) -> None:
        self._kinds = list(_kinds(annotation))
        self._guards_dates = datetime.date in self._kinds and str not in self._kinds

    def is_false_date(self, value: object) -> bool:
        """Reports whether Pydantic would take for a Unix time what may be 20261025, or a spreadsheet's serial day."""
        if not self._guards_dates:
            return False
        if isinstance(value, str):
            return bool(_ANY_NUMBER.fullmatch(value))
        stays_number = type(value) in self._kinds or float in self._kinds
        return isinstance(value, int | float) and not stays_number and abs(value) < _SECONDS_OF_1970

    def read(self, text: str) -> object:
        """Returns the JSON value that the text plainly stands for, or else the text."""
        kinds = self._kinds
        if not text and types.NoneType in kinds:
            return None
        if bool in kinds and text.lower() in ("true", "false"):
            return text.lower() == "true"
        if int in kinds and _INTEGER.fullmatch(text):
            return int(text)
        if float in kinds and _NUMBER.fullmatch(text) and math.isfinite(float(text)):
            return float(text)
        if int in kinds and _WHOLE.fullmatch(text):
            return int(text.partition(".")[0])
        # fromisoformat takes any character for the T, and so reads some longer numbers too.
        may_be_date = _COMPACT_DATE.fullmatch(text) or not _ANY_NUMBER.fullmatch(text)
        if datetime.date in kinds and may_be_date:
            with contextlib.suppress(ValueError):
                return datetime.datetime.fromisoformat(text).isoformat()
        return text

    def advice(self) -> str:
        """Returns the end of a message about a value that does not fit."""
        forms = [form for kind, form in _ADVICE.items() if kind in self._kinds]
        return "; write " + ", or ".join(forms) if forms else ""

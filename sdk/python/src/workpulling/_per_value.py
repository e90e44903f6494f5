"""The form in which the producer locks a value of per. It follows PerValue in the runtime's package protocol."""

import collections
import contextlib
import datetime
import decimal
import json
import math
import re
import string
from collections.abc import Hashable

_LOWER_CASE = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)
_NUMBER = re.compile(r"(-?(?:0|[1-9]\d*))(\.\d+)?(e[-+]?\d+)?", re.ASCII)
_TIME = re.compile(r"(\d{4}-\d\d-\d\d)(?:[t ](\d\d:\d\d:\d\d)(?:\.\d+)?(?:z|([-+]\d\d:\d\d))?)?", re.ASCII)
_MAX_PARSED_LENGTH = 400
ABSENT = ""


def per_value(body: bytes, member: str) -> Hashable:
    """Returns the form of a member of a payload. Like the producer, it finds none in what is not strictly JSON."""
    try:
        payload = json.loads(body.decode("utf-8-sig", "replace"), parse_float=str, parse_constant=_refuse)
    except ValueError:
        return ABSENT
    return _form(payload.get(member)) if isinstance(payload, dict) else ABSENT


def _refuse(constant: str) -> None:
    raise ValueError(f"{constant} is not JSON")


def _form(value: object) -> Hashable:
    if isinstance(value, list):
        return frozenset(collections.Counter(map(_form, value)).items()) or ABSENT
    if isinstance(value, dict):
        return tuple((name, form) for name in sorted(value) if (form := _form(value[name]))) or ABSENT
    text = (value if isinstance(value, str) else json.dumps(value)).translate(_LOWER_CASE)
    if len(text) <= _MAX_PARSED_LENGTH:
        text = _time_form(_number_form(text))
    text = text.replace("-", "")
    return ABSENT if text in ("null", "false", "0") else text


def _number_form(text: str) -> str:
    parts = _NUMBER.fullmatch(text)
    if parts is None:
        return text
    whole, fraction, exponent = parts.groups("")
    if not exponent and not fraction.strip(".0"):
        return whole
    number = float(text)
    return format(decimal.Decimal(repr(number)), "f").removesuffix(".0") if math.isfinite(number) else text


def _time_form(text: str) -> str:
    if parts := _TIME.fullmatch(text):
        day, time, offset = parts.groups()
        with contextlib.suppress(ValueError):  # there is no such day
            return str(int(datetime.datetime.fromisoformat(f"{day}T{time or '00:00:00'}{offset or 'Z'}").timestamp()))
    return text

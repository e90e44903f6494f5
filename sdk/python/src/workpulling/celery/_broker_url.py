# mypy: disable-error-code="import-untyped,import-not-found"
"""Reads the flow and the options from the broker's URL, and hides their secrets.

No error quotes the query: after a mistake in its encoding, any part of it can be a piece of a password.
"""

import contextlib
import math
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import unquote, urlsplit

import kombu
from celery.app import utils
from celery.exceptions import ImproperlyConfigured

from .._connection import Location

_TEXT_OPTIONS = ("control_url", *Location.__annotations__)


def flow_of(url: str) -> str:
    address = url.partition("?")[0]
    return (urlsplit(address).hostname or "") if "://" in address else address.rstrip("/")


def options_of(url: str, settings: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the settings of broker_transport_options, overridden by the URL's query."""
    options = dict(settings)
    # parse_qsl would turn the plus of redis+socket:// into a space.
    for number, parameter in enumerate(filter(None, url.partition("?")[2].split("&")), 1):
        name, equals, value = map(unquote, parameter.partition("="))
        if name in _TEXT_OPTIONS and equals:
            options[name] = value
        elif name == "publish_timeout":
            options[name] = _publish_timeout(value)
        elif name.startswith("flows.") and re.fullmatch("[a-z0-9-]+", value):
            options["flows"] = {**options.get("flows", {}), name.removeprefix("flows."): value}
        else:
            raise ImproperlyConfigured(
                f"parameter {number} of the broker's URL is not valid; set {', '.join(_TEXT_OPTIONS)}, "
                "publish_timeout or flows.QUEUE=FLOW, and percent-encode each value"
            )
    return options


def _publish_timeout(text: str) -> float:
    with contextlib.suppress(ValueError):
        if 0 < float(text) < math.inf:
            return float(text)
    raise ImproperlyConfigured("publish_timeout in the broker's URL must be a positive number of seconds")


def hide_from_inspect(connection: kombu.Connection) -> None:
    """Celery would show control_url in `inspect stats`, `inspect conf` and `inspect report`."""
    if hidden := getattr(utils, "HIDDEN_SETTINGS", None):
        utils.HIDDEN_SETTINGS = re.compile(f"{hidden.pattern}|control_url|broker_(read|write)_url", hidden.flags)
    options = {name: value for name, value in connection.transport_options.items() if name != "control_url"}
    shown = {"hostname": flow_of(connection.hostname), "transport_options": options, "alternates": []}
    connection.info = (connection.info() | shown).copy

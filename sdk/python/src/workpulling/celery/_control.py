# mypy: disable-error-code="import-untyped,import-not-found"
"""Carries Celery's remote control and events over the app's Redis.

A worker goes on without that Redis. Celery would restart its consumer instead, and forget the tasks that it holds.
"""

import threading
import time
from collections.abc import Callable
from typing import Any

import kombu
from celery.exceptions import ImproperlyConfigured
from kombu.exceptions import OperationalError

from .._job import log

_SOCKET_SECONDS = 3
_RETRY_SECONDS = 5
_INVALID_URL = "control_url is not valid; write it as redis://:PASSWORD@HOST:PORT/DB, and percent-encode the password"

NO_CONTROL = (
    "remote control, events and broadcast queues need a Redis; "
    'set broker_transport_options = {"control_url": "redis://…"}, or add ?control_url=redis://… to the broker URL'
)


class ControlConnection:
    """One thread's connection to the Redis."""

    def __init__(self, broker: kombu.Connection, options: dict[str, Any]) -> None:
        timeouts = {"socket_connect_timeout": _SOCKET_SECONDS, "socket_timeout": _SOCKET_SECONDS}
        options = timeouts | options | {"max_retries": 0}
        if "://" not in str(options["control_url"]):  # Kombu would take it for the host of a RabbitMQ
            raise ImproperlyConfigured(_INVALID_URL)
        try:
            self._connection = kombu.Connection(options["control_url"], ssl=broker.ssl, transport_options=options)
        except (ValueError, TypeError, KeyError):  # their texts can quote the password
            raise ImproperlyConfigured(_INVALID_URL) from None
        self._errors = (OperationalError, *self._connection.connection_errors, *self._connection.channel_errors)
        self._skip_until = 0.0

    def call(self, operation: Callable[[Any], object], optional: bool) -> bool:
        """Passes the channel to the operation, and returns whether it has succeeded. An optional one only warns."""
        if optional and time.monotonic() < self._skip_until:
            return False
        try:
            operation(self._connection.default_channel)
        except TimeoutError:  # the normal end of drain_events
            raise
        except self._errors as error:
            self._connection.collect()
            self._connection = self._connection.clone()
            failure = f"no remote control and no events, because the Redis of control_url fails: {error}"
            if not optional:
                raise OperationalError(failure) from error
            self._skip_until = time.monotonic() + _RETRY_SECONDS
            log.warning("%s", failure)
            return False
        return True

    def drain_events(self, timeout: float | None, optional: bool) -> None:
        if not self.call(lambda _: self._connection.drain_events(timeout=timeout), optional):
            raise TimeoutError

    def subscribe(self, queue: kombu.Queue, on_message: Callable[[Any], object], stop: threading.Event) -> None:
        """Receives until stop is set, and connects again after a failure."""

        def receive(channel: Any) -> None:
            kombu.Consumer(channel, [queue], on_message=on_message, no_ack=True).consume()
            while not stop.is_set():
                try:
                    self._connection.drain_events(timeout=1)
                except TimeoutError:
                    channel.connection.cycle.maybe_check_subclient_health()

        while not stop.is_set():
            self.call(receive, optional=True)
            stop.wait(_RETRY_SECONDS)
        self.close()

    def close(self) -> None:
        try:
            self._connection.release()
        except self._errors:
            self._connection.collect()

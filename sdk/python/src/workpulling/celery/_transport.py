# mypy: disable-error-code="import-untyped,import-not-found", allow-subclassing-any
"""The Kombu transport. It sends tasks to flows, and remote control and events to the app's Redis."""

import functools
import threading
import traceback
from collections.abc import Callable
from typing import Any

import celery
import kombu
from celery.exceptions import ImproperlyConfigured
from kombu import serialization
from kombu.exceptions import OperationalError
from kombu.transport import virtual

from ._broker_url import flow_of, hide_from_inspect, options_of
from ._consumer import JobConsumer
from ._control import NO_CONTROL, ControlConnection
from ._flows import Flows, Message


class Channel(virtual.Channel):
    connection: "Transport"

    def __init__(self, connection: "Transport", **options: Any) -> None:
        super().__init__(connection, **options)
        self._cancel: dict[str, Callable[[], object]] = {}  # by consumer tag

    def _is_control(self, exchange: str) -> bool:
        return bool(exchange) and (
            exchange.endswith(".pidbox") or _is_for_events(exchange) or self.typeof(exchange).type == "fanout"
        )

    def _exchange(self, name: str) -> kombu.Exchange:
        return kombu.Exchange(name, self.typeof(name).type, durable=False)

    def queue_bind(self, queue: str, exchange: str = "", routing_key: str = "", **options: Any) -> None:
        if not self._is_control(exchange):
            super().queue_bind(queue, exchange, routing_key, **options)
            return
        entity = kombu.Queue(queue, self._exchange(exchange), routing_key, auto_delete=True)
        self.connection.control_queues[queue] = entity
        self.connection.call_control(lambda channel: entity(channel).declare())

    def queue_delete(self, queue: str, **options: Any) -> None:
        if self.connection.control_queues.pop(queue, None):
            self.connection.call_control(lambda channel: channel.queue_delete(queue))

    def basic_publish(self, message: Message, exchange: str, routing_key: str, **options: Any) -> None:
        if not self._is_control(exchange):
            super().basic_publish(message, exchange, routing_key, **options)
            return

        def publish(channel: Any) -> None:
            self._exchange(exchange)(channel).declare()
            channel.basic_publish(message, exchange, routing_key)

        transport = self.connection
        if _is_for_events(exchange):
            if transport.control is not None:  # every worker sends heartbeats
                transport.control.call(publish, optional=True)
            return
        revoked = _revoked_tasks(message, exchange)
        if revoked is not None and transport.control is None and _is_failing_a_chord():
            return  # its body is not published, and an error would leave it pending
        transport.call_control(publish)
        for task_id in revoked or ():
            if transport.flows.cancel_waiting(task_id):  # no worker will see it, and none may be running
                celery.current_app.backend.mark_as_revoked(task_id, "revoked")

    def encode_body(self, body: str | bytes, encoding: str | None = None) -> Any:
        """Leaves JSON readable in the job's payload."""
        return super().encode_body(body, None if isinstance(body, str) else "base64")

    def _lookup(self, exchange: str, routing_key: str, default: str | None = None) -> Any:
        for queue in list(celery.current_app.amqp.queues.values()):  # no server keeps the workers' bindings
            if exchange in [binding.exchange.name for binding in (queue, *queue.bindings) if binding.exchange]:
                queue(self).declare()
        if queues := super()._lookup(exchange, routing_key, default):
            return queues
        raise OperationalError(f"no queue of task_queues has the exchange {exchange!r} and the key {routing_key!r}")

    def _put(self, queue: str, message: Message, **options: Any) -> None:
        self.connection.flows.publish(queue, message)

    def _purge(self, queue: str) -> int:
        flow = self.connection.flows.name_for(queue)
        raise NotImplementedError(f"a flow cannot be purged through Celery; run `workpulling jobs cancel {flow} --all`")

    def basic_consume(self, queue: str, callback: Callable[[Any], object], consumer_tag: str, **options: Any) -> None:
        transport = self.connection
        consumer = transport.consumer
        entity = transport.control_queues.get(queue)
        if entity is None:
            if consumer is None:
                raise ImproperlyConfigured("only a worker can read from a flow; replace the result backend rpc://")
            consumer.queues[queue] = lambda message: callback(self.Message(message, channel=self))
            self._cancel[consumer_tag] = functools.partial(consumer.queues.pop, queue, None)
        elif consumer is not None and entity.exchange.type == "fanout":
            stop = threading.Event()
            self._cancel[consumer_tag] = stop.set

            def on_message(message: Any) -> None:
                consumer.main_thread.call(callback, self.Message(message.serializable(), channel=self))

            subscribe = ControlConnection(transport.client, transport.options).subscribe
            threading.Thread(target=subscribe, args=(entity, on_message, stop), daemon=True).start()
        else:
            transport.call_control(lambda c: c.basic_consume(queue, True, callback, consumer_tag))
            self._cancel[consumer_tag] = lambda: transport.call_control(lambda c: c.basic_cancel(consumer_tag), True)

    def basic_cancel(self, consumer_tag: str) -> None:
        if cancel := self._cancel.pop(consumer_tag, None):
            cancel()

    def basic_ack(self, delivery_tag: str, multiple: bool = False) -> None:
        if self.connection is not None and self.connection.consumer is not None:
            self.connection.consumer.on_acknowledged(delivery_tag)

    def basic_reject(self, delivery_tag: str, requeue: bool = False) -> None:
        if self.connection is not None and self.connection.consumer is not None:
            self.connection.consumer.on_rejected(delivery_tag, requeue)

    def close(self) -> None:
        for consumer_tag in list(self._cancel):
            self.basic_cancel(consumer_tag)
        super().close()


def _is_for_events(exchange: str) -> bool:
    return bool(exchange == celery.current_app.conf.event_exchange)


def _is_failing_a_chord() -> bool:
    """Reports whether Celery itself revokes the body of a chord, and not the app."""
    return any(frame.f_code.co_name == "_handle_group_chord_error" for frame, _ in traceback.walk_stack(None))


def _revoked_tasks(message: Message, exchange: str) -> list[str] | None:
    """Returns None unless the message is the command revoke."""
    if not exchange.endswith(".pidbox") or exchange.startswith("reply."):
        return None
    content_type = message["content-type"]
    command = serialization.loads(message["body"], content_type, message["content-encoding"], accept=[content_type])
    if command["method"] != "revoke":
        return None
    ids = command["arguments"]["task_id"]
    return [str(id) for id in (ids if isinstance(ids, list | tuple | set) else [ids])]


class Transport(virtual.Transport):
    """The transport of workpulling://FLOW. An app only names it, and calls none of its members."""

    Channel = Channel
    driver_name = "workpulling"
    driver_type = "workpulling"
    implements = virtual.Transport.implements.extend(asynchronous=True)
    can_parse_url = True  # Kombu then leaves the whole URL in hostname
    in_worker = False

    def __init__(self, client: kombu.Connection, **options: Any) -> None:
        super().__init__(client, **options)
        url = client.hostname or ""
        self.options = options_of(url, client.transport_options)
        self.flows = Flows(flow_of(url), self.options)
        self.consumer: JobConsumer | None = None
        self.control: ControlConnection | None = None
        self.control_queues: dict[str, kombu.Queue] = {}
        if self.options.get("control_url"):
            self.control = ControlConnection(client, self.options)
            # Celery then sends events as on Redis, and a new worker asks the others for their revoked tasks.
            self.driver_type = "redis"
            self.implements = self.implements.extend(exchange_type=frozenset(["direct", "topic", "fanout"]))

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        """Returns the URL for Celery's banner and logs."""
        if not include_password:
            return f"workpulling://{flow_of(uri)}"
        return f"{self.client.uri_prefix}+{uri}" if self.client.uri_prefix else uri

    def register_with_event_loop(self, connection: "Transport", loop: object) -> None:
        """Is called for the connection from which a worker consumes."""
        hide_from_inspect(self.client)

    def call_control(self, operation: Callable[[Any], object], optional: bool = False) -> None:
        if self.control is None:
            raise ImproperlyConfigured(NO_CONTROL)
        self.control.call(operation, optional or self.in_worker)

    def drain_events(self, connection: "Transport", timeout: float | None = None) -> None:
        """Waits for replies and events. A worker receives its tasks through Celery's event loop."""
        if self.control is None:
            raise ImproperlyConfigured(NO_CONTROL)
        self.control.drain_events(timeout, self.in_worker)

    def close_connection(self, connection: "Transport") -> None:
        super().close_connection(connection)
        self.flows.close()
        if self.control is not None:
            self.control.close()

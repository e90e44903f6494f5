# mypy: disable-error-code="import-untyped,import-not-found", allow-subclassing-any
"""Starts and stops the job server with Celery's worker."""

import os
from typing import Any

from celery import bootsteps
from celery.exceptions import ImproperlyConfigured
from kombu.utils.compat import detect_environment

from ._consumer import JobConsumer
from ._control import NO_CONTROL
from ._ending import delay_time_limits, watch_tasks
from ._flows import warn_once
from ._transport import Transport


def prepare_worker(sender: Any, **_: object) -> None:
    """Receives the signal worker_init."""
    with sender.app.connection_for_read() as connection:
        if isinstance(connection.transport, Transport):
            Transport.in_worker = True
            sender.app.steps["consumer"].add(JobServer)


def refuse_unsupported_pool(instance: Any, **_: object) -> None:
    """Receives the signal celeryd_after_setup. Under gevent, a broker's URL imports this package after worker_init."""
    consumer = instance.consumer
    if not isinstance(consumer.conninfo.transport, Transport):
        return
    # Celery only logs an Exception of a signal's receiver.
    remedy = "start with --pool prefork, threads or solo"
    if (library := detect_environment()) != "default":
        raise SystemExit(f"a flow's worker cannot run under {library}; {remedy}, and without its monkey patches")
    if consumer.hub is None or consumer.pool.is_green:
        raise SystemExit(f"a flow's worker cannot run with {type(consumer.pool).__module__}; {remedy}")


class JobServer(bootsteps.StartStopStep):
    requires = ("celery.worker.consumer.connection:Connection",)

    def __init__(self, parent: Any, **options: Any) -> None:
        super().__init__(parent, **options)
        if str(parent.app.backend_cls or parent.app.conf.result_backend).startswith("rpc"):
            raise ImproperlyConfigured("a flow cannot carry the results of rpc://; set another result_backend")
        transport = parent.conninfo.transport
        if parent.controller.task_events and transport.control is None:
            warn_once(f"this worker sends no events: {NO_CONTROL}")
        if os.getpid() == 1:
            warn_once(
                "as process 1, Celery ignores a SIGTERM during its start, which can hold up a node drain for the pod's "
                "whole grace period; start it through an init program, as in `tini -- celery`"
            )
        watch_tasks(parent.pool)
        self._consumer = JobConsumer(parent, transport.flows)
        # Other steps consume as they start, and may start before this one.
        connect = parent.connect

        def connect_consumer() -> Any:
            connection = connect()
            connection.transport.consumer = self._consumer
            return connection

        parent.connect = connect_consumer

    def register_with_event_loop(self, parent: Any, hub: Any) -> None:
        """Is called once the pool has started, just before Celery consumes."""
        delay_time_limits(parent.pool, hub)
        hub.add_reader(self._consumer.main_thread.reader, self._consumer.main_thread.on_readable)
        self._consumer.start()

    def stop(self, parent: Any) -> None:
        self._consumer.stop_taking_jobs()

    def shutdown(self, parent: Any) -> None:
        """Is called once the pool has stopped."""
        self._consumer.close()

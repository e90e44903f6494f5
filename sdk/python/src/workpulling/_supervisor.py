"""The main process of run(processes=True). It passes each job to a free child, and stops those whose attempt is over.

It must be able to fork at any time, so it starts no thread or event loop, and runs none of the app's code. That
includes log handlers: Sentry's would start a thread, and open a connection that later children would share.
"""

import atexit
import collections
import contextlib
import dataclasses
import faulthandler
import functools
import http
import io
import json
import math
import os
import selectors
import signal
import socket
import sys
import threading
import time
from typing import NoReturn

from . import _guard, _interpreter
from ._answer import Answer, answer_unless_job
from ._blueprint import Blueprint
from ._child import INCOMPLETE, LOADED, JobService, run_child
from ._crash_log import FaultPipe, SharedTail, summary_of_fault, tail_memory
from ._forking import flush_output, prepare_to_fork
from ._http import ConnectionPool, Request, Response
from ._job import Job
from ._job_log import log_header
from ._logs import log_to_stderr
from ._replacement import ReplacementBackoff, Streak
from ._request_reader import RequestReader, SidecarRequest
from ._server import JOB_SECONDS, exit_after_main_thread
from ._start_backoff import StartBackoff
from ._stream import FrameReader, Stream, encode_answer, encode_frame
from ._task_table import with_doubt

_CHECK_SECONDS = 0.5
_TIMEOUT_GRACE = 2  # the sidecar can restart the whole worker 5 s after a task's timeout
_CANCEL_GRACE = 10
_EXIT_GRACE = 5
# A job that has waited this long for a child gets its whole timeout again. A pool's shortest timeout is a second.
_UNCOUNTED_WAIT_SECONDS = 0.02
_RESTART_TIMEOUT_SECONDS = 0.25
# A job under a rate may start late by this share of the time between two starts, or of a second.
_RATE_TOLERANCE = 0.1
_SLOW_START_SECONDS = 30
_LOADS_AGAIN = (
    "each process loads it again, so move code that binds a port, takes a lock or must run only once under "
    '`if __name__ == "__main__":`, or pass preload=True'
)


@dataclasses.dataclass(eq=False)
class _Delivery:
    sidecar: Stream
    message: SidecarRequest
    arrived: float
    timeout_began: float

    def restart_timeout(self) -> bool:
        """Tells the sidecar that the job has not begun, and returns whether it is still to run here."""
        self.timeout_began = time.monotonic()
        with contextlib.suppress(ConnectionError, ValueError):
            status, body, _ = _post(self, "progress", b'{"waiting": true}')
            return status == http.HTTPStatus.OK and not json.loads(body)["cancelled"]
        return False

    def delay(self) -> None:
        self.sidecar.send(_own_answer(503, "the worker has no process ready for the job", (b"retry-after", b"1")))


@dataclasses.dataclass
class _Child:
    guard: int
    stream: Stream
    tail: SharedTail
    faults: FaultPipe
    began: float
    kill_at: float
    started: bool = False
    stopping: bool = False
    request: _Delivery | None = None
    sent_tail: tuple[int, bytes] | None = None
    streak: Streak = dataclasses.field(default_factory=Streak)

    @property
    def free(self) -> bool:
        return self.started and not (self.request or self.stopping or self.stream.closed)

    @property
    def importing(self) -> bool:
        return not self.started and self.tail.read()[1] != LOADED

    def stop(self, grace: float) -> None:
        self.kill_at = min(self.kill_at, time.monotonic() + grace)
        if not self.stopping:
            self.stopping = True
            os.kill(self.guard, signal.SIGTERM)


class Supervisor:
    def __init__(self, service: JobService, preload: bool) -> None:
        self._service = service
        self._preload = preload
        self._blueprint = encode_frame(*Blueprint.of(service))
        self._selector = selectors.PollSelector()  # an epoll instance would be shared with the children
        self._signals, self._signal_writer = socket.socketpair()
        self._children: dict[int, _Child] = {}
        self._waiting = collections.deque[_Delivery]()
        self._next_check = self._next_fork = 0.0
        self._starts = StartBackoff()
        self._replacements = ReplacementBackoff()
        self._wanted = 1  # the most jobs that there have been at once
        self._has_just_started = False
        self._first_start_seconds = math.inf
        self._shutdown_at: float | None = None
        self._listener: socket.socket | None = None
        self._fatal_cause: str | None = None  # the worker exits with it once its running jobs have ended

    @property
    def _takes_jobs(self) -> bool:
        return self._shutdown_at is None and self._fatal_cause is None

    def serve(self, port: int) -> None:
        if threading.current_thread() is not threading.main_thread():
            raise RuntimeError("processes=True needs signals, so call run on the main thread")
        prepare_to_fork(self._preload)
        self._signal_writer.setblocking(False)
        self._selector.register(self._signals, selectors.EVENT_READ, self._on_signals)
        signal.set_wakeup_fd(self._signal_writer.fileno())
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD):
            signal.signal(number, lambda *_: None)  # only a signal with a handler is written to that socket
        try:
            self._start_first_child()
            if self._takes_jobs:
                self._listener = listener = socket.create_server(("127.0.0.1", port), backlog=socket.SOMAXCONN)
                listener.setblocking(False)
                self._selector.register(listener, selectors.EVENT_READ, lambda: self._accept(listener))
            while self._children or self._takes_jobs:
                self._step()
            faulthandler.dump_traceback_later(_EXIT_GRACE, exit=True, file=2)  # limits the program's own cleanup
            if self._fatal_cause is not None:
                sys.exit(self._fatal_cause)  # a restart shows the fault in the pool's status
        finally:
            for request in self._waiting:
                request.delay()
            self._close_sockets()
            threading.Thread(target=exit_after_main_thread, daemon=True).start()

    def _start_first_child(self) -> None:
        began = time.monotonic()
        self._fork()
        report_at = began + _SLOW_START_SECONDS
        while (first := next(iter(self._children.values()), None)) and not first.started:
            self._step()
            if first.importing and time.monotonic() >= report_at:
                log_to_stderr(
                    f"the first process has not loaded the program in {_SLOW_START_SECONDS} s; {_LOADS_AGAIN}"
                )
                report_at = math.inf
        self._first_start_seconds = time.monotonic() - began

    def _step(self) -> None:
        wait_ends = min((r.timeout_began + _RESTART_TIMEOUT_SECONDS for r in self._waiting), default=math.inf)
        for key, _ in self._selector.select(min(self._next_check, wait_ends) - time.monotonic()):
            key.data()
        now = time.monotonic()
        if self._takes_jobs:
            self._replace_broken_child(now)
            self._dispatch(now)
            self._start_missing_children(now)
        if now >= wait_ends:
            self._hold_waiting(now)
        if now >= self._next_check:
            for child in self._children.values():
                self._check(child, now)
            self._next_check = time.monotonic() + _CHECK_SECONDS

    def _accept(self, listener: socket.socket) -> None:
        if self._listener is None:  # an earlier event of this step has closed it
            return
        with contextlib.suppress(BlockingIOError, ConnectionError):
            peer, _ = listener.accept()
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            Stream(peer, self._selector, RequestReader(), self._on_request)

    def _on_request(self, peer: Stream, message: SidecarRequest) -> None:
        if answer := answer_unless_job(message.method, message.headers, local=True):
            peer.send(encode_answer(answer))
        else:
            now = time.monotonic()
            self._waiting.append(_Delivery(peer, message, arrived=now, timeout_began=now))

    def _hold_waiting(self, now: float) -> None:
        """Keeps the jobs while a child is on its way. Otherwise another worker may be able to run them sooner."""
        expects_child = self._takes_jobs and self._starts.failed_tries == 0
        longest_wait = _SLOW_START_SECONDS + 2 * self._first_start_seconds
        for request in list(self._waiting):
            may_wait = expects_child and now - request.arrived < longest_wait
            if not (may_wait and request.restart_timeout()):
                self._waiting.remove(request)
                request.delay()

    def _replace_broken_child(self, now: float) -> None:
        broken = next((child for child in self._children.values() if child.streak.is_broken and child.free), None)
        if broken and self._replacements.allows(now):
            log_to_stderr(f"a process is replaced, because its last {broken.streak.failures} jobs raised an exception")
            self._replacements.note_replacement(broken.streak, now)
            broken.stop(_EXIT_GRACE)

    def _dispatch(self, now: float) -> None:
        if not self._waiting:
            return
        for child in sorted(self._children.values(), key=lambda child: child.streak.is_broken):
            while child.free and self._waiting:
                request = self._waiting.popleft()
                has_waited = now - request.timeout_began > _UNCOUNTED_WAIT_SECONDS
                if has_waited and (self._has_missed_its_turn(request, now) or not request.restart_timeout()):
                    request.delay()
                    continue
                child.request = request
                child.tail.write(0, b"")  # it has the previous job's lines
                child.sent_tail = None
                child.stream.send(encode_frame(request.message.headers, request.message.body))

    def _has_missed_its_turn(self, request: _Delivery, now: float) -> bool:
        """Jobs under a rate that have waited for children would start together, so the producer spaces them again."""
        declaration = (self._service._declarations() or {}).get(Job(request.message.headers).type)
        if declaration is None or declaration.starts_per_second is None:
            return False
        return now - request.arrived > _RATE_TOLERANCE * max(1, 1 / declaration.starts_per_second)

    def _count_jobs(self) -> None:
        """Needs no limit, because the sidecar sends at most spec.concurrency jobs at once."""
        running = [child.request for child in self._children.values() if child.request]
        self._wanted = max(self._wanted, sum(not request.sidecar.closed for request in (*running, *self._waiting)))

    def _start_missing_children(self, now: float) -> None:
        """Lets one child go ahead of the others, so that a program that no longer starts is reported once."""
        if self._waiting:
            self._count_jobs()
        missing = self._wanted - len(self._children)
        if missing > 0 and not self._has_just_started:
            missing = 1 if all(child.started for child in self._children.values()) else 0
        self._has_just_started = False
        while missing > 0 and now >= self._next_fork and self._starts.allows(now) and self._takes_jobs:
            self._fork()
            missing -= 1

    def _fork(self) -> None:
        began = time.monotonic()
        flush_output()  # or the child would write it again
        ours, theirs = socket.socketpair()
        stream = Stream(ours, self._selector, FrameReader(), lambda _, frame: self._on_answer(child, *frame))
        faults = FaultPipe(self._selector)
        try:
            with theirs, io.FileIO(faults.writer, "w"), tail_memory() as memory:
                tail = SharedTail(memory.fileno())
                work = functools.partial(self._become_child, theirs.fileno(), memory.fileno(), faults.writer)
                guard = _guard.spawn(work, theirs, self._close_sockets)
        except OSError as error:
            stream.close()
            faults.close()
            cause = f"the worker cannot fork ({error}); raise its limits, or lower spec.concurrency"
            return self._on_failed_start(cause, began)
        # Once the port is open, no probe would notice a start that hangs. The children may all share one core.
        limit = 60 + 10 * self._first_start_seconds * self._wanted
        child = _Child(guard, stream, tail, faults, began, kill_at=began + limit)
        self._children[guard] = child
        stream.send(self._blueprint)

    def _become_child(self, connection: int, tail: int, fault_pipe: int) -> NoReturn:
        handover = _interpreter.Handover(os.getpid(), connection, tail, fault_pipe)
        if not self._preload:
            _interpreter.execute(handover)
        atexit._clear()  # those functions are the supervisor's, and may delete files that the other children use
        run_child(self._service, handover)

    def _close_sockets(self) -> None:
        signal.set_wakeup_fd(-1)
        self._signal_writer.close()
        for key in self._selector.get_map().values():
            assert isinstance(key.fileobj, socket.socket | io.FileIO)
            key.fileobj.close()

    def _on_failed_start(self, cause: str, began: float) -> None:
        if self._fatal_cause is not None:
            return
        self._starts.note_failure(began, time.monotonic())
        if self._children and not self._starts.is_exhausted:
            self._wanted = 1  # only a waiting job is worth another try
            log_to_stderr(f"{cause}; the next process starts in {self._starts.pause} s at the earliest")
            return
        self._fatal_cause = cause
        if self._children:
            log_to_stderr(
                f"{cause}; the worker gives up, takes no more jobs, and exits once its running jobs have ended"
            )
        self._close_listener()

    def _close_listener(self) -> None:
        """Makes the sidecar report that the worker is not ready, while the running jobs keep their connections."""
        if self._listener is not None:
            self._selector.unregister(self._listener)
            self._listener.close()
            self._listener = None

    def _on_answer(self, child: _Child, answer: bytes, status: int, is_last: bool) -> None:
        if child.request:
            child.request.sidecar.send(answer)
            self._count_outcome(child.streak, child.request.message.headers, status)
            _print_fault(child)  # a library can survive a fault, which must not appear under a later job
            child.request = None
        elif not child.stopping:
            child.started = True
            child.kill_at = math.inf
            self._starts.note_start()
            self._has_just_started = True
        if is_last:
            child.stopping = True
            child.kill_at = time.monotonic() + _EXIT_GRACE

    def _count_outcome(self, streak: Streak, headers: dict[str, str], status: int) -> None:
        task = headers.get("ce-type", "")
        if status == http.HTTPStatus.INTERNAL_SERVER_ERROR:
            streak.fail(headers["ce-workpullingmessageid"], task)
        elif status < http.HTTPStatus.MULTIPLE_CHOICES:
            streak.succeed()
            self._replacements.note_success(streak, task)

    def _on_signals(self) -> None:
        numbers = set(self._signals.recv(4096))
        if numbers & {signal.SIGTERM, signal.SIGINT} and self._shutdown_at is None:
            self._shutdown_at = time.monotonic()
            self._next_check = 0
        for pid, code in _guard.reap():
            if child := self._children.pop(pid, None):
                self._on_exit(child, code)

    def _on_exit(self, child: _Child, code: int) -> None:
        child.stream.receive()  # the signal can overtake the last answer
        child.stream.close()
        fault = _print_fault(child)
        child.faults.close()
        overdue = time.monotonic() >= child.kill_at
        ending = "took too long and was killed" if overdue else _describe_exit(code)
        if child.request:
            job = Job(child.request.message.headers)
            log_to_stderr(f"job {job.id!r} failed in attempt {job.attempt}: its process {ending}", job)
            reason = with_doubt(f"the job's process {ending}", job.headers)
            # The sidecar would take a broken connection for a crash of the whole worker.
            child.request.sidecar.send(_own_answer(500, reason, *_last_log(child, job, fault)))
        elif child.stopping:
            return
        elif child.started:
            log_to_stderr(f"an idle process {ending}")
            self._next_fork = time.monotonic() + _CHECK_SECONDS  # its successor may end in the same way
        else:
            self._on_failed_start(_cause_of_failed_start(child, ending), child.began)

    def _check(self, child: _Child, now: float) -> None:
        if now >= child.kill_at:
            os.kill(child.guard, _guard.KILL)
        elif child.request is None:
            if not self._takes_jobs:
                child.stop(_EXIT_GRACE)
        elif self._shutdown_at is not None and now >= self._shutdown_at + JOB_SECONDS:
            child.stop(_TIMEOUT_GRACE)
        elif now >= child.request.arrived + _CHECK_SECONDS:
            _send_tail(child, child.request)
            if grace := _grace_if_over(child.request):
                child.stop(grace)


def _cause_of_failed_start(child: _Child, ending: str) -> str:
    _, tail = child.tail.read()
    if tail.startswith(INCOMPLETE):
        return tail.removeprefix(INCOMPLETE).decode()
    if child.importing:
        return f"a starting process {ending} before it had loaded the program; {_LOADS_AGAIN}"
    return f"a starting process {ending}; check the startup hook, which runs in every process"


def _print_fault(child: _Child) -> str:
    """Passes faulthandler's report on to standard error, and returns it."""
    if report := child.faults.take():
        job = Job(child.request.message.headers) if child.request else None
        for line in report.splitlines():
            log_to_stderr(line, job)
    return report


def _last_log(child: _Child, job: Job, fault: str) -> list[tuple[bytes, bytes]]:
    """Returns the header that completes the log of a job whose process has died."""
    offset, tail = child.tail.read()
    if tail and not tail.endswith(b"\n"):
        tail += b"\n"
    header = log_header(offset, tail + summary_of_fault(fault))
    return [(b"workpulling-log", header)] if header and job._log.limit else []


def _send_tail(child: _Child, request: _Delivery) -> None:
    """A task that holds the GIL keeps its process from sending, and after its timeout the sidecar takes no log."""
    offset, tail = child.tail.read()
    if tail and (offset, tail) != child.sent_tail:
        with contextlib.suppress(ConnectionError):  # the next check sends it again
            _post(request, f"log?offset={offset}", tail)
            child.sent_tail = (offset, tail)


def _own_answer(status: int, reason: str, *headers: tuple[bytes, bytes]) -> bytes:
    """The reason quotes no payload, so the flow's status and logs may show it."""
    return encode_answer(Answer(status, headers=((b"workpulling-reason", reason.encode()), *headers)))


def _describe_exit(code: int) -> str:
    try:
        name = signal.Signals(-code if code < 0 else code - _guard.SIGNAL_BASE).name
    except ValueError:
        return f"exited with code {code}"
    return f"was ended by {name}" + (", perhaps for lack of memory" if name == "SIGKILL" else "")


def _grace_if_over(request: _Delivery) -> float | None:
    """Returns the seconds that the task has for its cleanup, or None while its attempt goes on."""
    if request.sidecar.closed:
        return _TIMEOUT_GRACE
    with contextlib.suppress(ConnectionError, ValueError):  # the next check asks again
        # Not /cancellation: that returns a drain notice only once, and the task needs it.
        status, body, _ = _post(request, "progress", b"{}")
        if status == http.HTTPStatus.GONE:
            return _TIMEOUT_GRACE
        if json.loads(body).get("cancelled"):
            return _CANCEL_GRACE
    return None


def _post(request: _Delivery, route: str, body: bytes) -> Response:
    """Keeps no connection, because later children would inherit it."""
    with contextlib.closing(ConnectionPool(request.message.headers["workpulling-job-url"])) as pool:
        return pool.send(Request("POST", route, body=body, timeout=1))

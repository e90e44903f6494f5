"""A child of the supervisor. It runs the startup hook, and then one job at a time."""

import asyncio
import atexit
import importlib
import marshal
import os
import signal
import socket
import sys
from typing import NoReturn, Protocol, runtime_checkable

from . import _interpreter
from ._answer import REPLACE_WORKER, Answer
from ._blueprint import Blueprint, Incomplete
from ._crash_log import SharedTail, redirect_faults_from_stderr, send_faults_to
from ._errors import Cancelled
from ._forking import flush_reports
from ._interpreter import Handover
from ._job import Job, log, only_job, running
from ._logs import prepare_output
from ._process import restore_signals_in_children, threads
from ._stream import FRAME_LENGTH, encode_answer, encode_frame, read_frame
from ._task_table import Declaration

try:
    _new_loop = importlib.import_module("uvloop").new_event_loop
except ImportError:
    _new_loop = asyncio.new_event_loop

LOADED = b"loaded"
"""Is the tail of a child that has loaded the program, until its first job."""
INCOMPLETE = b"incomplete:"
"""Begins the tail of a child that lacks the service or a task. The cause and the remedy follow."""


@runtime_checkable
class JobService(Protocol):
    """What a supervisor and its children need of a Worker or an App."""

    _async_handlers: set[bool]

    def _declarations(self) -> dict[str, Declaration] | None: ...
    def _handler_names(self) -> list[str]: ...
    def _start_plain(self) -> None: ...
    async def _start_serving(self) -> None: ...
    async def _serve_job(self, body: bytes, job: Job) -> Answer: ...


def run_child(service: JobService, handover: Handover) -> NoReturn:
    """Does not return, because the rest of the program is the supervisor's."""
    _serve_one_of([service], _receive_blueprint(handover), handover)


def run_loaded_child() -> NoReturn:
    """Serves the jobs of a program that has not called run, because that call is in its __main__ block."""
    handover = _interpreter.handover
    assert handover is not None
    blueprint = _receive_blueprint(handover)
    blueprint.adopt_surroundings(_interpreter.first_environment)
    prepare_output()
    _serve_one_of([held for held in blueprint.held_values() if isinstance(held, JobService)], blueprint, handover)


def _receive_blueprint(handover: Handover) -> Blueprint:
    if handover.pid != os.getpid():  # as another supervisor, it would start processes without end
        sys.exit("processes=True loads the program again, so a subprocess must not call run; pass preload=True")
    return Blueprint(*read_frame(handover.supervisor))


def _serve_one_of(candidates: list[JobService], blueprint: Blueprint, handover: Handover) -> NoReturn:
    try:
        service = blueprint.choose(candidates)
    except Incomplete as error:
        report = INCOMPLETE + str(error).encode()
        SharedTail(handover.tail).write(len(report), report)
        os._exit(1)
    os._exit(_Runner(service, handover).run())


class _Runner:
    def __init__(self, service: JobService, handover: Handover) -> None:
        self._service = service
        self._supervisor = socket.socket(fileno=handover.supervisor)
        self._tail = SharedTail(handover.tail)
        self._fault_pipe = handover.fault_pipe
        self._is_async = all(service._async_handlers)
        self._job: Job | None = None
        self._exiting = False
        self._exit_code = 0

    def run(self) -> int:
        """Returns the exit code."""
        self._tail.write(0, LOADED)
        send_faults_to(self._fault_pipe)
        restore_signals_in_children()
        self._loop: asyncio.AbstractEventLoop = _new_loop()
        try:
            signal.signal(signal.SIGTERM, self._on_sigterm)
            self._service._start_plain()
            if self._is_async:
                self._run_loop()
            else:
                threads.lend(self._run_loop)
        except BaseException as error:
            self._fail(error)
        self._exiting = True
        atexit._run_exitfuncs()
        flush_reports()
        return self._exit_code

    def _run_loop(self) -> None:
        try:
            self._loop.run_until_complete(self._serve())  # asyncio.run would wait for a task's stuck threads
        except BaseException as error:
            self._fail(error)

    def _fail(self, error: BaseException) -> None:
        if not self._exiting:
            log.error("a process of the worker has failed", exc_info=error)
            self._exit_code = 1

    async def _serve(self) -> None:
        await self._service._start_serving()
        redirect_faults_from_stderr(self._fault_pipe)  # the startup hook may have enabled faulthandler
        reader, writer = await asyncio.open_unix_connection(sock=self._supervisor)
        writer.transport.set_write_buffer_limits(0)  # drain then waits for the last byte
        writer.write(encode_frame(b"", 0, False))  # says that this child is ready
        while not self._exiting:
            (length,) = FRAME_LENGTH.unpack(await reader.readexactly(FRAME_LENGTH.size))
            writer.write(await self._run_job(*marshal.loads(await reader.readexactly(length))))
            await writer.drain()

    async def _run_job(self, headers: dict[str, str], body: bytes) -> bytes:
        """Returns the frame of the answer."""
        self._job = job = Job(headers)
        only_job[:] = [job]
        job._log.mirror = self._tail.write
        answer = await asyncio.create_task(self._service._serve_job(body, job))  # with its own context variables
        if job._cancelled and answer.status == 500:  # the traceback shows where a task that timed out was waiting
            log.warning("job %r was stopped in attempt %d", job.id, job.attempt, exc_info=answer.error)
        # An interrupted task may have left locks, threads or subprocesses behind.
        is_last = job._cancelled or job._replaces_worker
        if is_last:
            self._exiting = True
            answer = answer._replace(headers=tuple(field for field in answer.headers if field != REPLACE_WORKER))
        self._job = None
        return encode_frame(encode_answer(answer), answer.status, is_last)

    def _on_sigterm(self, *_: object) -> None:
        if self._exiting:
            return
        self._exiting = True
        job = self._job
        if job is None:
            sys.exit()
        job._note_interruption()  # the signal also ends the task's subprocesses
        in_plain_task = not self._is_async and running.get() is job
        if not in_plain_task:
            self._loop.call_soon_threadsafe(job._cancel)
        elif not _is_cleaning_up():
            job._cancelled = True  # Job._cancel takes a lock, which the interrupted code may hold
            raise Cancelled("the job was cancelled, or the attempt has ended")


def _is_cleaning_up() -> bool:
    """Reports whether the task already handles Cancelled, such as that of a progress report."""
    error = sys.exception()
    while error is not None and not isinstance(error, Cancelled):
        error = error.__context__
    return error is not None

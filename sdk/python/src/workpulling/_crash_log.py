"""What the supervisor can read of a job's log when the job's process cannot send it: the tail, and a fault's traceback.

Both pass through memory, so the file system may be read-only.
"""

import ctypes
import faulthandler
import gc
import io
import mmap
import os
import selectors
import struct
import sys

from ._answer import OWN_FRAME

_MAX_TAIL_BYTES = 32 << 10
_SLOT_HEAD = struct.Struct("QQ")  # the size of the log, and that of its tail
_SLOT_BYTES = _SLOT_HEAD.size + _MAX_TAIL_BYTES
_MEMORY_BYTES = 2 * _SLOT_BYTES + 8  # ends with the number of writes
_MFD_CLOEXEC = 1
_MAX_REPORT_BYTES = 1 << 20
_SUMMARY_BYTES = 1024


def tail_memory() -> io.FileIO:
    """Returns a file in memory, because an anonymous mapping would not reach a fresh interpreter."""
    # Builds of Python for an old C library lack os.memfd_create.
    descriptor = ctypes.CDLL(None, use_errno=True).memfd_create(b"workpulling-log", _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    memory = io.FileIO(descriptor, "r+")
    memory.truncate(_MEMORY_BYTES)
    return memory


class SharedTail:
    """Has two slots, so that a kill during a write leaves the previous tail whole. Neither side ever waits."""

    def __init__(self, memory: int) -> None:
        """memory is the descriptor of a tail_memory. The caller can then close it."""
        self._slots = mmap.mmap(memory, _MEMORY_BYTES)
        self._writes = memoryview(self._slots)[2 * _SLOT_BYTES :].cast("Q")

    def write(self, size: int, tail: bytes) -> None:
        writes = self._writes[0] + 1
        tail = tail[-_MAX_TAIL_BYTES:]
        slot = _SLOT_HEAD.pack(size, len(tail)) + tail
        start = writes % 2 * _SLOT_BYTES
        self._slots[start : start + len(slot)] = slot
        self._writes[0] = writes

    def read(self) -> tuple[int, bytes]:
        """Returns the tail's offset and the tail, or nothing if the writer has interfered."""
        writes = self._writes[0]
        start = writes % 2 * _SLOT_BYTES
        slot = self._slots[start : start + _SLOT_BYTES]
        if self._writes[0] != writes:
            return 0, b""
        size, length = _SLOT_HEAD.unpack_from(slot)
        return size - length, slot[_SLOT_HEAD.size :][:length]


class FaultPipe:
    """Carries what faulthandler writes in a child to the supervisor."""

    def __init__(self, selector: selectors.BaseSelector) -> None:
        reader, self.writer = os.pipe()
        os.set_blocking(reader, False)
        self._reader = io.FileIO(reader)
        self._selector = selector
        self._received = b""
        selector.register(self._reader, selectors.EVENT_READ, self._receive)

    def _receive(self) -> None:
        if self._reader.closed:
            return
        part = self._reader.read(_MAX_REPORT_BYTES)
        if part == b"":
            self.close()
        elif part:
            self._received = (self._received + part)[:_MAX_REPORT_BYTES]

    def take(self) -> str:
        self._receive()
        report = self._received.decode(errors="replace")
        self._received = b""
        return report

    def close(self) -> None:
        if not self._reader.closed:
            self._selector.unregister(self._reader)
            self._reader.close()


def send_faults_to(pipe: int) -> None:
    """Redirects faulthandler, which has only one output, unless the app may have given it a file of its own."""
    enabled_by_option = sys.flags.dev_mode or "faulthandler" in sys._xoptions or os.environ.get("PYTHONFAULTHANDLER")
    if not faulthandler.is_enabled() or (enabled_by_option and not _fault_descriptors()):
        faulthandler.enable(file=pipe)
    redirect_faults_from_stderr(pipe)
    child = os.getpid()
    # A process that a task forks can crash during another job. Its own children inherit the change.
    os.register_at_fork(after_in_child=lambda: os.getppid() == child and os.dup2(2, pipe, inheritable=False))


def redirect_faults_from_stderr(pipe: int) -> None:
    if _fault_descriptors() == {2}:
        faulthandler.enable(file=pipe)


def _fault_descriptors() -> set[int]:
    """faulthandler does not tell its files, but before Python 3.14 the collector sees them."""
    return {held.fileno() for held in gc.get_referents(faulthandler) if isinstance(held, io.IOBase) and not held.closed}


def summary_of_fault(report: str) -> bytes:
    """Returns the fault and the innermost frames of its thread, because all threads would fill the job's log."""
    fault, *sections = report.split("\n\n")
    stack = next((section for section in sections if section.startswith("Current thread")), "")
    summary = b""
    for line in (*fault.splitlines(), *stack.splitlines()):
        if not line.startswith(OWN_FRAME):
            summary += f"{line}\n".encode()
    return summary[: summary.rfind(b"\n", 0, _SUMMARY_BYTES) + 1]

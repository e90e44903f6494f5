"""The process between the supervisor and a child, which ends everything that the child has started.

The child cannot do that itself, because it may have crashed or hold the GIL, and the supervisor may have been killed.
"""

import contextlib
import ctypes
import os
import signal
import socket
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path

KILL = signal.SIGHUP
"""Makes a guard kill its child. It passes SIGTERM on."""
SIGNAL_BASE = 128
"""A guard exits with its child's code, or like a shell with this plus the number of the fatal signal."""

_SIGNALS = {KILL, signal.SIGTERM, signal.SIGCHLD}
_PR_SET_PDEATHSIG = 1
_PR_SET_CHILD_SUBREAPER = 36
_libc = ctypes.CDLL(None, use_errno=True)


def spawn(work: Callable[[], int], connection: socket.socket, close_inherited: Callable[[], None]) -> int:
    """Runs work in a child, which alone keeps the connection. It returns the pid of the child's guard."""

    def guard() -> int:
        close_inherited()
        _prctl(_PR_SET_CHILD_SUBREAPER, 1)  # orphans come here, even after setsid
        pid = _fork(child, signal.SIGKILL)
        connection.close()
        code = _wait_for(pid)
        _kill_descendants()
        return code if code >= 0 else SIGNAL_BASE - code

    def child() -> int:
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD):
            signal.signal(number, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
        return work()

    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)  # they stay pending until the guard waits for them
    try:
        return _fork(guard, KILL)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def reap() -> Iterator[tuple[int, int]]:
    """Yields the pid and the exit code of each process that has ended, including adopted orphans."""
    with contextlib.suppress(ChildProcessError):
        while (ended := os.waitpid(-1, os.WNOHANG))[0]:
            yield ended[0], os.waitstatus_to_exitcode(ended[1])


def _fork(main: Callable[[], int], on_parent_death: int) -> int:
    parent = os.getpid()
    pid = os.fork()
    if pid:
        return pid
    try:
        os.setpgid(0, 0)
        _prctl(_PR_SET_PDEATHSIG, on_parent_death)
        if os.getppid() == parent:  # otherwise it has died too early for that signal
            os._exit(main())
    except BaseException:
        traceback.print_exc()
    finally:
        os._exit(1)  # the rest of the stack is the parent's program


def _prctl(option: int, value: int) -> None:
    if _libc.prctl(option, ctypes.c_ulong(value), 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), "processes=True needs the system call prctl; allow it, or use threads")


def _wait_for(child: int) -> int:
    while child not in (codes := dict(reap())):
        number = signal.sigwait(_SIGNALS)
        if number == KILL:
            os.kill(child, signal.SIGKILL)
        elif number == signal.SIGTERM:
            # The child comes first, or its task could take the end of a subprocess for success.
            os.kill(child, signal.SIGTERM)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child, signal.SIGTERM)
    return codes[child]


def _kill_descendants() -> None:
    """Kills one generation at a time, and adopts the next, until waitpid finds no child."""
    with contextlib.suppress(ChildProcessError):
        while True:
            if os.waitpid(-1, os.WNOHANG)[0]:
                continue
            for pid in filter(str.isdigit, os.listdir("/proc")):
                with contextlib.suppress(OSError):
                    if b"\nPPid:\t%d\n" % os.getpid() in Path("/proc", pid, "status").read_bytes():
                        os.kill(int(pid), signal.SIGKILL)
            signal.sigtimedwait([signal.SIGCHLD], 0.1)

"""Starts a fresh interpreter, which loads the program and becomes a child of the supervisor.

A program can change its environment and directory as it loads, so the interpreter gets those that it started with.
"""

import contextlib
import os
import stat
import sys
import traceback
from pathlib import Path
from typing import NamedTuple, NoReturn

from . import _command_line

_VARIABLE = "WORKPULLING_CHILD"
_PACKAGE = __name__.rpartition(".")[0]
_LOAD = f"import sys; sys.path.insert(0, sys.argv[1]); import _loader; sys.modules.pop('_loader').main({_PACKAGE!r})"
_SDK_DIRECTORY = os.path.dirname(os.path.abspath(__file__))
# The __main__ block of manage.py or flask is the only way to the app.
_LAUNCHERS = ("django.core.management", "flask.cli")


class Handover(NamedTuple):
    """The process that the supervisor has started, and the descriptors that it has passed."""

    pid: int
    supervisor: int
    tail: int
    fault_pipe: int

    @property
    def descriptors(self) -> tuple[int, ...]:
        return self.supervisor, self.tail, self.fault_pipe


def execute(passed: Handover) -> NoReturn:
    for descriptor in passed.descriptors:
        os.set_inheritable(descriptor, True)
    _reopen_stdin()
    if _directory is not None:
        os.chdir(_directory)
    environment = first_environment | {_VARIABLE: " ".join(map(str, passed))}
    os.execve(sys.executable, [sys.executable, *_arguments()], environment)


def _arguments() -> list[str]:
    if any(frame.f_globals.get("__name__") in _LAUNCHERS for frame, _ in traceback.walk_stack(sys._getframe())):
        return sys.orig_argv[1:]
    options, kind, target, arguments = _command_line.parse(sys.orig_argv[1:])
    return [*options, "-c", _LOAD, _SDK_DIRECTORY, kind, target, *arguments]


def _reopen_stdin() -> None:
    """A file can be read again. A pipe would give each process another part, and a terminal would stop it."""
    with contextlib.suppress(OSError):  # it is closed
        is_file = stat.S_ISREG(os.fstat(0).st_mode)
        with open("/proc/self/fd/0" if is_file else os.devnull, "rb") as source:
            os.dup2(source.fileno(), 0)


def _take_handover() -> Handover | None:
    """Keeps the variable and the descriptors from the program's subprocesses."""
    if not (text := os.environ.pop(_VARIABLE, "")):
        return None
    taken = Handover(*map(int, text.split()))
    if taken.pid == os.getpid():
        for descriptor in taken.descriptors:
            os.set_inheritable(descriptor, False)
    return taken


def _first_environment() -> dict[str, str]:
    """os.environ may have changed already. opentelemetry-instrument removes itself from PYTHONPATH, for example."""
    with contextlib.suppress(OSError, ValueError):  # setproctitle overwrites the entries
        entries = os.fsdecode(Path("/proc/self/environ").read_bytes()).split("\0")[:-1]
        return dict(entry.split("=", 1) for entry in entries)
    return dict(os.environ)


def _first_directory() -> str | None:
    """The program may have left it already, but Python has used it to find the program."""
    try:
        current = os.getcwd()
    except OSError:  # it has been deleted
        return None
    main = sys.modules.get("__main__")
    script = getattr(main, "__file__", None) or ""
    for argument in sys.orig_argv[1:]:
        if script == argument:
            return current
        if script.endswith(f"/{argument}"):
            return script.removesuffix(argument)
    spec = getattr(main, "__spec__", None)
    added_by_option_m = spec is not None and spec.name != "__main__" and not sys.flags.safe_path
    return sys.path[0] if added_by_option_m and current not in sys.path else current


handover = _take_handover()
"""Is None unless a supervisor has started this program."""
first_environment = _first_environment()
_directory = _first_directory()

"""Loads the worker's program in a child as Python would run it, but under a name that skips its __main__ block.

The child imports this file on its own, so that the program still comes before the SDK and what that imports. runpy
would not leave the program in sys.modules["__main__"], where pickle and multiprocessing look for its classes.
"""

import builtins
import importlib.machinery
import importlib.util
import os
import sys
from types import CodeType, ModuleType

_NAME = "__mp_main__"  # multiprocessing gives the program this name too, so it can unpickle what a task sends it


def main(package: str) -> None:
    """Takes from sys.argv the SDK's directory, and a program as _command_line.parse returns it."""
    _, sdk, kind, target, *arguments = sys.argv
    del sys.path[: 1 if sys.flags.safe_path else 2]  # the entries of the SDK and of the option -c
    sys.argv[:] = [target if kind == "script" else kind, *arguments]
    program = sys.modules["__main__"] = sys.modules[_NAME] = ModuleType(_NAME)
    vars(program)["__builtins__"] = builtins
    exec(_prepare(program, kind, target), vars(program))  # does not return if the program calls run

    sys.path.append(os.path.dirname(sdk))  # the program may not have imported the SDK
    importlib.import_module(f"{package}._child").run_loaded_child()


def _prepare(program: ModuleType, kind: str, target: str) -> CodeType:
    """Sets the program's attributes and the start of sys.path, and returns its code."""
    if kind == "-m":
        _search_first(os.getcwd())
        spec = importlib.util.find_spec(target)
        if spec is not None and spec.submodule_search_locations is not None:
            spec = importlib.util.find_spec(f"{target}.__main__")
        if spec is None:
            sys.exit(f"No module named {target}")
        sys.argv[0] = spec.origin or target
        return _prepare_module(program, spec)
    if kind != "script":
        _search_first("")
        source, name = (target, "<string>") if kind == "-c" else (sys.stdin.read(), "<stdin>")
        return compile(source, name, "exec", dont_inherit=True)

    path = os.path.join(os.getcwd(), target)
    if spec := importlib.machinery.PathFinder.find_spec("__main__", [path]):  # a directory or a zip file
        sys.path.insert(0, path)
        return _prepare_module(program, spec)
    _search_first(os.path.dirname(os.path.realpath(path)))
    program.__file__ = path
    if path.endswith(".pyc"):
        return _code_of(importlib.machinery.SourcelessFileLoader(_NAME, path), _NAME)
    with open(path, "rb") as file:
        return compile(file.read(), path, "exec", dont_inherit=True)


def _search_first(directory: str) -> None:
    if not sys.flags.safe_path:
        sys.path.insert(0, directory)


def _prepare_module(program: ModuleType, spec: importlib.machinery.ModuleSpec) -> CodeType:
    vars(program).update(__spec__=spec, __file__=spec.origin, __loader__=spec.loader, __package__=spec.parent)
    return _code_of(spec.loader, spec.name)


def _code_of(loader: object, name: str) -> CodeType:
    code: CodeType = loader.get_code(name)  # type: ignore[attr-defined]  # Python could not have run it otherwise
    return code

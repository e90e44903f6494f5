"""Python loads `python3 shop.py` a second time for `from shop import app`, which would make a second App."""

import importlib.util
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType


def make_importable() -> None:
    """Lets an import of the main program's own name return the running program."""
    main = sys.modules["__main__"]
    spec = getattr(main, "__spec__", None)  # set by python3 -m
    name = spec.name if spec else Path(getattr(main, "__file__", "")).stem
    if name in sys.modules:
        return
    if spec is None and name.isidentifier():
        spec = importlib.util.find_spec(name)
    if spec is not None and _is_main_file(spec.origin):
        sys.modules[name] = main
        if spec.parent in sys.modules:
            vars(sys.modules[spec.parent]).setdefault(name.rpartition(".")[2], main)


def other_copies(value: object) -> Iterator[tuple[str, object]]:
    """For a variable of the main program, yields the name of each other copy of the program, and its value there."""
    main = sys.modules["__main__"]
    for variable in [name for name, held in vars(main).items() if held is value]:
        for name, module in list(sys.modules.items()):
            # Reading an attribute of a lazy module, which has another type, would load it.
            if type(module) is ModuleType and module is not main and _is_main_file(vars(module).get("__file__")):
                yield name, vars(module).get(variable)


def _is_main_file(path: str | None) -> bool:
    main = getattr(sys.modules["__main__"], "__file__", None)
    return bool(path and main and os.path.abspath(path) == os.path.abspath(main))

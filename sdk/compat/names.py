"""Prints what programs can use of the SDK on PYTHONPATH, one fact on each line. names.ts is the same.

test/compat demands that each line of a release is still printed, so a compatible change only adds lines.
"""

import dis
import importlib.util
import inspect
import typing
from collections.abc import Callable, Iterator

import workpulling
import workpulling.testing

# Programs receive instances of these classes, and never construct them.
RETURNED_ONLY = {
    "AsyncBatchHandle",
    "AsyncJobHandle",
    "AsyncResults",
    "BatchHandle",
    "JobHandle",
    "PreparedJob",
    "Results",
    "Task",
    "Worker",
}


def is_public(name: str) -> bool:
    return not name.startswith("_") or name.endswith("__")


def parameters(path: str, function: Callable[..., object]) -> Iterator[str]:
    required = total = 0
    for position, parameter in enumerate(inspect.signature(function, eval_str=True).parameters.values()):
        if parameter.kind is parameter.VAR_POSITIONAL:
            continue
        if parameter.kind is parameter.VAR_KEYWORD:
            for options in typing.get_args(parameter.annotation):  # of Unpack[a TypedDict]
                yield from (f"{path}({name}=)" for name in options.__annotations__)
                yield from (f"{path}({name}=) is optional" for name in options.__optional_keys__)
            continue
        is_optional_keyword = parameter.kind is parameter.KEYWORD_ONLY and parameter.default is not parameter.empty
        if not is_optional_keyword:  # its own lines say when it is removed
            total += 1
        name = "" if parameter.kind is parameter.POSITIONAL_ONLY else f"{parameter.name}="
        if name:
            yield f"{path}({name})"
        if parameter.kind is not parameter.KEYWORD_ONLY:
            yield f"{path}({name}) is argument {position}"
        if parameter.default is parameter.empty:
            required += 1
        else:
            yield f"{path}({name}) is optional"
    # A new required parameter removes the first of these lines.
    yield from (f"{path} takes {count} arguments" for count in range(required, total + 1))
    yield f"{path} is {'async' if inspect.iscoroutinefunction(function) else 'not async'}"


def members(path: str, kind: type) -> Iterator[str]:
    for base in kind.__mro__:
        if is_public(base.__name__):
            yield f"{path} is a {base.__name__}"
        if not base.__module__.startswith("workpulling"):
            continue
        attributes = set(inspect.get_annotations(base))
        for name, member in vars(base).items():
            if inspect.isfunction(member) and name == "__init__":
                attributes |= {step.argval for step in dis.get_instructions(member) if step.opname == "STORE_ATTR"}
                if kind.__name__ not in RETURNED_ONLY:
                    yield from parameters(path, member)
            elif not name.startswith("_"):
                attributes.add(name)
                if inspect.isfunction(member):
                    yield from parameters(f"{path}.{name}", member)
            elif inspect.isfunction(member):
                attributes.add(name)  # such as __enter__
        yield from (f"{path}.{name}" for name in attributes if is_public(name))


for module in workpulling, workpulling.testing:
    for exported in module.__all__:
        qualified, value = f"{module.__name__}.{exported}", getattr(module, exported)
        print(qualified)
        if inspect.isclass(value):
            print(*members(qualified, value), sep="\n")
        elif inspect.isfunction(value):
            print(*parameters(qualified, value), sep="\n")

# Only Kombu uses the transport's members.
if importlib.util.find_spec("workpulling.celery"):
    for exported in importlib.import_module("workpulling.celery").__all__:
        print(f"workpulling.celery.{exported}")
    for scheme in importlib.import_module("kombu.transport").TRANSPORT_ALIASES:
        print(f"broker {scheme}://")

"""Reads what a handler takes."""

import contextlib
import functools
import inspect
import sys
import types
import typing
from collections.abc import Callable
from typing import Any

from ._codec import Decoder, payload_decoder
from ._job import Job

Handler = Callable[..., object]


def signature_of(handler: Handler) -> inspect.Signature:
    """Leaves annotations that are strings unresolved."""
    if inspect.isgeneratorfunction(handler) or inspect.isasyncgenfunction(handler):
        raise TypeError(f"{handler!r} yields, but a job has one result; return it, and report with job.progress")
    if sys.version_info >= (3, 14):  # it would evaluate every annotation
        import annotationlib

        return inspect.signature(handler, annotation_format=annotationlib.Format.FORWARDREF)
    return inspect.signature(handler)


def resolve(annotation: object, handler: Handler) -> Any:
    """Evaluates one annotation, because the others may exist only for type checkers."""
    function = inspect.unwrap(handler.func if isinstance(handler, functools.partial) else handler)
    names = getattr(function, "__globals__", None) or getattr(inspect.getmodule(function), "__dict__", {})
    holder = types.SimpleNamespace(__annotations__={"value": annotation})
    return typing.get_type_hints(holder, names, include_extras=True)["value"]


class PayloadDecoder:
    """Decodes payloads by a handler's annotation, which can name a class further down in its module."""

    def __init__(self, annotation: object, handler: Handler, batched: bool) -> None:
        self._annotation = annotation
        self._handler = handler
        self._batched = batched
        self._decode: Decoder | None = None
        with contextlib.suppress(NameError):  # any other fault is reported where the handler is defined
            self.resolve()

    def resolve(self) -> Decoder:
        if self._decode is None:
            try:
                annotation = resolve(self._annotation, self._handler)
            except NameError as error:
                error.add_note(f"The payload of {self._handler!r} needs a type that its module has at run time.")
                raise
            if self._batched:
                annotation = next(iter(typing.get_args(annotation)), inspect.Parameter.empty)
            self._decode = payload_decoder(annotation)
        return self._decode

    def __call__(self, body: bytes, content_type: str) -> object:
        return self.resolve()(body, content_type)


def _excludes_job(annotation: Any, batched: bool) -> bool:
    """Is false in case of doubt."""
    origin, members = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if origin is typing.Annotated:
        return _excludes_job(members[0], batched)
    if origin in (typing.Union, types.UnionType):
        return all(_excludes_job(member, batched) for member in members)
    if isinstance(origin, typing.NewType):
        return _excludes_job(origin.__supertype__, batched)
    if origin is typing.Literal or typing.is_typeddict(origin):
        return True
    if (
        not isinstance(origin, type)
        or origin in (Any, inspect.Parameter.empty)
        or getattr(origin, "_is_protocol", False)
    ):
        return False
    if batched and issubclass(list, origin):
        return any(_excludes_job(member, False) for member in members)
    return not issubclass(Job, origin) and not issubclass(origin, Job)


def parameters_of(handler: Handler, batched: bool) -> tuple[Decoder, Callable[[object, object], Callable[[], object]]]:
    """Returns the decoder of a handler's payload, and a function that binds a payload and a job to it."""
    parameters = list(signature_of(handler).parameters.values())
    others = parameters[1:]
    # An optional parameter, as in def resize(image, width=100), is the job only by its name.
    for_job = [p for p in others if p.kind != p.VAR_KEYWORD and (p.default is p.empty or p.name in ("job", "jobs"))]
    if not parameters or parameters[0].kind > inspect.Parameter.VAR_POSITIONAL or len(for_job) > 1:
        raise TypeError(f"{handler!r} must take a payload, and may take a job; for several arguments, use App.task")
    for parameter in for_job:
        try:
            annotation = resolve(parameter.annotation, handler)
        except Exception:  # it exists only for type checkers
            continue
        if _excludes_job(annotation, batched):
            value = "a list of Job" if batched else "the Job"
            raise TypeError(
                f"the parameter {parameter.name} of {handler!r} would receive {value}, which its annotation excludes; "
                "take one payload, or use App.task for several arguments"
            )

    def bind(payload: object, job: object) -> Callable[[], object]:
        if not for_job:
            return functools.partial(handler, payload)
        if for_job[0] is others[0] and for_job[0].kind != inspect.Parameter.KEYWORD_ONLY:
            return functools.partial(handler, payload, job)
        return functools.partial(handler, payload, **{for_job[0].name: job})

    return PayloadDecoder(parameters[0].annotation, handler, batched), bind

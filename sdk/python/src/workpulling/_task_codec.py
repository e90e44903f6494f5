"""Carries a task's arguments as a JSON object of their names, and its result, by the function's annotations."""

import contextlib
import json
import typing
from collections.abc import Callable, Hashable, Iterator, Mapping
from typing import Any

from . import _codec
from ._errors import Reject, ResultUnavailable, WorkpullingError
from ._job import Job, log
from ._losses import loss
from ._per_value import ABSENT, per_value
from ._signature import resolve, signature_of
from ._task_table import Parameters
from ._values import Converter, difference

_RESULT = "return"  # no parameter can have this name
# Ends the content type of a result that the annotation cannot restore. Other readers take its JSON as it is.
_CONVERTED = "; converted=true"
_UNDECLARED_TYPE = (
    "JSON does not tell the type of a part of the result, which the worker's log names; "
    "annotate the task with a dataclass or a model that gives that part one type, and read the result again "
    "(a dict, a TypedDict or a union with str is not enough)"
)
_decode_object = _codec.payload_decoder(dict)


class UnknownArgument(Exception):
    """The job has an argument that this revision of its task lacks."""


class TaskCodec:
    def __init__(self, function: Callable[..., object], name: str, per: str | None = None) -> None:
        self.name = name
        self._function = function
        self._signature = signature_of(function)
        self._named = dict(self._signature.parameters)
        self._rest: str | None = None  # the name of **kwargs
        for parameter in self._signature.parameters.values():
            if parameter.kind in (parameter.POSITIONAL_ONLY, parameter.VAR_POSITIONAL):
                raise TypeError(
                    f"the arguments of task {name} travel by name, so it cannot have *args or /; take a list"
                )
            if parameter.kind is parameter.VAR_KEYWORD:
                self._rest = self._named.pop(parameter.name).name
        self._required = [name for name, parameter in self._named.items() if parameter.default is parameter.empty]
        if per is not None and per not in list(self._named):
            raise ValueError(f"task {name} has no parameter {per!r} for per; it has {', '.join(self._named) or 'none'}")
        # The producer knows no defaults, and would count a call that leaves this one out apart from one that passes it.
        self._sent_defaults = {} if per is None or per in self._required else {per: self._named[per].default}
        self._per = per
        self._converters: dict[str, Converter] = {}
        self._has_reported_conversion = False
        # Later, a test's freezegun may have replaced the class datetime, which Pydantic then does not recognize.
        with contextlib.suppress(Exception):  # the first use tries again, and reports the fault
            self.converters()

    def converters(self) -> dict[str, Converter]:
        """Reads the annotations, or raises TypeError. They can name a class that is defined after the task."""
        if self._converters:
            return self._converters
        parameters, converters = self._signature.parameters, {}
        for name in (*parameters, _RESULT):
            path = f"the {'result' if name == _RESULT else 'parameter ' + name} of task {self.name}"
            written = self._signature.return_annotation if name == _RESULT else parameters[name].annotation
            try:
                annotation = resolve(written, self._function)
            except NameError as error:
                raise TypeError(f"{path} has a type that its module lacks at run time: {error}") from None
            if annotation is Job:
                raise TypeError(f"{path} cannot be the job; call current_job() in the task")
            converters[name] = Converter(annotation, path)
        self._converters = converters
        return converters

    def check_takes_calls_of(self, other: "TaskCodec") -> None:
        """Raises TypeError if a payload of the other task may not fit this one, which is its failure task."""
        if fault := next(self._misfits(other), None):
            raise TypeError(f"the failure task {self.name} receives the arguments of task {other.name}, so {fault}")

    def _misfits(self, other: "TaskCodec") -> Iterator[str]:
        if self._rest is None:
            yield from (f"give it the parameter {name}" for name in other._named if name not in self._named)
            if other._rest is not None:
                yield f"give it **{other._rest}"
        always_sent = {*other._required, *other._sent_defaults}
        yield from (f"give its parameter {name} a default" for name in self._required if name not in always_sent)
        for name in self._sent_defaults.keys() - always_sent:
            if self._converters and self._misses_lock(name, {}, ABSENT):
                yield f"make {name}, which is its per, a parameter of {other.name} without a default"
        for name in other._named:
            sent, taken = other._json_type(name), self._json_type(name)
            if sent and taken and sent is not taken and (sent, taken) != (int, float):
                yield f"annotate its parameter {name} with {sent.__name__} instead of {taken.__name__}"

    def _json_type(self, name: str) -> type | None:
        """Returns the outermost type of a parameter, if it is one of JSON's and is known already."""
        annotation = self._converters[name].annotation if name in self._converters else None
        outer = typing.get_origin(annotation) or annotation
        return next((kind for kind in (str, int, float, bool, list, dict) if outer is kind), None)

    def check_arity(self, count: int) -> None:
        self._signature.bind(*range(count))
        self.converters()

    def parameters(self) -> Parameters:
        optional = tuple(name for name in self._named if name not in self._required)
        return Parameters(tuple(self._required), optional, others=self._rest is not None)

    def _load(self, name: str, value: object, *, as_cell: bool = False) -> object:
        if value is None and name in self._named and self._named[name].default is None:  # as in size: int = None
            return None
        converter = self._converter(name)
        return converter.load_argument(value, name) if as_cell else converter.load(value, name)

    def _is_left_empty(self, name: str, value: object) -> bool:
        """Reports whether the value is an empty cell that stands for a default."""
        return value == "" and name not in self._required and not self._converter(name).fits(value)

    def _converter(self, name: str) -> Converter:
        return self.converters()[name if name in self._named else self._rest or name]

    def encode_call(self, args: tuple[object, ...], kwargs: Mapping[str, object] = {}) -> tuple[bytes, str]:
        """Raises TypeError unless the worker would receive equal arguments. Only the default of per is sent."""
        self.converters()  # a result that cannot be read is reported before its job is stored
        arguments = self._sent_defaults | self._signature.bind(*args, **kwargs).arguments
        if self._rest is not None:
            arguments |= arguments.pop(self._rest, {})
        payload = {name: self._dump_argument(name, value) for name, value in arguments.items()}
        return _codec.to_json(payload), _codec.JSON

    def _dump_argument(self, name: str, value: object) -> object:
        dump = read = value
        try:
            dump = self._converter(name).dump(value)
            read = json.loads(_codec.to_json(dump))
            fault = difference(value, self._load(name, read), name)
        except (TypeError, ValueError, RecursionError) as error:
            fault = str(error) if str(error).startswith(name) else f"{name}: {error}"
            if dump is value and read is not value:  # the error would name the type in JSON, not the caller's
                fault = difference(value, read, name) or fault
        if fault is None:
            return dump
        remedy = "convert the value, or annotate the parameter with its type"
        if lost := loss(value, dump, name):
            cause = f"JSON cannot hold {lost}"
        else:
            cause = _codec.why_unwritable(dump, name, remedy) or f"{fault}; {remedy}"
        raise _codec.ValueChanged(f"task {self.name} would not receive an equal argument: {cause}")

    def decode_call(self, body: bytes) -> dict[str, object]:
        payload: Any = _decode_object(body or b"{}", _codec.JSON)
        if self._rest is None and (unknown := payload.keys() - self._named.keys()):
            raise UnknownArgument(f"task {self.name} of this worker has no parameter {min(unknown)[:50]!r}")
        if missing := [name for name in self._required if name not in payload]:
            # No rejection, because another revision may have a default for it.
            raise TypeError(f"the job lacks the argument {missing[0]} of task {self.name}")
        try:
            arguments = {
                name: self._load(name, value, as_cell=True)
                for name, value in payload.items()
                if not self._is_left_empty(name, value)
            }
            misses_lock = self._per is not None and self._misses_lock(self._per, arguments, per_value(body, self._per))
        except (ValueError, RecursionError) as error:
            raise Reject(f"the arguments of task {self.name} are not valid: {error}") from None
        if misses_lock:
            cause = "its annotation changes it" if self._per in payload else "the job leaves it out"
            raise Reject(
                f"task {self.name} cannot lock this value of {self._per}, because {cause}; "
                "submit it as the task's submit writes it"
            )
        return arguments

    def _misses_lock(self, per: str, arguments: dict[str, object], locked: Hashable) -> bool:
        """Reports whether submit would send an equal value of per under another lock than the job holds."""
        try:
            dump = self._dump_argument(per, (self._sent_defaults | arguments)[per])
        except _codec.ValueChanged:  # the job's own form may be the only one
            return False
        return per_value(_codec.to_json({per: dump}), per) != locked

    def dump_result(self, value: object) -> object:
        """Returns the value for _codec.encode, or raises ValueChanged if the caller would receive less."""
        converter = self.converters()[_RESULT]
        dump = value if isinstance(value, bytes) else converter.dump(value)
        if dump is None:
            return None
        try:
            result = _codec.Result(*_codec.encode(dump))
            received = self._load_result(_codec.decode_result(*result))
            conversion = difference(value, received, "result")
            if conversion is None:
                return result
            fault = difference(value, received, "result", as_declared=True)
        except Exception:
            # Either encode raises again, or the result does not fit the annotation. A caller in Python is told that,
            # and other readers can use the result.
            conversion = fault = None
        if lost := loss(value, dump, "result"):
            raise _codec.ValueChanged(f"JSON cannot hold {lost}")
        if fault:
            raise _codec.ValueChanged(f"{fault}; annotate the task with the type that it returns")
        if conversion is None or not converter.is_open:
            return dump
        if not self._has_reported_conversion:
            self._has_reported_conversion = True
            log.warning("task %s: %s; annotate the function with the type that it returns", self.name, conversion)
        return result._replace(content_type=result.content_type + _CONVERTED)

    def _load_result(self, value: object) -> object:
        converter = self.converters()[_RESULT]
        if value is None and converter.annotation is bytes:  # an empty body is no value
            return b""
        if isinstance(value, bytes) and bytes in (converter.annotation, *typing.get_args(converter.annotation)):
            return value
        return converter.load(value, "result")

    def load_outcome(self, outcome: _codec.Result | WorkpullingError, job_id: str) -> Any:
        """Is load_result for one of many jobs, whose error is a value."""
        if isinstance(outcome, WorkpullingError):
            return outcome
        try:
            return self.load_result(outcome, job_id)
        except ResultUnavailable as error:
            return error

    def load_result(self, result: _codec.Result, job_id: str) -> Any:
        try:
            if result.content_type.endswith(_CONVERTED) and self.converters()[_RESULT].is_open:
                raise TypeError(_UNDECLARED_TYPE)
            return self._load_result(_codec.decode_result(*result))
        except (TypeError, ValueError) as error:
            raise ResultUnavailable(
                f"the job {job_id} has succeeded, but task {self.name} returns another type: {error}", job_id=job_id
            ) from None

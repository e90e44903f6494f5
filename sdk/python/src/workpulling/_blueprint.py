"""What a child, which has not run the program's __main__ block, learns from the supervisor about its service."""

import os
import sys
from collections.abc import Iterator, Mapping
from types import ModuleType
from typing import NamedTuple, Protocol, TypeVar

_REMEDY = 'outside `if __name__ == "__main__":`, which the processes do not run, or pass preload=True'


class Service(Protocol):
    def _handler_names(self) -> list[str]: ...


S = TypeVar("S", bound=Service)


class Incomplete(Exception):
    """The child lacks the service or one of its tasks. The message has the remedy."""


class Blueprint(NamedTuple):
    """Holds only what marshal can write."""

    kind: str
    """The name of the service's class."""
    variables: list[tuple[str, str]]
    """The modules and the names of the variables that hold the service."""
    handlers: list[str]
    environment: dict[str, str]
    directory: str | None

    @classmethod
    def of(cls, service: Service) -> "Blueprint":
        try:
            directory = os.getcwd()
        except OSError:  # it has been deleted
            directory = None
        variables = list(_variables_holding(service))
        return cls(type(service).__name__, variables, service._handler_names(), dict(os.environ), directory)

    def held_values(self) -> list[object]:
        """Returns what the variables hold in this process."""
        return [vars(sys.modules[module]).get(name) for module, name in self.variables if sys.modules.get(module)]

    def choose(self, candidates: list[S]) -> S:
        """Returns the service that has every handler. The block may have assigned one of the variables again."""
        if not candidates:
            raise Incomplete(
                f"the worker's processes lack its {self.kind}; "
                f"assign it to a variable of a module, and create or import it {_REMEDY}"
            )
        missing = [set(self.handlers) - set(candidate._handler_names()) for candidate in candidates]
        if fewest := min(missing, key=len):
            others = f" and {len(fewest) - 1} more" if len(fewest) > 1 else ""
            raise Incomplete(
                f"the worker's processes lack the task {min(fewest)!r}{others}; define or import every task {_REMEDY}"
            )
        return candidates[missing.index(fewest)]

    def adopt_surroundings(self, first_environment: Mapping[str, str]) -> None:
        """Applies what the block has changed, as by load_dotenv. A variable that this process has changed stays."""
        for name in self.environment.keys() | os.environ.keys():
            if os.environ.get(name) != first_environment.get(name):
                continue
            if name in self.environment:
                os.environ[name] = self.environment[name]
            else:
                del os.environ[name]
        if self.directory is not None:
            os.chdir(self.directory)


def _variables_holding(value: object) -> Iterator[tuple[str, str]]:
    for module_name, module in list(sys.modules.items()):
        if type(module) is ModuleType:  # reading an attribute of a lazy module, which has another type, would load it
            yield from ((module_name, name) for name, held in list(vars(module).items()) if held is value)

"""Separates the interpreter's options from the program that it runs."""

from collections.abc import Sequence
from typing import NamedTuple


class CommandLine(NamedTuple):
    options: list[str]
    kind: str
    """Is "script", "-m", "-c", or "-" for standard input."""
    target: str
    """The script's path, the module's name or the code."""
    arguments: list[str]


def parse(words: Sequence[str]) -> CommandLine:
    """words follow the interpreter's name. Python has accepted them, so they are valid."""
    options: list[str] = []
    rest = list(words)
    while rest and rest[0].startswith("-") and rest[0] != "-":
        word = rest.pop(0)
        if word == "--":
            break
        if word == "--check-hash-based-pycs":
            options += [word, rest.pop(0)]
            continue
        # One word can hold several letters, and then the value of the last, as in -umshop.
        for index, letter in enumerate(word[1:], start=1):
            if letter not in "cmWX":
                options.append(f"-{letter}")
                continue
            value = word[index + 1 :] or rest.pop(0)
            if letter in "cm":
                return CommandLine(options, f"-{letter}", value, rest)
            options += [f"-{letter}", value]
            break
    if not rest or rest[0] == "-":
        return CommandLine(options, "-", "", rest[1:])
    return CommandLine(options, "script", rest[0], rest[1:])

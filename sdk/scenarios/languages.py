"""Serves or submits the tasks of test/sdk/languages_test.go. languages.ts is the same."""

import sys
from dataclasses import dataclass

from workpulling import App

role, flow = sys.argv[1:]
app = App(flow)


@dataclass
class Receipt:
    to: str
    copies: list[int]
    language: str


@app.task(attempts=2)
def send(to: str, copies: list[int]) -> Receipt:
    return Receipt(to, copies, "python")


@app.task
def echo(text: str) -> str:
    return text


@app.task
def ping() -> None:
    pass


def check(got: object, want: object) -> None:
    if got != want:
        sys.exit(f"got {got!r}, want {want!r}")


if role == "serve":
    app.run()
else:
    check(send.submit("Zoë", [1, 2]).result(), Receipt("Zoë", [1, 2], flow))
    for text in ["<café>\n", '"quoted"', "7", "null", ""]:
        check(echo.submit(text).result(), text)
    check(ping.submit().result(), None)

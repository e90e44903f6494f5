import datetime
import json
import random
from typing import Annotated

import pydantic
import pytest

from workpulling import App, Reject

DAY = datetime.datetime(2026, 10, 25)
BY_DAY_FIRST = pydantic.BeforeValidator(lambda text: datetime.datetime.strptime(text, "%d%m%Y"))


def read(annotation, cell):
    def function(value: annotation) -> None: ...

    return App("shop").task(function)._codec.decode_call(json.dumps({"value": cell}).encode())["value"]


@pytest.mark.parametrize(
    ("annotation", "cell", "want"),
    [
        (datetime.datetime, "20261025", DAY),
        (datetime.datetime, "2026-10-25 02:00:00+02", DAY.replace(tzinfo=datetime.UTC)),
        (datetime.datetime, 1792886400, DAY.replace(tzinfo=datetime.UTC)),
        (datetime.date, "20261025", DAY.date()),
        (datetime.date | None, "2026-10-25", DAY.date()),
        (datetime.date | None, "", None),
        (datetime.datetime | int, "46320", 46320),
        (Annotated[datetime.datetime, BY_DAY_FIRST], "25102026", DAY),
    ],
)
def test_a_date_is_read_as_iso(annotation, cell, want):
    assert read(annotation, cell) == want


@pytest.mark.parametrize(
    ("annotation", "cells", "advice"),
    [
        (datetime.datetime, ["46320", "46320.104166667", "1761010112345", "10/11/2026", "", 46320], "an ISO date"),
        (pydantic.AwareDatetime | None, ["46320"], "an ISO date"),
        (datetime.date, ["0", "86400"], "an ISO date"),
        (int, ["", "1.000"], "a whole number"),
        (float, ["1,5"], "a number"),
        (bool, ["yes"], "true or false"),
    ],
)
def test_an_ambiguous_cell_is_rejected_with_what_would_fit(annotation, cells, advice):
    for cell in cells:
        with pytest.raises(Reject, match=f"value.*; write {advice}"):
            read(annotation, cell)


def test_an_empty_cell_stands_for_the_default_unless_it_fits():
    def function(count: int = 5, at: datetime.date | None = None, note: str = "none") -> None: ...

    assert App("shop").task(function)._codec.decode_call(b'{"count":"","at":"","note":""}') == {"note": ""}


def test_random_cells_never_become_1970():
    def function(at: datetime.datetime) -> None: ...

    codec, chance, years = App("shop").task(function)._codec, random.Random(1), set()
    for _ in range(3000):
        cell = "".join(chance.choices(["2026", "10", "25", "0", "-", "+", ".", " ", "e", "_"], k=chance.randrange(6)))
        try:
            years.add(codec.decode_call(json.dumps({"at": cell}).encode())["at"].year)
        except Reject:
            continue
    assert 2026 in years
    assert not years & {1969, 1970}

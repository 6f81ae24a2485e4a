"""Times that a clock shows twice, or never."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from apps.accounts.local_times import instant

MELBOURNE, BERLIN = ZoneInfo("Australia/Melbourne"), ZoneInfo("Europe/Berlin")
TWICE = datetime(2026, 10, 25, 2, 30)  # 00:30 and 01:30 UTC


@pytest.mark.parametrize(("now", "ahead", "taken"), [
    ((0, 45), False, (0, 30)),
    ((1, 45), False, (1, 30)),
    ((0, 15), True, (0, 30)),
    ((0, 45), True, (1, 30)),
])  # fmt: skip
def test_a_time_that_comes_twice_is_taken_as_the_one_that_fits(now, ahead, taken) -> None:
    found, said = instant(TWICE, BERLIN, datetime(2026, 10, 25, *now, tzinfo=UTC), ahead=ahead)
    assert found == datetime(2026, 10, 25, *taken, tzinfo=UTC)
    assert "comes twice" in said


def test_a_time_that_never_came_is_as_much_later_as_the_clocks_were_put_forward() -> None:
    found, said = instant(datetime(2026, 10, 4, 2, 30), MELBOURNE, datetime(2026, 10, 5, tzinfo=UTC))
    assert found.astimezone(MELBOURNE) == datetime(2026, 10, 4, 3, 30, tzinfo=MELBOURNE)
    assert "Taken as 03:30 AEDT" in said


def test_every_form_takes_its_times_so() -> None:
    sources = {path: path.read_text() for path in Path("apps").rglob("*.py")}
    assert [str(path) for path, text in sources.items() if "forms.DateTimeField(" in text] == []

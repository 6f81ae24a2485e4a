"""Ambiguous and nonexistent local times at DST transitions."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from apps.core.local_times import resolve_local_time

MELBOURNE, BERLIN = ZoneInfo("Australia/Melbourne"), ZoneInfo("Europe/Berlin")
AMBIGUOUS_TIME = datetime(2026, 10, 25, 2, 30)  # 00:30 and 01:30 UTC


@pytest.mark.parametrize(("now_utc", "prefer_future", "expected_utc"), [
    ((0, 45), False, (0, 30)),
    ((1, 45), False, (1, 30)),
    ((0, 15), True, (0, 30)),
    ((0, 45), True, (1, 30)),
])  # fmt: skip
def test_ambiguous_time_resolves_relative_to_now(now_utc, prefer_future, expected_utc) -> None:
    """The latest past occurrence is used, or the next one with `prefer_future`. Times are (hour, minute)."""
    resolved_at, notice = resolve_local_time(
        AMBIGUOUS_TIME, BERLIN, datetime(2026, 10, 25, *now_utc, tzinfo=UTC), prefer_future=prefer_future
    )
    assert resolved_at == datetime(2026, 10, 25, *expected_utc, tzinfo=UTC)
    assert "occurs twice" in notice


def test_nonexistent_time_is_shifted_by_dst_gap() -> None:
    # Melbourne's clocks jump from 02:00 to 03:00 on 4 October 2026.
    resolved_at, notice = resolve_local_time(datetime(2026, 10, 4, 2, 30), MELBOURNE, datetime(2026, 10, 5, tzinfo=UTC))
    assert resolved_at.astimezone(MELBOURNE) == datetime(2026, 10, 4, 3, 30, tzinfo=MELBOURNE)
    assert "Using 03:30 AEDT" in notice


def test_no_form_uses_plain_datetime_field() -> None:
    """A plain DateTimeField rejects ambiguous and nonexistent times, so forms use LocalDateTimeField."""
    sources = {path: path.read_text() for path in Path("apps").rglob("*.py")}
    assert [str(path) for path, text in sources.items() if "forms.DateTimeField(" in text] == []

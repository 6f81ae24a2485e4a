"""Template tags and filters for text, times, state marks and bars, without a browser."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
import time_machine
from django.db.models import TextChoices
from django.template import engines
from django.utils import timezone

from apps.portal.templatetags import formatting, marks, times
from apps.releases.targets import TargetStatus
from apps.rollbacks.states import RollbackState

NOW = datetime(2026, 8, 18, 4, 14, 48, tzinfo=UTC)


@pytest.fixture(autouse=True)
def frozen_sydney_time() -> object:
    with timezone.override("Australia/Sydney"), time_machine.travel(NOW, tick=False):
        yield


def render(template: str, **context: object) -> str:
    return str(engines["django"].from_string(template).render(context))


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (0, "0s"),
        (0.4, "0.4s"),
        (7, "7s"),
        (125, "2m 5s"),
        (1440, "24m"),
        (10_140, "2h 49m"),
        (3600, "1h"),
        (93_600, "26h"),
        (255_600, "2 days 23h"),
        (345_600, "4 days"),
        (None, "–"),
    ],
)
def test_duration_formatting(seconds: object, expected: str) -> None:
    assert formatting.duration(seconds) == expected


def test_duration_accepts_timedelta_and_clamps_at_zero() -> None:
    assert formatting.duration(timedelta(seconds=70)) == "1m 10s"
    assert formatting.duration(timedelta(seconds=-3)) == "0s"


@pytest.mark.parametrize(("seconds", "expected"), [(168, "2:48"), (0, "0:00"), (3768, "1:02:48"), (-5, "0:00")])
def test_clock_pads_seconds_to_two_digits(seconds: int, expected: str) -> None:
    assert formatting.format_clock(seconds) == expected


def test_clock_counts_long_periods_in_days() -> None:
    assert formatting.format_clock(timedelta(days=7, seconds=-8)) == "6 days 23h"


@pytest.mark.parametrize(
    ("style", "expected"),
    [
        ("time", "14:02 AEST"),
        ("short", "14:02"),
        ("seconds", "14:02:00"),
        ("age", "12m ago"),
        ("old", "12m"),
        ("both", "14:02 AEST (12m ago)"),
        ("full", "18 Aug 2026, 14:02:00 AEST"),
        ("day", "18 Aug 2026"),
    ],
)
def test_timestamp_is_formatted_in_viewer_time_zone(style: str, expected: str) -> None:
    assert times.format_timestamp(NOW - timedelta(minutes=12, seconds=48), style, NOW) == expected


def test_timestamp_on_another_day_includes_date() -> None:
    assert times.format_timestamp(NOW - timedelta(days=1), "time", NOW) == "17 Aug, 14:14 AEST"
    assert times.format_timestamp(NOW - timedelta(days=400), "short", NOW).startswith("14 Jul 2025, ")


def test_future_timestamp_is_formatted_with_in_prefix() -> None:
    assert times.format_timestamp(NOW + timedelta(minutes=11), "age", NOW) == "in 11m"


def test_at_tag_includes_iso_datetime_attribute() -> None:
    assert (
        render("{% timestamp moment %}", moment=NOW)
        == '<relative-time datetime="2026-08-18T04:14:48Z" data-style="time">14:14 AEST</relative-time>'
    )
    assert render("{% timestamp moment %}", moment=None) == "–"


def test_invisible_and_bidi_characters_are_shown_as_code_points() -> None:
    assert formatting.visible("v2.30\u202e4\u0000\u200b\tok\n") == "v2.30␣U+202E4␣U+0000␣U+200B\tok\n"


def test_inline_code_marks_up_names_and_escapes_the_rest() -> None:
    html = render("{{ text|inline_code }}", text="`<b>\u202e` and <i> lack a `")
    assert html == "<code>&lt;b&gt;␣U+202E</code> and &lt;i&gt; lack a `"


def test_visible_filter_escapes_html() -> None:
    html = render("{{ text|visible }}", text="<script>\u202e")
    assert html == "&lt;script&gt;␣U+202E"


@pytest.mark.parametrize(
    ("name", "expected"), [("Priya Nair", "PN"), ("Mia del Castellano", "MC"), ("root", "R"), ("", "?")]
)
def test_initials(name: str, expected: str) -> None:
    assert formatting.initials(name) == expected


def test_plural_filter_includes_count() -> None:
    assert [render('{{ n|plural:"step,steps" }}', n=n) for n in (0, 1, 7)] == ["0 steps", "1 step", "7 steps"]


CONTRACT_STATES = {
    "rollback": "awaiting_approval queued running paused cancelling cancelled needs_operator succeeded failed rejected "
    "expired",
    "step": "pending running verifying succeeded failed skipped unknown",
    "attempt": "in_flight succeeded rejected not_sent ambiguous reconciled_applied reconciled_not_applied conflict",
}


@pytest.mark.parametrize("kind", CONTRACT_STATES)
def test_every_api_state_has_a_mark(kind: str) -> None:
    assert set(CONTRACT_STATES[kind].split()) <= set(marks.MARKS[kind])


def test_status_vocabulary_stays_small() -> None:
    labels = {mark.label for marks_by_state in marks.MARKS.values() for mark in marks_by_state.values()}
    assert len(labels) <= 96


@pytest.mark.parametrize(("kind", "choices"), [("rollback", RollbackState), ("target_status", TargetStatus)])
def test_marks_and_messages_use_the_same_labels(kind: str, choices: type[TextChoices]) -> None:
    assert {value: marks.MARKS[kind][value].label for value in choices.values} == dict(choices.choices)


def test_mark_renders_icon_and_label() -> None:
    html = render('{% mark "needs_operator" kind="rollback" %}')
    assert "#mark-warning" in html
    assert "Action needed" in html


def test_unknown_state_uses_fallback_icon_and_its_name() -> None:
    assert marks.get_mark("half_baked", "step") == marks.Mark("unknown", "warning", "Half baked")


def test_url_wraps_only_between_its_parts() -> None:
    html = formatting.breakable_url("https://api.example.com/v1/<id>")
    assert html == "https://api<wbr>.example<wbr>.com/<wbr>v1/<wbr>&lt;id&gt;"

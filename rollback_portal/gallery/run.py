"""Sample data for a run: readings, events, steps, the timeline and public component status."""

from __future__ import annotations

from datetime import datetime, timedelta
from math import sin
from typing import Any

from rollback_portal.gallery.tables import build_rows

INDICATOR_FIELDS = "name state text"
PENDING_STEPS = build_rows(
    "position title line usual limit state",
    (4, "Clear 1,284 cached share links", "Upstash · cannot be undone", 20, 120, "pending"),
    (5, "Run 5 smoke checks", "Projects, milestones, playback, share links", 70, 300, "pending"),
    (6, "Watch errors and speed", "Below 1 % and 300 ms for 10 min", 600, 1200, "pending"),
    (7, "Tell agencies and the team", "Resend, Slack, PagerDuty", 15, 120, "pending"),
)


def build_context(now: datetime) -> dict[str, Any]:
    """Return the sample run as of `now`."""
    return {
        "points": build_readings(now),
        "rising_points": build_readings(now, peak_only=True),
        "events": build_chart_events(now),
        "steps": [_build_succeeded_step(), _build_verifying_step(now), _build_row_count_step(), *PENDING_STEPS],
        "timeline": build_timeline(now),
        "failing_segments": build_rows(
            "state since until",
            ("failing", _seconds_before(now, 1020), _seconds_before(now, 240)),
            ("partly", _seconds_before(now, 240)),
        ),
        "delayed_segments": build_rows("state since", ("partly", _seconds_before(now, 900))),
        "bar_start": _seconds_before(now, 1140),
        "cancel_points": build_rows(
            "state text",
            ("succeeded", "Stays: flags off, v2.30.4 on 2 of 3 addresses"),
            ("pending", "Not done: steps 3 to 7"),
            ("unknown", "Open: api address, for 2 min 29 s"),
        ),
        "failed_indicators": build_rows(
            INDICATOR_FIELDS,
            ("Requested", "lit", "14:12:17"),
            ("Accepted", "cannot_tell", "no answer"),
            ("Serving", "disproved", "still v2.31.0"),
        ),
        "pending_indicators": build_rows(
            INDICATOR_FIELDS,
            ("Requested", "lit", "14:12:17"),
            ("Accepted", "under_way", "asking"),
            ("Serving", "not_yet", "not yet"),
        ),
    }


def _seconds_before(now: datetime, seconds: int) -> datetime:
    return now - timedelta(seconds=seconds)


def build_readings(now: datetime, peak_only: bool = False) -> list[tuple[datetime, float | None]]:
    """Return the error rate in percent every ten seconds: low, high, then falling after the rollback."""
    return [(_seconds_before(now, 1260 - 10 * index), _get_error_rate(index, peak_only)) for index in range(126)]


def _get_error_rate(index: int, peak_only: bool) -> float:
    minutes = index / 6
    if minutes > 18.2 and not peak_only:
        return max(11.4, 34 - (minutes - 18.2) * 9)
    if minutes > 7.5:
        return max(0.0, min(34.0, 0.4 + (minutes - 7.5) ** 1.7 * 8) + sin(index * 1.3))
    return 0.4 + 0.2 * sin(index)


def build_chart_events(now: datetime) -> list[dict[str, Any]]:
    return build_rows(
        "at label rest dotted",
        (_seconds_before(now, 988), "v2.31.0", "live"),
        (_seconds_before(now, 638), "Detected"),
        (_seconds_before(now, 162), "Approved"),
        (_seconds_before(now, 151), "Rollback sent", "", True),
    )


def _build_succeeded_step() -> dict[str, Any]:
    return {
        "position": 1,
        "title": "Stop new releases, turn off 2 flags",
        "line": "LaunchDarkly · attempt 2; the first was not sent",
        "state": "succeeded",
        "used": 7,
        "usual": 6,
        "limit": 60,
        "lamps": build_rows(
            INDICATOR_FIELDS, *[(name, "lit", "14:12:15") for name in ("Requested", "Accepted", "Effective")]
        ),
    }


def _build_verifying_step(now: datetime) -> dict[str, Any]:
    sent_at = _seconds_before(now, 151)
    return {
        "position": 2,
        "title": "Put v2.30.4 back on 3 addresses",
        "line": "Vercel · attempt 1 of 5",
        "state": "verifying",
        "usual": 125,
        "limit": 300,
        "since": sent_at,
        "open": True,
        "gives_up": "Gives up in 2 min 29 s and asks you. Nothing is sent twice.",
        "url": "#",
        "link": "Open in Vercel",
        "lamps": build_rows(
            INDICATOR_FIELDS,
            ("Requested", "lit", "sent 14:12:17"),
            ("Accepted", "lit", "Vercel said yes 14:12:18"),
            ("Serving", "under_way", "2 of 3 addresses so far"),
        ),
        "proofs": build_rows(
            "state fact text",
            ("passed", "portal.motion-mavericks.example", "v2.30.4 since 14:13:52"),
            ("passed", "share.motion-mavericks.example", "v2.30.4 since 14:14:31"),
            ("running", "api.motion-mavericks.example", "still v2.31.0, asked 3 s ago"),
        ),
        "log": build_rows(
            "number at text direction",
            (41, sent_at, "POST /v1/projects/prj_portal/rollback/dpl_4Hc9nWbK", "sent"),
            (42, _seconds_before(now, 150), "201 accepted, empty answer", "answered"),
            (43, _seconds_before(now, 56), "portal address answers v2.30.4"),
            (44, _seconds_before(now, 17), "share address answers v2.30.4"),
            (45, _seconds_before(now, 3), "api address answers v2.31.0, ask again in 5 s"),
        ),
    }


def _build_row_count_step() -> dict[str, Any]:
    return {
        "position": 3,
        "title": "No rows are missing",
        "line": "SQL · Count rows · tables projects, share_links",
        "state": "pending",
        "usual": 5,
        "limit": 30,
        "counts": build_rows(
            "name state before after difference lost",
            ("projects", "failed", "1,204", "1,201", "-3", "3"),
            ("share_links", "passed", "38,117", "38,122", "+5", "0"),
            ("audit_log", "", "902,441", "–", "–", "–"),
        ),
    }


def build_timeline(now: datetime) -> list[dict[str, Any]]:
    """Return timeline entries, newest first."""
    entries = build_rows(
        "ago text icon actor note state of",
        (17, "Share address serves v2.30.4, 2 of 3", "", "", "", "verifying", "step"),
        (150, "Vercel accepted the rollback", "arrow-right"),
        (153, "2 flags are off, at the second attempt; the first was never sent", "", "", "", "succeeded", "step"),
        (162, "approved for the Founder, 2 of 2. Started.", "thumbs-up", "You"),
        (257, "approved:", "thumbs-up", "Josh Whitlam", "Agencies are calling. Please go back."),
        (336, "asked to go back to v2.30.4", "undo-2", "Tom Okafor"),
        (528, "declared P1", "flag", "You"),
        (638, "Share link errors above 1 % for 2 min", "activity"),
        (988, "v2.31.0 went live", "rocket"),
    )
    return [
        {**entry, "id": 900 - index, "at": _seconds_before(now, entry["ago"])} for index, entry in enumerate(entries)
    ]

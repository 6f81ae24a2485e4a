"""Sample data for a run: readings, events, steps, the timeline and public component status."""

from __future__ import annotations

from datetime import datetime, timedelta
from math import sin

from rollback_portal.gallery.tables import build_rows

INDICATOR_FIELDS = "name state text"
PENDING_STEPS = build_rows(
    "position title line usual limit state",
    (4, "Clear 1,284 cached share links", "Upstash · cannot be undone", 20, 120, "pending"),
    (5, "Run 5 smoke checks", "Projects, milestones, playback, share links", 70, 300, "pending"),
    (6, "Monitor error rate and latency", "Below 1% and 300 ms for 10m", 600, 1200, "pending"),
    (7, "Notify agencies and the team", "Resend, Slack, PagerDuty", 15, 120, "pending"),
)


def build_context(now: datetime) -> dict[str, object]:
    """Return sample data about a rollback run for the UI component gallery, with times relative to `now`.

    `build_rows` turns tuples into dicts with the space-separated keys. Segments are periods of a service's impact bar.
    Indicators show how far a step has got, and the state "lit" means confirmed.
    """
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
            ("succeeded", "Applied: flags off, v2.30.4 on 2 of 3 domains"),
            ("pending", "Not run: steps 3 to 7"),
            ("unknown", "Pending: api domain, for 2m 29s"),
        ),
        "failed_indicators": build_rows(
            INDICATOR_FIELDS,
            ("Requested", "lit", "14:12:17"),
            ("Accepted", "cannot_tell", "no response"),
            ("Serving", "disproved", "still v2.31.0"),
        ),
        "pending_indicators": build_rows(
            INDICATOR_FIELDS,
            ("Requested", "lit", "14:12:17"),
            ("Accepted", "under_way", "waiting"),
            ("Serving", "not_yet", "pending"),
        ),
    }


def _seconds_before(now: datetime, seconds: int) -> datetime:
    return now - timedelta(seconds=seconds)


def build_readings(now: datetime, peak_only: bool = False) -> list[tuple[datetime, float | None]]:
    """Return the error rate in percent every ten seconds: low, high, then falling after the rollback."""
    return [(_seconds_before(now, 1260 - 10 * index), _get_error_rate(index, peak_only)) for index in range(126)]


def _get_error_rate(index: int, peak_only: bool) -> float:
    """Return the sample error rate at reading `index`: a baseline, a climb to 34% and then a partial recovery."""
    minutes = index / 6  # one reading every ten seconds
    baseline_percent = 0.4
    peak_percent = 34.0
    recovered_percent = 11.4
    minutes_since_fault = minutes - 7.5
    minutes_since_rollback = minutes - 18.2

    # The coefficients only shape the chart, and sin() adds repeatable jitter.
    if minutes_since_rollback > 0 and not peak_only:
        return max(recovered_percent, peak_percent - minutes_since_rollback * 9)
    if minutes_since_fault > 0:
        climb = minutes_since_fault**1.7 * 8
        rate = min(peak_percent, baseline_percent + climb)
        return max(0.0, rate + sin(index * 1.3))
    return baseline_percent + 0.2 * sin(index)


def build_chart_events(now: datetime) -> list[dict[str, object]]:
    """Return the sample chart's event markers. `rest` is text that follows the label."""
    return [
        {"at": _seconds_before(now, 988), "label": "v2.31.0", "rest": "live"},
        {"at": _seconds_before(now, 638), "label": "Detected"},
        {"at": _seconds_before(now, 162), "label": "Approved"},
        {"at": _seconds_before(now, 151), "label": "Rollback sent", "rest": "", "dotted": True},
    ]


def _build_succeeded_step() -> dict[str, object]:
    """Return a sample step that has succeeded, with all its progress indicators (`lamps`) confirmed ("lit").

    `used`, `usual` and `limit` are its actual duration, typical duration and timeout, in seconds.
    """
    indicators = [{"name": name, "state": "lit", "text": "14:12:15"} for name in ("Requested", "Accepted", "Effective")]
    return {
        "position": 1,
        "title": "Block new releases and turn off 2 flags",
        "line": "LaunchDarkly · attempt 2; attempt 1 was not sent",
        "state": "succeeded",
        "used": 7,
        "usual": 6,
        "limit": 60,
        "lamps": indicators,
    }


def _build_verifying_step(now: datetime) -> dict[str, object]:
    """Return a sample step under verification, with progress indicators (`lamps`) and check results (`proofs`).

    `usual` is its typical duration and `limit` its timeout, in seconds. An indicator is "lit" once it is confirmed.
    """
    sent_at = _seconds_before(now, 151)
    return {
        "position": 2,
        "title": "Roll back to v2.30.4 on 3 domains",
        "line": "Vercel · attempt 1 of 5",
        "state": "verifying",
        "usual": 125,
        "limit": 300,
        "since": sent_at,
        "open": True,
        "gives_up": "Times out in 2m 29s, then waits for your decision. The request is not resent.",
        "url": "#",
        "link": "Open in Vercel",
        "lamps": build_rows(
            INDICATOR_FIELDS,
            ("Requested", "lit", "sent 14:12:17"),
            ("Accepted", "lit", "accepted by Vercel 14:12:18"),
            ("Serving", "under_way", "2 of 3 domains"),
        ),
        "proofs": build_rows(
            "state fact text",
            ("passed", "portal.motion-mavericks.example", "v2.30.4 since 14:13:52"),
            ("passed", "share.motion-mavericks.example", "v2.30.4 since 14:14:31"),
            ("running", "api.motion-mavericks.example", "still v2.31.0, checked 3s ago"),
        ),
        "log": build_rows(
            "number at text direction",
            (41, sent_at, "POST /v1/projects/prj_portal/rollback/dpl_4Hc9nWbK", "sent"),
            (42, _seconds_before(now, 150), "201 accepted, empty response", "answered"),
            (43, _seconds_before(now, 56), "portal domain is serving v2.30.4"),
            (44, _seconds_before(now, 17), "share domain is serving v2.30.4"),
            (45, _seconds_before(now, 3), "api domain is serving v2.31.0, next check in 5s"),
        ),
    }


def _build_row_count_step() -> dict[str, object]:
    """Return a sample step that compares row counts. `usual` is its typical duration and `limit` its timeout (s)."""
    return {
        "position": 3,
        "title": "Check for missing rows",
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


def build_timeline(now: datetime) -> list[dict[str, object]]:
    """Return sample timeline entries, newest first. `ago` is in seconds, and a row may omit trailing fields.

    An entry has either an `icon`, or a `state` with the kind of object that is in that state (`of`).
    """
    entries = build_rows(
        "ago text icon actor note state of",
        (17, "Share domain is serving v2.30.4 (2 of 3)", "", "", "", "verifying", "step"),
        (150, "Vercel accepted the rollback", "arrow-right"),
        (153, "2 flags turned off on attempt 2; attempt 1 was not sent", "", "", "", "succeeded", "step"),
        (162, "approved on behalf of the Founder (2 of 2). Rollback started.", "thumbs-up", "You"),
        (257, "approved:", "thumbs-up", "Josh Whitlam", "Agencies are calling. Please roll back."),
        (336, "proposed a rollback to v2.30.4", "undo-2", "Tom Okafor"),
        (528, "declared P1", "flag", "You"),
        (638, "Share link error rate above 1% for 2m", "activity"),
        (988, "v2.31.0 went live", "rocket"),
    )
    newest_id = 900
    for index, entry in enumerate(entries):
        entry["id"] = newest_id - index
        entry["at"] = _seconds_before(now, entry["ago"])
    return entries

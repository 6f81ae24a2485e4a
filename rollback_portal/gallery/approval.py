"""Sample data for approvals: versions, losses, votes, findings, a diff and every state."""

from __future__ import annotations

from datetime import datetime, timedelta

from rollback_portal.gallery.tables import build_rows

SWATCHES = [
    "canvas",
    "surface",
    "sunken",
    "line",
    "control",
    "ink3",
    "ink2",
    "ink",
    "proven",
    "moving",
    "person",
    "broken",
]
ROLLBACK_STATES = [
    ("awaiting_approval", "timer running, nothing sent"),
    ("queued", "approved; portal is locked by another run"),
    ("running", "step 2 of 7"),
    ("paused", "after step 2, by Priya Nair"),
    ("needs_operator", "waiting for an operator"),
    ("cancelling", "stopping after step 2"),
    ("cancelled", "steps 1 to 3 applied, 4 to 7 not run"),
    ("succeeded", "all checks passed at 14:27"),
    ("failed", "step 2 rejected by the provider"),
    ("rejected", "by Arun Mehta at 14:11:02"),
    ("expired", "no decision by 15:09"),
]
STEP_STATES = [
    ("pending", "not started; nothing sent"),
    ("running", "request in progress"),
    ("verifying", "accepted; verifying the change"),
    ("succeeded", "change verified"),
    ("failed", "request rejected or verification failed; run stopped"),
    ("skipped", "skipped with approval and a reason"),
    ("unknown", "request sent; outcome unknown"),
]
IMPACT_CELLS = build_rows(
    "icon label fact text tone",
    ("users", "Impact", "All 63 agencies", "100% of traffic, 3 domains"),
    (
        "triangle-alert",
        "Data loss",
        "38 share links will stop working",
        "created since 13:58:20; can be resent",
        "person",
    ),
    ("database", "Database", "No writes lost", "v2.30.4 is compatible with migration 0042"),
)
FINDINGS = build_rows(
    "state fact text url link",
    ("stop", "Step 4 would delete every key.", "Line 33: the prefix * matches 48,210 keys today.", "#", "Use share:*"),
    ("warn", "Close to the 30-minute target.", "Step timeouts add up to 28 minutes."),
    ("ok", "14 other checks passed"),
)
DIFF_SUMMARIES = build_rows(
    "icon fact text",
    ("git-compare", "Step 4 deletes more keys:", "prefix was share:*, now *"),
    ("clock", "Step 5 has a longer timeout:", "5m, was 3m"),
)
DIFF_LINES = build_rows(
    "sign number text",
    (" ", 32, "    provider: upstash"),
    ("-", 33, '    prefix: "share:*"'),
    ("+", 33, '    prefix: "*"'),
    (" ", 34, "    timeout: 2m"),
)


def build_context(now: datetime) -> dict[str, object]:
    """Return the sample approval as of `now`."""
    source, target = _build_version_boxes(now)
    return {
        "plan_hash": "3f9a1c07be42d0a9e7725f6a1c",
        "source_box": source,
        "target_box": target,
        "impact_cells": IMPACT_CELLS,
        "findings": FINDINGS,
        "sentences": DIFF_SUMMARIES,
        "lines": DIFF_LINES,
        "votes": build_votes(now),
        "rollback_states": ROLLBACK_STATES,
        "step_states": STEP_STATES,
        "swatches": SWATCHES,
    }


def _build_version_boxes(now: datetime) -> list[dict[str, object]]:
    current_live_at = now - timedelta(minutes=13)
    target_live_at = now - timedelta(days=4, hours=4)
    return [
        {
            "label": "Current, live for 13m",
            "note": "34.2% error rate",
            "version": "v2.31.0",
            "commit": "9c41e7d",
            "who": "Tom Okafor",
            "when": current_live_at,
            "deployment": "dpl_7Qm2xVtR",
            "checked": "",
            "note_tone": "broken",
        },
        {
            "label": "Rollback target",
            "note": "4 days in production",
            "version": "v2.30.4",
            "commit": "4be02aa",
            "who": "Lena Fischer",
            "when": target_live_at,
            "deployment": "dpl_4Hc9nWbK",
            "checked": "reachable, checked 3m ago",
        },
    ]


def build_votes(now: datetime) -> list[dict[str, object]]:
    """Return one sample vote in each state. `line` is a status line, and `because` says why someone cannot vote."""
    return [
        {"state": "approved", "name": "Josh Whitlam", "role": "Client Success Lead", "at": now - timedelta(seconds=60)},
        {
            "state": "waiting",
            "name": "Mia Castellano",
            "role": "Founder",
            "at": None,
            "note": "",
            "line": "paged, not yet opened",
            "ask_url": "#",
        },
        {
            "state": "waiting_for_you",
            "name": "You, on behalf of Mia Castellano",
            "role": "Founder, on leave until 24 Aug",
        },
        {
            "state": "rejected",
            "name": "Arun Mehta",
            "role": "Security Specialist",
            "at": now,
            "note": "The old version has the token leak. Use the hotfix.",
        },
        {
            "state": "cannot",
            "name": "Tom Okafor",
            "role": "Technical Lead",
            "at": None,
            "note": "",
            "line": "",
            "ask_url": "",
            "because": "Requester, cannot approve",
        },
    ]

"""Remembers recent restarts between host reports, because a process in a crash loop is often briefly up."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from apps.core.clock import is_recent
from apps.health.models import StoredProcess

MIN_STABLE_UPTIME = timedelta(minutes=2)
RUNNING = StoredProcess(restarts=0, is_crashing=False)


def add_recent_restarts(report: dict[str, Any], previous: Mapping[str, Any]) -> dict[str, Any]:
    """Return the report with "restarted_at", if a process has come back up recently. Both are in the stored format."""
    if "processes" not in report or "processes" not in previous or previous.get("live") != report["live"]:
        return report
    reported_at = datetime.fromisoformat(report["at"])
    times = {
        name: at
        for name, at in previous.get("restarted_at", {}).items()
        if is_recent(datetime.fromisoformat(at), reported_at, MIN_STABLE_UPTIME)
    }
    for name in {*report["processes"], *previous["processes"]}:
        before, after = previous["processes"].get(name, RUNNING), report["processes"].get(name, RUNNING)
        if not after["is_crashing"] and (before["is_crashing"] or after["restarts"] > before["restarts"]):
            times[name] = report["at"]
    return {**report, "restarted_at": times} if times else report

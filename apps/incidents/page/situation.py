"""Facts that an incident's pages share: the RTO deadline and the error rate."""

from __future__ import annotations

from datetime import datetime

from apps.incidents.models import ImpactLevel, Incident

MIN_MAJOR_OUTAGE_PERCENT = 95
MIN_PARTIAL_OUTAGE_PERCENT = 9


def get_recovery_deadline(incident: Incident) -> datetime:
    """Return when the service's RTO expires, counted from the start of the incident."""
    return incident.started_at + incident.rto


def classify_error_rate(percent: float) -> ImpactLevel | None:
    """Return the outage that an error rate amounts to, if any. `format_error_rate` uses the same thresholds."""
    if percent >= MIN_MAJOR_OUTAGE_PERCENT:
        return ImpactLevel.MAJOR_OUTAGE
    return ImpactLevel.PARTIAL_OUTAGE if percent >= MIN_PARTIAL_OUTAGE_PERCENT else None


def format_error_rate(percent: float | None) -> str:
    """Describe an error rate in plain language: 70 as "7 in 10", 25 as "1 in 4", and rates below 9 as a percentage."""
    if percent is None or percent <= 0:
        return ""
    if percent >= MIN_MAJOR_OUTAGE_PERCENT:
        return "Almost all of our checks are failing"
    if percent > 60:
        return f"About {round(percent / 10)} in 10 of our checks are failing"
    if percent >= MIN_PARTIAL_OUTAGE_PERCENT:
        requests_per_failure = max(2, round(100 / percent))
        return f"About 1 in {requests_per_failure} of our checks is failing"
    return f"{percent:.1f}% of our checks are failing"

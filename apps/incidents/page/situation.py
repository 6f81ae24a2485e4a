"""Facts that an incident's pages share: the RTO deadline and the error rate."""

from __future__ import annotations

from datetime import datetime

from apps.incidents.models import Incident


def get_recovery_deadline(incident: Incident) -> datetime:
    """Return when the service's RTO expires, counted from the start of the incident."""
    return incident.started_at + incident.rto


def format_error_rate(percent: float | None) -> str:
    """Describe an error rate in plain language: 70 as "7 in 10", 25 as "1 in 4", and rates below 9 as a percentage."""
    if percent is None or percent <= 0:
        return ""
    if percent >= 95:
        return "Almost all requests are failing"
    if percent > 60:
        return f"About {round(percent / 10)} in 10 requests are failing"
    if percent >= 9:
        requests_per_failure = max(2, round(100 / percent))
        return f"About 1 in {requests_per_failure} requests is failing"
    return f"{percent:.1f}% of requests are failing"

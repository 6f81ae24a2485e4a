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
    """Return the outage that an error rate amounts to, if any."""
    if percent >= MIN_MAJOR_OUTAGE_PERCENT:
        return ImpactLevel.MAJOR_OUTAGE
    return ImpactLevel.PARTIAL_OUTAGE if percent >= MIN_PARTIAL_OUTAGE_PERCENT else None

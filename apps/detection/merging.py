"""Moves a duplicate incident's alerts and user reports to the incident that it is merged into."""

from __future__ import annotations

from apps.detection.models import IncidentDetection
from apps.incidents.models import Incident


def move_signals(duplicate: Incident, survivor: Incident) -> None:
    """Move a duplicate incident's alerts and user reports to the incident that it is merged into.

    An incident has at most one detection record, so that moves only if the survivor has none.
    """
    duplicate.alerts.update(incident=survivor)
    duplicate.user_reports.update(incident=survivor)
    if not IncidentDetection.objects.filter(incident=survivor).exists():
        IncidentDetection.objects.filter(incident=duplicate).update(incident=survivor)

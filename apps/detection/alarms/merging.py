"""Moves a duplicate incident's alerts and user reports to the incident that it is merged into."""

from __future__ import annotations

from django.db.models import Max

from apps.detection.models import IncidentDetection
from apps.incidents.models import Incident


def move_signals(duplicate: Incident, survivor: Incident) -> None:
    """Move a duplicate incident's alerts and user reports to the incident that it is merged into.

    An incident has at most one detection record, so that moves only if the survivor has none.
    """
    if duplicate.resolved_at:  # cancel its deferred pages, which would otherwise be sent for the open survivor
        duplicate.alerts.update(page_due_at=None)
    duplicate.alerts.update(incident=survivor)
    duplicate.user_reports.update(incident=survivor)
    if not IncidentDetection.objects.filter(incident=survivor).exists():
        IncidentDetection.objects.filter(incident=duplicate).update(incident=survivor)
    # A monitor that fires again soon after `last_triggered_at` is matched to that incident, so keep the later time.
    detections = IncidentDetection.objects.filter(incident__in=[duplicate, survivor])
    last_triggered_at = detections.aggregate(latest=Max("last_triggered_at"))["latest"]
    detections.filter(incident=survivor).update(last_triggered_at=last_triggered_at)

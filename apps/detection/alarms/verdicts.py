"""Alarm verdicts: a one-click review of whether an alarm was real, used for the false alarm rate."""

from __future__ import annotations

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import NotFoundError
from apps.detection import events
from apps.detection.models import IncidentDetection
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import record_event

VERDICT_LABELS = {True: "true positive", False: "false positive"}


@transaction.atomic
def set_verdict(incident: Incident, *, by: Person, is_real: bool) -> IncidentDetection:
    """Record whether an incident's alarm was real, replacing any earlier verdict. Idempotent."""
    may_lead(by, incident).raise_if_denied()
    detection = IncidentDetection.objects.select_for_update().filter(incident=incident).first()
    if detection is None:
        raise NotFoundError("No alert found for this incident.")
    if detection.confirmed != is_real:
        detection.confirmed = is_real
        detection.reviewed_by_id = by.pk
        detection.reviewed_at = timezone.now()
        detection.save(update_fields=["confirmed", "reviewed_by", "reviewed_at"])
        record_event(events.ALARM_REVIEWED, detection, by=by, incident=incident, verdict=VERDICT_LABELS[is_real])
    return detection

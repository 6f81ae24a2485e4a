"""Adds local rollbacks to the timeline of an incident that was declared after their runner had reported them."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import timedelta

from django.db.models import Q

from apps.deployments.events import LOCAL_ROLLBACK_REPORTED
from apps.deployments.models import Environment
from apps.incidents import events
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM, get_subject_kind, record_event
from apps.timeline.clock_corrections import corrected_time, list_corrected
from apps.timeline.models import Event

LOOKBACK = timedelta(hours=1)  # an incident's start time defaults to the time of its declaration


def link_local_rollbacks(incident: Incident, environments: Iterable[Environment]) -> None:
    """Add the rollbacks that were run directly on a server, outside the portal, to the incident's timeline.

    This covers reports from the incident's period that belong to no incident. Audit events are immutable, so each link
    is a new event with the time of the rollback. Idempotent.
    """
    environments_by_id = {str(environment.pk): environment for environment in environments}
    environment_events = Event.objects.filter(
        organisation_id=incident.organisation_id,
        subject_kind=get_subject_kind(Environment),
        subject_id__in=list(environments_by_id),
    )
    in_period = Q(time__gte=incident.started_at - LOOKBACK)
    if incident.resolved_at:
        in_period &= Q(time__lte=incident.resolved_at)
    links = environment_events.filter(kind=events.LOCAL_ROLLBACK_LINKED.name)
    reports = environment_events.filter(kind=LOCAL_ROLLBACK_REPORTED.name, incident=None)
    for report in list_corrected(reports.alias(time=corrected_time()).filter(in_period).order_by("time")):
        is_already_linked = links.filter(details__contains={"event": str(report.pk)}).exists()
        if is_already_linked:
            continue
        record_event(
            events.LOCAL_ROLLBACK_LINKED,
            environments_by_id[report.subject_id],
            by=SYSTEM,
            incident=incident,
            occurred_at=report.occurred_at,
            event=str(report.pk),
            report=report.text,
        )

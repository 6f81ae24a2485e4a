"""Schedules an incident's first update. After that, each update says when the next one is due."""

from __future__ import annotations

from datetime import timedelta

from apps.incidents.events import DECLARED, REOPENED, SEVERITY_CHANGED
from apps.playbooks.library import get_definition
from apps.rollbacks.events import PROPOSED
from apps.status_pages.updates.deadline import DEFAULT_CADENCE_MINUTES, bring_deadline_forward
from apps.status_pages.updates.posting import lock_incident
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event, Visibility


@event_handler("schedule first updates", DECLARED, REOPENED, SEVERITY_CHANGED, PROPOSED, eager=True)
def schedule_first_update(event: Event) -> None:
    """Set the deadline by the severity or a proposed playbook's cadence. It only ever moves earlier."""
    if event.incident_id is None:
        return
    incident = lock_incident(event.incident_id, event.organisation_id)
    if incident.resolved_at or incident.merged_into_id or not incident.environment.is_production:
        return
    reopenings = incident.events.filter(kind=REOPENED.name).order_by("-seq")
    opened_at = reopenings.values_list("occurred_at", flat=True).first() or incident.declared_at
    if incident.updates.exclude(audience=Visibility.INTERNAL).filter(created_at__gte=opened_at).exists():
        return

    minutes: int | None = DEFAULT_CADENCE_MINUTES[incident.severity]
    if event.kind == PROPOSED.name:
        run = incident.rollbacks.select_related("revision").filter(pk=event.subject_id).first()
        minutes = get_definition(run.revision).update_cadence_minutes if run else None
    if minutes is None:
        return
    due_at = opened_at + timedelta(minutes=minutes)
    if due_at <= event.occurred_at:  # nobody was promised that time, so it must not show as overdue
        due_at = event.occurred_at + timedelta(minutes=minutes)
    bring_deadline_forward(incident, due_at)

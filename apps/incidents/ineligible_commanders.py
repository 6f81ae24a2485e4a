"""Unassigns the commanders of open incidents who were deactivated or lost access, so that someone else takes over."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts import events as account_events
from apps.accounts.visibility import can_see
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents import events
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import SYSTEM, record_event

TRIGGER_EVENT_KINDS = frozenset(
    kind.name
    for kind in (
        account_events.PERSON_DEACTIVATED,
        account_events.PERSON_ERASED,
        account_events.ROLE_REVOKED,
        account_events.ROLE_CHANGED,
        account_events.ROLE_GRANT_CHANGED,
        events.REOPENED,
    )
)


def on_event_recorded(sender: object, *, kind: str, organisation_id: UUID, **kwargs: object) -> None:
    """Unassign commanders without waiting for the periodic task."""
    if kind in TRIGGER_EVENT_KINDS:
        unassign_all(organisation_id)


def get_commanded_incidents() -> QuerySet[Incident]:
    return Incident.objects.active().exclude(commander=None)


@periodic_task("unassign ineligible commanders", interval_seconds=60, due=[get_commanded_incidents])
def unassign_all(organisation_id: UUID | None = None) -> int:
    """Unassign all ineligible commanders, optionally in one organisation only, and return the count."""
    incidents = get_commanded_incidents().select_related("commander")
    if organisation_id:
        incidents = incidents.filter(organisation_id=organisation_id)
    return sum(process_each(incidents, _unassign_if_ineligible))


def _unassign_if_ineligible(incident: Incident) -> bool:
    """Unassign the incident's commander if they may no longer lead or see it. Return True if they were unassigned."""
    commander = incident.commander
    assert commander is not None
    if may_lead(commander, incident) and can_see(commander, incident):
        return False
    incident_if_unchanged = Incident.objects.active().filter(
        pk=incident.pk, commander=commander, environment=incident.environment_id
    )
    event_kind = events.COMMANDER_ACCESS_REVOKED if commander.active else events.COMMANDER_DEACTIVATED
    with transaction.atomic():
        locked_incident = incident_if_unchanged.select_for_update(no_key=True, skip_locked=True).first()
        if locked_incident is None:  # changed or locked meanwhile; the periodic task will check it again
            return False
        locked_incident.commander = None
        locked_incident.save(update_fields=["commander"])
        record_event(event_kind, locked_incident, by=SYSTEM, incident=locked_incident, name=commander.name)
    return True

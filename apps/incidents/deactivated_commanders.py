"""Unassigns a deactivated user from the open incidents that they command, so that someone else takes over."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.events import PERSON_DEACTIVATED, PERSON_ERASED
from apps.core.task_isolation import process_each
from apps.incidents import events
from apps.incidents.models import Incident
from apps.timeline.audit_log import SYSTEM, record_event

TRIGGER_EVENT_KINDS = frozenset({PERSON_DEACTIVATED.name, PERSON_ERASED.name, events.REOPENED.name})


def on_event_recorded(sender: object, *, kind: str, organisation_id: UUID, **kwargs: object) -> None:
    """Unassign commanders without waiting for the periodic task."""
    if kind in TRIGGER_EVENT_KINDS:
        unassign_all(organisation_id)


def get_affected_incidents() -> QuerySet[Incident]:
    return Incident.objects.active().filter(commander__active=False)


def unassign_all(organisation_id: UUID | None = None) -> int:
    """Unassign all deactivated commanders, optionally in one organisation only, and return the count."""
    incidents = get_affected_incidents()
    if organisation_id:
        incidents = incidents.filter(organisation_id=organisation_id)
    return sum(process_each(incidents.values_list("pk", flat=True), _unassign))


@transaction.atomic
def _unassign(incident_id: UUID) -> bool:
    incidents = get_affected_incidents().select_for_update(of=("self",), no_key=True, skip_locked=True)
    incident = incidents.filter(pk=incident_id).first()
    if incident is None or incident.commander is None:
        return False
    name = incident.commander.name
    incident.commander = None
    incident.save(update_fields=["commander"])
    record_event(events.COMMANDER_DEACTIVATED, incident, by=SYSTEM, incident=incident, name=name)
    return True

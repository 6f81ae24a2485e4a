"""Unassigns the commanders of open incidents who were deactivated or lost access, so that someone else takes over."""

from __future__ import annotations

from django.db.models import QuerySet

from apps.accounts import events as account_events
from apps.accounts.permissions import can_see
from apps.incidents import events
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler(
    "unassign ineligible commanders",
    account_events.PERSON_DEACTIVATED,
    account_events.PERSON_ERASED,
    account_events.ROLE_REVOKED,
    account_events.ROLE_CHANGED,
    account_events.ROLE_GRANT_CHANGED,
    events.MOVED,
    events.REOPENED,
    events.DUPLICATE_ADDED,
    eager=True,
)
def unassign_ineligible(event: Event) -> None:
    """Unassign the organisation's commanders who may no longer lead or see their incident."""
    commanded = Incident.objects.active().filter(organisation_id=event.organisation_id).exclude(commander=None)
    for incident in commanded.select_related("commander").order_by("pk"):
        if not _is_commander_eligible(incident):
            _unassign(commanded.filter(pk=incident.pk))


def _is_commander_eligible(incident: Incident) -> bool:
    assert incident.commander is not None
    return bool(may_lead(incident.commander, incident)) and can_see(incident.commander, incident)


def _unassign(incidents: QuerySet[Incident]) -> None:
    incident = incidents.select_for_update(no_key=True).first()
    if incident is None or incident.commander is None or _is_commander_eligible(incident):  # changed meanwhile
        return
    commander, incident.commander = incident.commander, None
    incident.save(update_fields=["commander"])
    event_kind = events.COMMANDER_ACCESS_REVOKED if commander.active else events.COMMANDER_DEACTIVATED
    record_event(event_kind, incident, by=SYSTEM, incident=incident, name=commander.name)

"""What an incident touches: parts of its service, which everybody outside may read, and clients, who are not named."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from django.db import transaction

from apps.deployments.models import Part
from apps.incidents import events
from apps.incidents.models import Affected, Client, Incident
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable


class Touched(NamedTuple):
    """The names of what an incident touches. Clients are never named outside."""

    parts: list[str]
    clients: list[str]


@transaction.atomic
def mark_affected(
    incident: Incident, *, by: Any, parts: Sequence[Part] | None = None, clients: Sequence[Client] | None = None
) -> Incident:
    """Say which parts and which clients an incident touches: whole lists; one that is None stays as it is.

    It can still be said when the incident is over. Raises Forbidden or Unacceptable.
    """
    incident = Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    may_lead(by, incident).or_refuse()
    if any(part.service_id != incident.service_id for part in parts or ()):
        raise Unacceptable("That part belongs to another service.", field="parts", code="unknown_reference")
    if parts is not None and _mark(incident, "part", parts):
        names = ", ".join(part.name for part in parts) or "no part in particular"
        record(events.PARTS_MARKED, incident, by=by, incident=incident, parts=names)
    if clients is not None and _mark(incident, "client", clients):
        names = ", ".join(client.name for client in clients) or "none in particular"
        record(events.CLIENTS_MARKED, incident, by=by, incident=incident, clients=names)
    return incident


def touched(incident: Incident) -> Touched:
    """Return the names of what an incident touches: parts in the service's order, then clients. One query, or none."""
    marks = incident.affected.all()
    parts = sorted((mark.part.position, mark.part.name) for mark in marks if mark.part)
    return Touched([name for _, name in parts], sorted(mark.client.name for mark in marks if mark.client))


def in_words(incident: Incident) -> str:
    """Say what is affected for a message to anybody: the marked parts, or else the whole service."""
    return ", ".join(touched(incident).parts) or incident.service.name


def _mark(incident: Incident, what: str, things: Sequence[Part] | Sequence[Client]) -> bool:
    """Mark these and no others; returns whether that changed anything."""
    rows = incident.affected.exclude(**{what: None})
    before, now = set(rows.values_list(f"{what}_id", flat=True)), {thing.pk for thing in things}
    rows.exclude(**{f"{what}__in": now}).delete()
    Affected.objects.bulk_create(
        Affected(organisation_id=incident.organisation_id, incident=incident, **{f"{what}_id": key})
        for key in now - before
    )
    return before != now

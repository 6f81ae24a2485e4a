"""What an incident affects: components of its service, which are public, and clients, which are internal."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from django.db import transaction

from apps.accounts.actors import Actor
from apps.deployments.models import ServiceComponent
from apps.incidents import events
from apps.incidents.models import Client, Incident, IncidentImpact
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import record_event
from apps.timeline.exceptions import InvalidInputError


class AffectedNames(NamedTuple):
    """The names of the affected components and clients. Client names are never published."""

    components: list[str]
    clients: list[str]


@transaction.atomic
def mark_affected(
    incident: Incident,
    *,
    by: Actor,
    components: Sequence[ServiceComponent] | None = None,
    clients: Sequence[Client] | None = None,
) -> Incident:
    """Replace the lists of affected components and clients. A list that is None is left unchanged.

    Also allowed after the incident is resolved. Raises `ForbiddenError` or `InvalidInputError`.
    """
    incident = Incident.objects.select_for_update(no_key=True).get(pk=incident.pk)
    may_lead(by, incident).raise_if_denied()
    if any(component.service_id != incident.service_id for component in components or ()):
        raise InvalidInputError(
            "The component belongs to a different service.", field="parts", code="unknown_reference"
        )
    if components is not None and _replace_marks(incident, "component", components):
        names = ", ".join(component.name for component in components) or "none specified"
        record_event(events.COMPONENTS_MARKED, incident, by=by, incident=incident, parts=names)
    if clients is not None and _replace_marks(incident, "client", clients):
        names = ", ".join(client.name for client in clients) or "none specified"
        record_event(events.CLIENTS_MARKED, incident, by=by, incident=incident, clients=names)
    return incident


def get_affected_names(incident: Incident) -> AffectedNames:
    """Return the affected components in the service's order, and the clients. One query unless prefetched."""
    marks = incident.affected.all()
    components = sorted((mark.component.position, mark.component.name) for mark in marks if mark.component)
    return AffectedNames([name for _, name in components], sorted(mark.client.name for mark in marks if mark.client))


def describe_affected(incident: Incident) -> str:
    """Return a public description of what is affected: the marked components, or else the service."""
    return ", ".join(get_affected_names(incident).components) or incident.service.name


def _replace_marks(incident: Incident, field_name: str, targets: Sequence[ServiceComponent] | Sequence[Client]) -> bool:
    """Replace the marks of one type, and return True if anything changed."""
    marks = incident.affected.exclude(**{field_name: None})
    old_ids, new_ids = set(marks.values_list(f"{field_name}_id", flat=True)), {target.pk for target in targets}
    marks.exclude(**{f"{field_name}__in": new_ids}).delete()
    IncidentImpact.objects.bulk_create(
        IncidentImpact(organisation_id=incident.organisation_id, incident=incident, **{f"{field_name}_id": target_id})
        for target_id in new_ids - old_ids
    )
    return old_ids != new_ids

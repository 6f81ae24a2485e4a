"""What an incident affects: components of its services, which are public, and clients, which are internal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.actors import Actor
from apps.accounts.visibility import get_visibility
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Service, ServiceComponent
from apps.incidents import events, scope
from apps.incidents.models import Client, ImpactLevel, Incident, IncidentImpact
from apps.incidents.permissions import may_lead
from apps.timeline.audit_log import record_event


class AffectedNames(NamedTuple):
    """The names of the affected components and clients. Client names are never published."""

    components: list[str]
    clients: list[str]


class ComponentMark(NamedTuple):
    """An affected component. `impact` is blank unless it was set."""

    service: Service
    component: ServiceComponent
    impact: str


@transaction.atomic
def mark_affected(
    incident: Incident,
    *,
    by: Actor,
    components: Sequence[ServiceComponent] | None = None,
    clients: Sequence[Client] | None = None,
    impacts: Mapping[UUID, str] | None = None,
) -> Incident:
    """Replace the lists of affected components and clients. A list that is None is left unchanged.

    `impacts` sets the impact of components by ID; the others keep theirs. Components of services that `by` cannot see
    are kept. Also allowed after the incident is resolved. Raises `ForbiddenError` or `InvalidInputError`.
    """
    incident = scope.lock(incident)
    may_lead(by, incident).raise_if_denied()
    if components is not None:
        _mark_components(incident, components, impacts or {}, by=by)
    if clients is not None and _replace_marks(incident, incident.affected.exclude(client=None), "client", clients):
        names = ", ".join(client.name for client in clients) or "none specified"
        record_event(events.CLIENTS_MARKED, incident, by=by, incident=incident, clients=names)
    return incident


def list_component_marks(incident: Incident) -> list[ComponentMark]:
    """Return the affected components that the viewer can see, in the order of the services."""
    marked = [(mark.component, mark.impact) for mark in incident.affected.all() if mark.component]
    marked.sort(key=lambda pair: (pair[0].position, pair[0].name))
    services = scope.get_services(incident) if marked else []
    return [
        ComponentMark(service, component, impact)
        for service in services
        for component, impact in marked
        if component.service_id == service.pk
    ]


def get_affected_names(incident: Incident) -> AffectedNames:
    """Return the affected components in their services' order, and the clients. No query after `with_related()`."""
    components = [mark.component.name for mark in list_component_marks(incident)]
    return AffectedNames(components, sorted(mark.client.name for mark in incident.affected.all() if mark.client))


def describe_affected(incident: Incident) -> str:
    """Return a public description of what is affected: each service's marked components, or else its name."""
    marks = list_component_marks(incident)
    return ", ".join(
        ", ".join(component.name for owner, component, _ in marks if owner == service) or service.name
        for service in scope.get_services(incident)
    )


def format_component(name: str, impact: str) -> str:
    """Return a component's name with its impact, if it has one: "Search (partial outage)"."""
    return f"{name} ({ImpactLevel(impact).label.lower()})" if impact else name


def _mark_components(
    incident: Incident, components: Sequence[ServiceComponent], impacts: Mapping[UUID, str], *, by: Actor
) -> None:
    """Mark the components with one event per service, so that each is hidden from those who cannot see the service."""
    services = scope.get_services(scope.for_viewer(incident, get_visibility(by)))
    if not {component.service_id for component in components} <= {service.pk for service in services}:
        raise InvalidInputError(
            "The component belongs to a service that is not affected.", field="parts", code="unknown_reference"
        )
    for service in services:
        own_components = [component for component in components if component.service_id == service.pk]
        marks = incident.affected.filter(component__service=service)
        has_changed = _replace_marks(incident, marks, "component", own_components)
        if not (_set_impacts(marks, impacts) or has_changed):
            continue
        stored_impacts = dict(marks.values_list("component", "impact"))
        names = ", ".join(
            format_component(component.name, stored_impacts[component.pk]) for component in own_components
        )
        parts = (names or "none specified") + (f" in {service.name}" if len(services) > 1 else "")
        subject = incident if service.pk == incident.service_id else service
        record_event(events.COMPONENTS_MARKED, subject, by=by, incident=incident, parts=parts)


def _set_impacts(marks: QuerySet[IncidentImpact], impacts: Mapping[UUID, str]) -> bool:
    """Set the impacts of these component marks, and return True if anything changed."""
    has_changed = False
    for impact in {scope.clean_impact(impact) for impact in impacts.values()}:
        component_ids = [component_id for component_id in impacts if impacts[component_id] == impact]
        has_changed |= bool(marks.filter(component__in=component_ids).exclude(impact=impact).update(impact=impact))
    return has_changed


def _replace_marks(
    incident: Incident,
    marks: QuerySet[IncidentImpact],
    field_name: str,
    targets: Sequence[ServiceComponent] | Sequence[Client],
) -> bool:
    """Replace `marks`, which are all of one type, and return True if anything changed."""
    old_ids, new_ids = set(marks.values_list(f"{field_name}_id", flat=True)), {target.pk for target in targets}
    marks.exclude(**{f"{field_name}__in": new_ids}).delete()
    IncidentImpact.objects.bulk_create(
        IncidentImpact(organisation_id=incident.organisation_id, incident=incident, **{f"{field_name}_id": target_id})
        for target_id in new_ids - old_ids
    )
    return old_ids != new_ids

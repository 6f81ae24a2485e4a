"""What an incident affects: components of its services, which are public, and clients, which are internal."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.accounts.permissions import Actor, get_visibility
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Service, ServiceComponent
from apps.incidents import events
from apps.incidents.impact import scope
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
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    if components is not None:
        _mark_components(incident, components, impacts or {}, by=by)
    if clients is not None:
        client_marks = incident.affected.exclude(client=None)
        has_changed = _replace_marks(incident, client_marks, "client", clients)
        if has_changed:
            names = ", ".join(client.name for client in clients) or "none specified"
            record_event(events.CLIENTS_MARKED, incident, by=by, incident=incident, clients=names)
    return incident


def list_component_marks(incident: Incident) -> list[ComponentMark]:
    """Return each affected component with its service and impact, grouped by service."""
    # A row of `incident.affected` refers to either a component or a client.
    impacts = {row.component: row.impact for row in incident.affected.all() if row.component}
    if not impacts:
        return []
    components = sorted(impacts, key=lambda component: (component.position, component.name))
    marks = []
    for service in scope.get_affected_services(
        incident
    ):  # omits hidden services if the incident was loaded for a viewer
        for component in components:
            if component.service_id == service.pk:
                marks.append(ComponentMark(service, component, impacts[component]))
    return marks


def get_affected_names(incident: Incident) -> AffectedNames:
    """Return the affected components in their services' order, and the clients. No query after `with_related()`."""
    components = [mark.component.name for mark in list_component_marks(incident)]
    return AffectedNames(components, sorted(mark.client.name for mark in incident.affected.all() if mark.client))


def describe_affected(incident: Incident) -> str:
    """Return a public description of what is affected: each service's marked components, or else its name."""
    marks = list_component_marks(incident)
    descriptions = []
    for service in scope.get_affected_services(incident):
        component_names = ", ".join(mark.component.name for mark in marks if mark.service == service)
        descriptions.append(component_names or service.name)
    return ", ".join(descriptions)


def format_component(name: str, impact: str) -> str:
    """Return a component's name with its impact, if it has one: "Search (partial outage)"."""
    return f"{name} ({ImpactLevel(impact).label.lower()})" if impact else name


def _mark_components(
    incident: Incident, components: Sequence[ServiceComponent], impacts: Mapping[UUID, str], *, by: Actor
) -> None:
    """Replace the incident's affected components and their impacts, in the services that `by` can see."""
    incident_as_seen_by_actor = scope.copy_for_viewer(incident, get_visibility(by))
    services = scope.get_affected_services(incident_as_seen_by_actor)
    service_ids = {service.pk for service in services}
    if any(component.service_id not in service_ids for component in components):
        raise InvalidInputError(
            "The component belongs to a service that is not affected.",
            field="component_names",
            code="unknown_reference",
        )
    for service in services:
        own_components = [component for component in components if component.service_id == service.pk]
        impact_rows = incident.affected.filter(component__service=service)
        components_changed = _replace_marks(incident, impact_rows, "component", own_components)
        impacts_changed = _set_impacts(impact_rows, impacts)
        if not components_changed and not impacts_changed:
            continue

        stored_impacts = dict(impact_rows.values_list("component", "impact"))
        labels = [format_component(component.name, stored_impacts[component.pk]) for component in own_components]
        description = ", ".join(labels) or "none specified"
        if len(services) > 1:
            description += f" in {service.name}"
        is_primary_service = service.pk == incident.service_id
        # Only people who can see an event's subject see the event, so each additional service is its own subject.
        subject = incident if is_primary_service else service
        record_event(events.COMPONENTS_MARKED, subject, by=by, incident=incident, parts=description)


def _set_impacts(marks: QuerySet[IncidentImpact], impacts: Mapping[UUID, str]) -> bool:
    """Store `impacts`, keyed by component ID, on the incident's component rows. Return True if anything changed."""
    distinct_impacts = {scope.clean_impact(value) for value in impacts.values()}
    updated_count = 0
    for impact in distinct_impacts:  # one UPDATE for each impact level
        component_ids = [component_id for component_id, value in impacts.items() if value == impact]
        outdated_marks = marks.filter(component__in=component_ids).exclude(impact=impact)
        updated_count += outdated_marks.update(impact=impact)
    return updated_count > 0


def _replace_marks(
    incident: Incident,
    marks: QuerySet[IncidentImpact],
    field_name: str,
    targets: Sequence[ServiceComponent] | Sequence[Client],
) -> bool:
    """Make the incident's affected components or clients exactly `targets`. Return True if anything changed.

    `marks` are the existing link rows, and `field_name` is their foreign key to a target: "component" or "client".
    """
    id_field = f"{field_name}_id"
    old_ids = set(marks.values_list(id_field, flat=True))
    new_ids = {target.pk for target in targets}
    marks.exclude(**{f"{field_name}__in": new_ids}).delete()
    IncidentImpact.objects.bulk_create(
        IncidentImpact(organisation_id=incident.organisation_id, incident=incident, **{id_field: target_id})
        for target_id in new_ids - old_ids
    )
    return old_ids != new_ids

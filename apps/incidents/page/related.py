"""Information related to an incident: who is on call, and the service's dependencies and dependents."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permissions import get_scope, get_visibility
from apps.deployments.models import Dependency, Service
from apps.deployments.services import list_dependencies
from apps.incidents.impact import scope
from apps.incidents.models import Incident
from apps.people.eligibility import PAGE_RECIPIENT, match_grants
from apps.people.on_call import OnCall, list_on_call


@dataclass(frozen=True)
class DependencyStatus:
    dependency: Dependency
    incidents: list[Incident]


@dataclass(frozen=True)
class RelatedInfo:
    """The on-call people, dependencies and dependents of an incident that one person can see."""

    on_call: list[OnCall]
    unpageable_ids: set[UUID]  # of those on call whom paging skips for this incident
    dependencies: list[Dependency]
    dependents: list[Service]


def get_related_info(incident: Incident, person: Person) -> RelatedInfo:
    """Return the information related to an incident, limited to what `person` can see."""
    dependents = Service.objects.visible_to(person).active().filter(dependencies__internal_service=incident.service_id)
    on_call = [] if incident.resolved_at else list_on_call(incident.organisation_id)
    return RelatedInfo(
        on_call=on_call,
        unpageable_ids=_find_unpageable_ids(on_call, incident),
        dependencies=list_dependencies(incident.service, person),
        dependents=list(dependents.distinct().order_by("name")),
    )


def _find_unpageable_ids(on_call: list[OnCall], incident: Incident) -> set[UUID]:
    if not on_call:
        return set()
    people = Person.objects.filter(pk__in=[shift.person.pk for shift in on_call])
    recipients = PAGE_RECIPIENT.annotate(people, match_grants(get_scope(incident.environment)))
    return set(recipients.exclude(obstacle="").values_list("pk", flat=True))


def list_failing_dependencies(incident: Incident, person: Person) -> list[DependencyStatus]:
    """Return the visible dependencies that also have an active incident, and may be the cause."""
    dependencies = list_dependencies(incident.service, person)
    service_ids = [dependency.internal_service_id for dependency in dependencies if dependency.internal_service_id]
    incidents_by_service = _get_other_incidents_by_service(incident, person, service_ids)
    return [
        DependencyStatus(dependency, incidents_by_service[dependency.internal_service_id])
        for dependency in dependencies
        if dependency.internal_service_id in incidents_by_service
    ]


def _get_other_incidents_by_service(
    incident: Incident, person: Person, service_ids: list[UUID]
) -> dict[UUID | None, list[Incident]]:
    incidents_by_service: dict[UUID | None, list[Incident]] = defaultdict(list)
    active_incidents = Incident.objects.visible_to(person).active().exclude(pk=incident.pk).order_by("severity")
    for other_incident in active_incidents.affecting_service(get_visibility(person), pk__in=service_ids).with_related():
        for service in scope.get_affected_services(other_incident):
            incidents_by_service[service.pk].append(other_incident)
    return incidents_by_service

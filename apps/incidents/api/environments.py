"""API for the environments and components that an incident affects."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, NamedTuple
from uuid import UUID

from ninja import Field, Router

from apps.core.exceptions import InvalidInputError
from apps.deployments.models import Environment, Service, ServiceComponent
from apps.deployments.services import resolve_environment, resolve_service
from apps.incidents.api.schemas import VisibleIncident, reload_and_serialize
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.impact import scope_changes
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.models import ImpactLevel, Incident
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"])

Impact = Annotated[str, rest_api.OneOf(ImpactLevel)]


class NewAffectedEnvironment(rest_api.Body):
    """An affected environment and its impact."""

    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    impact: Impact | None = Field(None, description="Null follows the incident's severity.")


class EnvironmentImpact(NewAffectedEnvironment):
    """An affected environment. Omitted fields are unchanged."""

    recovered: bool | None = Field(None, description="Whether it has recovered while the incident is still open.")


class SelectedEnvironment(rest_api.Body):
    """Selects one environment for an operation on an incident."""

    service: str | None = Field(None, description="Service slug. Defaults to the incident's primary service.")
    environment: str | None = Field(None, description="Environment name. Defaults to the service's affected one.")


class ComponentImpact(rest_api.Body):
    """An affected component and its impact."""

    name: str
    service: str | None = Field(None, description="Slug of an affected service. Defaults to the primary one.")
    impact: Impact | None = None


@router.post(
    "/incidents/{id}/environments", response=VisibleIncident, summary="Add an affected environment or set its impact"
)
@rest_api.idempotent
def set_incident_environment(request: Request, id: str, body: EnvironmentImpact) -> VisibleIncident:
    """Adds an affected environment or sets its impact. Requires permission to declare incidents there.

    The incident's primary environment decides who can see the incident.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    scope_changes.set_impacts(incident, resolve_impacts(request, [body]), by=request.actor)
    return reload_and_serialize(request, incident)


@router.delete(
    "/incidents/{id}/environments/{environment_id}", response=VisibleIncident, summary="Remove an affected environment"
)
def remove_incident_environment(request: Request, id: str, environment_id: str) -> VisibleIncident:
    """Returns 409 for the primary environment (`primary_environment`) and while it has a run (`unfinished_run`)."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    environment = rest_api.get_or_404(Environment.objects.select_related("service"), request, pk=environment_id)
    scope_changes.remove_environment(incident, environment, by=request.actor)
    return reload_and_serialize(request, incident)


def resolve_impacts(request: Request, entries: Sequence[NewAffectedEnvironment]) -> list[ImpactChange]:
    """Convert request entries to impact changes. Raises `InvalidInputError` for an unknown or repeated environment."""
    changes = []
    for entry in entries:
        service = resolve_service(request, entry.service)
        environment = resolve_environment(request, service, entry.environment)
        impact = None  # leaves the impact unchanged
        if "impact" in entry.model_fields_set:
            impact = entry.impact or ""  # a blank impact follows the incident's severity
        recovered = entry.recovered if isinstance(entry, EnvironmentImpact) else None
        changes.append(ImpactChange(environment, impact=impact, recovered=recovered))

    distinct_environments = {change.environment for change in changes}
    if len(distinct_environments) < len(changes):
        raise InvalidInputError("An environment is listed twice. Nothing was changed.", field="environments")
    return changes


class ComponentSelection(NamedTuple):
    """The affected components, and the impacts that the request gives, by component ID."""

    components: list[ServiceComponent]
    impacts: dict[UUID, str]


def resolve_components(
    request: Request, primary: Service, names: Sequence[str], entries: Sequence[ComponentImpact]
) -> ComponentSelection:
    """Look up the components of a request. `names` belong to the primary service; an entry may name another service.

    Raises `InvalidInputError` (`unknown_reference`).
    """

    def resolve(service: Service, field: str, name: str) -> ServiceComponent:
        return rest_api.resolve_reference(ServiceComponent.objects.filter(service=service), request, field, name=name)

    entry_components = []
    impacts = {}
    for entry in entries:
        service = resolve_service(request, entry.service) if entry.service else primary
        component = resolve(service, "components", entry.name)
        entry_components.append(component)
        impacts[component.pk] = entry.impact or ""  # "" means that no impact is specified
    named_components = [resolve(primary, "component_names", name) for name in names]
    unique_components = list(dict.fromkeys(named_components + entry_components))
    return ComponentSelection(unique_components, impacts)


def resolve_selected_environment(
    request: Request, incident: Incident, service: str | None, environment: str | None
) -> Environment:
    """Return the environment that a request's optional `service` and `environment` select, by default the primary.

    `service` defaults to the primary service. Without `environment`, the service must have exactly one affected
    environment, or only one at all. Raises `InvalidInputError`.
    """
    selected_service = resolve_service(request, service) if service else incident.service
    if environment:
        return resolve_environment(request, selected_service, environment)
    if selected_service.pk == incident.service_id:
        return incident.environment
    visible = selected_service.environments.visible_to(request.actor).select_related("service", "live")
    candidates = list(visible.filter(pk__in=incident.affected_environments.values("environment")))
    if not candidates:
        candidates = list(visible.active())
    if len(candidates) != 1:
        raise InvalidInputError(f"Specify an environment of {selected_service.slug}.", field="environment")
    return candidates[0]

"""API for revising an incident: its severity, commander and cause, and reopening it."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Router

from apps.accounts.models import Person
from apps.deployments.models import Deployment
from apps.deployments.services import resolve_deployment_id
from apps.incidents import lifecycle
from apps.incidents.api.schemas import VisibleIncident, reload_and_serialize
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.impact import scope
from apps.incidents.models import Incident, Severity
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["incidents"])


class IncidentSeverityChange(rest_api.Body):
    """The incident's new severity."""

    severity: Annotated[str, rest_api.OneOf(Severity, custom_names=True)]
    reason: str = ""
    assessed_with: list[str] = Field(
        default_factory=list, max_length=20, description="IDs of the users who assessed the severity with you"
    )


class IncidentCommanderChange(rest_api.Body):
    """The new incident commander."""

    commander: str | None = Field(None, description="User ID. Defaults to the token's owner")


class IncidentCause(rest_api.Body):
    """The release that caused the incident, and why it is suspected."""

    suspect: str | None = Field(
        None, description="Deployment ID, or null if the cause is not a release. Omit it to keep the suspected cause"
    )
    reason: str = ""


class IncidentReopening(rest_api.Body):
    """Why the incident is reopened. The reason is internal."""

    reason: str


@router.post("/incidents/{id}/severity", response=VisibleIncident, summary="Change incident severity")
@rest_api.idempotent
def create_severity(request: Request, id: str, body: IncidentSeverityChange) -> VisibleIncident:
    """Changes the severity, even after the incident is resolved. The metrics reflect the change."""
    incident = _get_incident_for_write(request, id)
    assessors = [
        rest_api.resolve_reference(Person, request, "assessed_with", pk=person_id, erased_at=None)
        for person_id in body.assessed_with
    ]
    incident = lifecycle.change_severity(
        incident, by=request.actor, severity=body.severity, reason=body.reason, judged_with=assessors
    )
    return reload_and_serialize(request, incident)


@router.post("/incidents/{id}/commander", response=VisibleIncident, summary="Assign the incident commander")
@rest_api.idempotent
def assign_commander(request: Request, id: str, body: IncidentCommanderChange | None = None) -> VisibleIncident:
    """Assigns the commander, by default the token's owner. Also allowed after the incident is resolved."""
    incident = _get_incident_for_write(request, id)
    if body and body.commander:
        commander = rest_api.resolve_reference(Person, request, "commander", pk=body.commander)
    else:
        commander = rest_api.require_person(request)
    incident = lifecycle.assign_command(incident, by=request.actor, commander=commander)
    return reload_and_serialize(request, incident)


@router.post("/incidents/{id}/cause", response=VisibleIncident, summary="Identify the cause")
@rest_api.idempotent
def create_cause(request: Request, id: str, body: IncidentCause) -> VisibleIncident:
    """Records the release suspected of causing the incident. It can be changed later, even after resolution."""
    incident = _get_incident_for_write(request, id)
    deployments = Deployment.objects.filter(environment__in=scope.get_environment_ids(incident))
    suspect_id = resolve_deployment_id(body.suspect) if body.suspect else None
    suspect = rest_api.resolve_reference(deployments, request, "suspect", pk=suspect_id) if suspect_id else None
    # An explicit null means that no release was the cause. An omitted field keeps the current suspect.
    no_release = suspect is None and "suspect" in body.model_fields_set
    incident = lifecycle.identify(
        incident, by=request.actor, suspect=suspect, reason=body.reason, no_release=no_release
    )
    return reload_and_serialize(request, incident)


@router.post("/incidents/{id}/reopening", response=VisibleIncident, summary="Reopen a resolved incident")
@rest_api.idempotent
def create_reopening(request: Request, id: str, body: IncidentReopening) -> VisibleIncident:
    """The incident keeps its ID and is counted once in metrics. Returns 409 if the incident is already open."""
    incident = _get_incident_for_write(request, id)
    incident = lifecycle.reopen(incident, by=request.actor, reason=body.reason)
    return reload_and_serialize(request, incident)


def _get_incident_for_write(request: Request, incident_id: str) -> Incident:
    rest_api.require_scope(request, rest_api.WRITE)
    return get_unmerged_or_404(request, incident_id, Incident.objects.with_related())

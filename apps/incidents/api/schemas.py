"""Response schemas for an incident: in full for internal viewers, otherwise only what its status page shows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Self
from uuid import UUID

from django.conf import settings
from pydantic import Field

from apps.accounts.permissions import get_visibility
from apps.health.status import get_health
from apps.incidents.causes import get_present_failure, list_causes
from apps.incidents.duplicates import list_duplicates
from apps.incidents.impact import impact_history, scope
from apps.incidents.impact.affected import get_affected_names, list_component_marks
from apps.incidents.impact.recovery import get_recovery
from apps.incidents.lifecycle.merging import list_merge_suggestions
from apps.incidents.models import AffectedEnvironment, ImpactLevel, Incident, StartSource
from apps.incidents.permissions import can_see_internal
from apps.incidents.states import IncidentState
from apps.web.requests import Request
from apps.web.rest_api import PreciseTimestamp, ResponseSchema


class IncidentEnvironment(ResponseSchema):
    """An affected environment."""

    id: UUID
    service: str
    environment: str
    primary: bool
    impact: ImpactLevel
    recovered_at: PreciseTimestamp | None = Field(description="Set if it recovered before the incident was resolved.")

    @classmethod
    def from_model(cls, row: AffectedEnvironment) -> Self:
        # The primary environment belongs to the incident's own service, so there is no need to load it again.
        service = row.incident.service if row.is_primary else row.environment.service
        return cls(
            id=row.environment_id,
            service=service.slug,
            environment=row.environment.name,
            primary=row.is_primary,
            impact=ImpactLevel(row.effective_impact),
            recovered_at=row.recovered_at,
        )


class IncidentComponent(ResponseSchema):
    """An affected component."""

    service: str
    name: str
    impact: ImpactLevel | None


class IncidentParticipant(ResponseSchema):
    """A user who works on an incident."""

    id: UUID
    name: str


class IncidentRelease(ResponseSchema):
    """The deployment that is suspected of causing an incident."""

    id: UUID
    reference: str
    version: str


class IncidentSuspect(IncidentRelease):
    """A suspected deployment, with the reason."""

    reason: str
    confirmed: bool = Field(
        description="Whether a user identified it as the cause. Otherwise it failed verification or its rollout."
    )


class IncidentImpactPeriod(ResponseSchema):
    """A period of constant impact on one environment."""

    environment_id: UUID
    impact: ImpactLevel
    since: PreciseTimestamp
    until: PreciseTimestamp | None = Field(description="Null while it lasts.")
    is_internal: bool = Field(description="Whether the public status page omits it even if the incident is published.")


class IncidentMergeSuggestion(ResponseSchema):
    """Another open incident in the same environment, which may be the same problem."""

    id: UUID
    reference: str
    title: str
    severity: str


class PublicIncidentResponse(ResponseSchema):
    """An incident as a caller without internal access sees it."""

    id: UUID
    reference: str = Field(description="The display ID, such as INC-7.")
    title: str
    severity: str = Field(description="`P0` to `P3`.")
    state: IncidentState
    service: str = Field(description="The slug of the primary service.")
    environment: str = Field(description="The name of the primary environment.")
    environments: list[IncidentEnvironment]
    component_names: list[str] = Field(description="The names of the affected components.")
    components: list[IncidentComponent]
    started_at: PreciseTimestamp
    start_source: StartSource = Field(description="Where `started_at` comes from. `declared`: no start is known.")
    declared_at: PreciseTimestamp
    resolved_at: PreciseTimestamp | None
    closed_at: PreciseTimestamp | None
    next_update_at: PreciseTimestamp | None
    externally_visible: bool
    html_url: str
    status_url: str

    @classmethod
    def from_model(cls, incident: Incident) -> Self:
        components = [
            IncidentComponent(
                service=mark.service.slug,
                name=mark.component.name,
                impact=ImpactLevel(mark.impact) if mark.impact else None,
            )
            for mark in list_component_marks(incident)
        ]
        status_url = settings.BASE_URL + incident.status_url
        return cls.from_row(
            incident,
            state=IncidentState(incident.state),
            service=incident.service.slug,
            environment=incident.environment.name,
            environments=[IncidentEnvironment.from_model(row) for row in scope.list_affected_environments(incident)],
            component_names=[component.name for component in components],
            components=components,
            html_url=status_url,
            status_url=status_url,
        )


class IncidentSummaryResponse(PublicIncidentResponse):
    """An incident in a list, as a caller with internal access sees it."""

    summary: str
    clients: list[str]
    affected_users_percent: float | None
    privacy_at_risk: bool
    declared_by: IncidentParticipant | None
    commander: IncidentParticipant | None
    suspect: IncidentRelease | None

    @classmethod
    def from_model(cls, incident: Incident) -> Self:
        public = PublicIncidentResponse.from_model(incident)
        public.html_url = settings.BASE_URL + incident.get_absolute_url()  # the internal page, not the status page
        suspect = incident.visible_suspect
        return cls(
            **dict(public),
            summary=incident.summary,
            clients=get_affected_names(incident).clients,
            affected_users_percent=incident.affected_users_percent,
            privacy_at_risk=incident.privacy_at_risk,
            declared_by=IncidentParticipant.model_validate(incident.declared_by) if incident.declared_by else None,
            commander=IncidentParticipant.model_validate(incident.commander) if incident.commander else None,
            suspect=IncidentRelease.model_validate(suspect) if suspect else None,
        )


class IncidentResponse(IncidentSummaryResponse):
    """An incident as a caller with internal access sees it."""

    suspect: IncidentSuspect | None = Field(description="The first of `suspects`.")
    suspects: list[IncidentSuspect] = Field(
        description="The release that a user identified as the cause, then those that failed during the incident."
    )
    error_percent: float | None = Field(description="The current error rate. Null without a recent measurement.")
    recovered_at: PreciseTimestamp | None = Field(
        description="When the service recovered, which decides whether the RTO was met. Null until then, even if the "
        "incident was resolved, and for a merged duplicate."
    )
    merged_from: list[str] = Field(description="The references of the duplicates that were merged into it.")
    merge_suggestions: list[IncidentMergeSuggestion] = Field(description="Possible duplicates, most severe first.")
    impact_periods: list[IncidentImpactPeriod] = Field(description="Oldest first. After a merge, they can overlap.")

    @classmethod
    def from_model(cls, incident: Incident, merge_suggestions: Sequence[Incident] = ()) -> Self:
        summary_fields = dict(IncidentSummaryResponse.from_model(incident))
        del summary_fields["suspect"]  # replaced by the highest-ranked suspect below
        suspects = [
            IncidentSuspect(
                id=suspect.deployment.pk,
                reference=suspect.deployment.reference,
                version=suspect.deployment.version,
                reason=suspect.reason,
                confirmed=suspect.is_named,
            )
            for suspect in list_causes(incident.environment, get_present_failure(incident))
        ]
        periods = impact_history.list_visible_periods(incident)
        duplicates = list_duplicates(incident.pk, incident.viewer_visibility)
        return cls(
            **summary_fields,
            suspect=suspects[0] if suspects else None,
            suspects=suspects,
            error_percent=get_health(incident.environment).synthetic_error_percent,
            recovered_at=None if incident.merged_into_id else get_recovery(incident).recovered_at,
            merged_from=[duplicate.reference for duplicate in duplicates],
            merge_suggestions=[IncidentMergeSuggestion.model_validate(other) for other in merge_suggestions],
            impact_periods=[IncidentImpactPeriod.model_validate(period) for period in periods],
        )


# Which of the two a caller receives depends on whether they have internal access to the incident.
VisibleIncident = IncidentResponse | PublicIncidentResponse
VisibleIncidentSummary = IncidentSummaryResponse | PublicIncidentResponse


def serialize_incident(request: Request, incident: Incident) -> VisibleIncident:
    """Return the fields that the caller may see. It costs several queries; use `serialize_summary` in a list."""
    if not can_see_internal(request.actor, incident):
        return PublicIncidentResponse.from_model(incident)
    return IncidentResponse.from_model(incident, list_merge_suggestions(incident, request.actor))


def serialize_summary(request: Request, incident: Incident) -> VisibleIncidentSummary:
    """Return the fields that the caller may see in a list."""
    schema = IncidentSummaryResponse if can_see_internal(request.actor, incident) else PublicIncidentResponse
    return schema.from_model(incident)


def reload_and_serialize(request: Request, incident: Incident) -> VisibleIncident:
    """Serialize the incident's current state for the caller, after a change."""
    incident = scope.copy_for_viewer(Incident.objects.with_related().get(pk=incident.pk), get_visibility(request.actor))
    return serialize_incident(request, incident)

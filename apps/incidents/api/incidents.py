"""Incidents API: list, declare, read and resolve incidents, and read their timeline as pages or as a stream."""

from __future__ import annotations

from typing import Annotated
from uuid import UUID

from django.db import transaction
from django.db.models import Q
from django.http import StreamingHttpResponse
from ninja import Field, Query, Router, Status

from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, get_visibility
from apps.deployments.models import Service
from apps.incidents import lifecycle
from apps.incidents.api.environments import (
    ComponentImpact,
    Impact,
    NewAffectedEnvironment,
    resolve_components,
    resolve_impacts,
    resolve_selected_environment,
)
from apps.incidents.api.schemas import (
    VisibleIncident,
    VisibleIncidentSummary,
    reload_and_serialize,
    serialize_incident,
    serialize_summary,
)
from apps.incidents.api.terms import resolve_clients
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.impact import reassessments, scope, scope_changes
from apps.incidents.impact.scope_changes import ImpactChange
from apps.incidents.lifecycle import corrections
from apps.incidents.lifecycle.terms import parse_severity_filter
from apps.incidents.models import Incident, Severity
from apps.incidents.search.matching import filter_by_query
from apps.incidents.states import IncidentState
from apps.incidents.timeline import streams
from apps.timeline import entries
from apps.timeline.live import get_resume_seq
from apps.timeline.schemas import TimelineEventResponse
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.search import parse_query

router = Router(tags=["incidents"])


class NewIncident(rest_api.Body):
    """A new incident. Only the title, severity, service and environment are required."""

    title: str = Field(description="Short description of the problem. Visible to stakeholders.")
    severity: Annotated[str, rest_api.OneOf(Severity, custom_names=True)]
    service: str = Field(description="Service slug")
    environment: str = Field(description="Environment name")
    summary: str = Field("", description="Internal details for responders. Never shown to stakeholders.")
    started_at: rest_api.Timestamp | None = Field(
        None, description="Defaults to the start of the live release's measured failure, or else to now."
    )
    resolved_at: rest_api.Timestamp | None = Field(
        None, description="The end time of a past incident, which is created resolved and notifies no one."
    )
    externally_visible: bool = False
    affected_users_percent: float | None = None
    privacy_at_risk: bool = Field(
        False, description="Whether personal data or compliance is at risk. May require additional approvers."
    )
    impact: Impact | None = Field(None, description="The impact on the primary environment. Null follows the severity.")
    environments: list[NewAffectedEnvironment] = Field(
        default_factory=list, max_length=scope.MAX_ENVIRONMENTS, description="Further affected environments."
    )
    components: list[ComponentImpact] = Field(
        default_factory=list, max_length=200, description="Affected components of any affected service, with impact."
    )
    component_names: list[str] = Field(
        default_factory=list, max_length=50, description="Names of the primary service's affected components."
    )
    clients: list[str] = Field(
        default_factory=list, max_length=1000, description="Names of the affected clients, from GET /clients."
    )


class IncidentUpdate(rest_api.Body):
    """The fields to correct. Omitted fields are unchanged."""

    title: str = Field("", description="Visible to stakeholders and used as the subject of future emails.")
    service: str = Field("", description="Moves the incident: the slug of its new primary service")
    environment: str = Field("", description="Moves the incident: the name of its new primary environment")
    summary: str = ""
    started_at: rest_api.Timestamp | None = Field(
        None, description="When the impact started, rather than when it was detected"
    )
    resolved_at: rest_api.Timestamp | None = Field(None, description="When the impact ended. Only once resolved.")
    impact_started_at: rest_api.Timestamp | None = Field(
        None, description="Backdates the current severity, visibility and environments to this time on status pages."
    )
    affected_users_percent: float | None = Field(None, description="Percentage of users affected, or null if unknown")
    externally_visible: bool = False


class IncidentResolution(rest_api.Body):
    """How the incident was resolved. The note is internal."""

    note: str = ""
    resolved_at: rest_api.Timestamp | None = Field(default=None, description="When the impact ended. Defaults to now.")
    anyway: bool = Field(
        default=False,
        description="Resolve even if a threshold is exceeded (409 `limit_broken`) or an alert fires (`alert_firing`).",
    )
    keep_instructions: bool = Field(
        default=False,
        description="Keep the `instructions` of its updates, which are otherwise withdrawn. A data loss notice stays.",
    )


class IncidentPrivacyRisk(rest_api.Body):
    """Whether personal data or compliance is at risk, and why."""

    at_risk: bool
    reason: str = ""


class IncidentClosure(rest_api.Body):
    """The reason for closing an incident that has open follow-ups."""

    reason: str = ""


class IncidentListing(rest_api.Listing):
    """Filters for the incident list, which is ordered newest first."""

    state: Annotated[str, rest_api.OneOf(("active", *IncidentState), filter=True)] | None = None
    severity: Annotated[str, rest_api.OneOf(Severity, filter=True)] | None = None
    service: str | None = Field(None, description="Service slug")
    commander: str | None = Field(
        None, description="The commander's user ID or email. Matches only incidents to which you have internal access."
    )
    q: str | None = Field(
        None, description="Search the reference, title, service name, summary, notes, updates and post-mortem."
    )


class TimelineListing(rest_api.Listing):
    """Pagination by sequence number, oldest first. `after` is the `seq` of the last event you received."""


@router.get("/incidents", response=rest_api.Page[VisibleIncidentSummary], summary="List incidents")
def list_incidents(request: Request, listing: Query[IncidentListing]) -> rest_api.Page[VisibleIncidentSummary]:
    """Newest first. Filters are combined with AND. A filter that matches nothing returns an empty list."""
    incidents = Incident.objects.filter(organisation=request.organisation).unmerged().for_list()
    severity = parse_severity_filter(request.organisation.pk, listing.severity)
    incidents = incidents.matching(
        state=listing.state, severity=severity, service=listing.service, visibility=get_visibility(request.actor)
    )
    incidents = filter_by_query(incidents, request.actor, parse_query(listing.q or ""))
    if listing.commander:  # the commander is internal, so the filter must not reveal it
        incidents = filter_by_visibility(incidents, get_internal_visibility(request.actor))
        incidents = incidents.filter(_build_commander_filter(listing.commander))
    return rest_api.paginate(
        request,
        incidents,
        order="-declared_at",
        render=lambda incident: serialize_summary(request, incident),
    )


def _build_commander_filter(id_or_email: str) -> Q:
    try:
        return Q(commander=UUID(id_or_email))
    except ValueError:
        return Q(commander__email__iexact=id_or_email)


@router.post("/incidents", response={201: VisibleIncident}, summary="Declare an incident")
@rest_api.idempotent
def create_incident(request: Request, body: NewIncident) -> Status[VisibleIncident]:
    """Declares an incident. The token's owner is its commander until another user takes command."""
    rest_api.require_scope(request, rest_api.WRITE)
    service = rest_api.resolve_reference(Service, request, "service", slug__or_former=body.service)
    environment = rest_api.resolve_reference(
        service.environments.all(), request, "environment", name__or_former=body.environment
    )

    impact_changes = resolve_impacts(request, body.environments)
    if body.impact:  # the impact on the primary environment
        impact_changes.append(ImpactChange(environment, body.impact))
    selection = resolve_components(request, service, body.component_names, body.components)

    fields = body.model_dump(exclude={"service", "environment", "component_names", "impact"})
    fields.update(
        environments=impact_changes,
        components=selection.components,
        component_impacts=selection.impacts,
        clients=resolve_clients(request, body.clients),
    )
    incident = lifecycle.declare(
        request.organisation, by=request.actor, service=service, environment=environment, **fields
    )
    return Status(201, reload_and_serialize(request, incident))


@router.get("/incidents/{id}", response=VisibleIncident, summary="Get an incident")
def get_incident(request: Request, id: str) -> VisibleIncident:
    """Returns the same 404 for an unknown id and for another organisation's incident."""
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    return serialize_incident(request, incident)


@router.patch("/incidents/{id}", response=VisibleIncident, summary="Update an incident")
@with_edit_lock
def correct_incident(request: Request, id: str, body: IncidentUpdate) -> VisibleIncident:
    """Corrects an incident, even a resolved one. The audit log keeps the original values, and no email is sent.

    `service` and `environment` move the incident. Existing runs keep their environment, plan and approvers, and an
    environment with an unfinished run stays affected.
    """
    fields = body.model_dump(exclude_unset=True, exclude={"service", "environment"})
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    with transaction.atomic():
        corrections.correct(incident, by=request.actor, **fields)
        if body.service or body.environment:
            environment = resolve_selected_environment(request, incident, body.service, body.environment)
            scope_changes.move(incident, environment, by=request.actor)
    return reload_and_serialize(request, incident)


@router.post("/incidents/{id}/resolution", response={201: VisibleIncident}, summary="Resolve an incident")
@rest_api.idempotent
def create_resolution(request: Request, id: str, body: IncidentResolution | None = None) -> Status[VisibleIncident]:
    """Returns 409 while one of its rollbacks is in progress, or if it is already resolved.

    Returns 409 `limit_broken` while the error rate exceeds its threshold. `broken` contains the measurement.
    Returns 409 `alert_firing` while one of its alerts is firing. Set `anyway` to resolve the incident regardless.

    Its rollbacks that await approval, and the unstarted stages of a coordinated rollback, are cancelled.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    body = body or IncidentResolution()
    lifecycle.resolve(incident, by=request.actor, **body.model_dump())
    return Status(201, reload_and_serialize(request, incident))


@router.post("/incidents/{id}/privacy", response={201: VisibleIncident}, summary="Set the privacy risk")
@rest_api.idempotent
def create_privacy_judgement(request: Request, id: str, body: IncidentPrivacyRisk) -> Status[VisibleIncident]:
    """Sets the privacy risk. Open approval requests that now need other approvers are withdrawn; submit them again."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    lifecycle.set_privacy_risk(incident, by=request.actor, at_risk=body.at_risk, reason=body.reason)
    return Status(201, reload_and_serialize(request, incident))


@router.post("/incidents/{id}/confirmation", response={201: VisibleIncident}, summary="Confirm a reassessment")
@rest_api.idempotent
def create_reassessment_confirmation(request: Request, id: str) -> Status[VisibleIncident]:
    """Confirms that another user lowered, moved or resolved the incident, so its earlier approvers no longer apply."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    reassessments.confirm(incident, by=rest_api.require_person(request))
    return Status(201, reload_and_serialize(request, incident))


@router.post("/incidents/{id}/closure", response={201: VisibleIncident}, summary="Close a resolved incident")
@rest_api.idempotent
def create_closure(request: Request, id: str, body: IncidentClosure | None = None) -> Status[VisibleIncident]:
    """Returns 409 `promises_open` with the open follow-ups if there are any and no reason is given."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    lifecycle.close(incident, by=request.actor, reason=body.reason if body else "")
    return Status(201, reload_and_serialize(request, incident))


@router.get(
    "/incidents/{id}/timeline", response=rest_api.Page[TimelineEventResponse], summary="Get the incident timeline"
)
def get_timeline(request: Request, id: str, listing: Query[TimelineListing]) -> rest_api.Page[TimelineEventResponse]:
    """Oldest first. Callers without internal access receive only the events that are visible to stakeholders.

    With internal access, the events of merged duplicates are included, with their reference in `merged_from`.
    """
    incident = get_unmerged_or_404(request, id)
    events = streams.get_visible_events(incident.pk, streams.get_audience(request.actor, incident))
    return entries.paginate_events(request, events, streams.build_timeline_item)


@router.get("/incidents/{id}/stream", summary="Stream the incident timeline (server-sent events)")
def get_stream(request: Request, id: str, after: int = 0) -> StreamingHttpResponse:
    """`id:` is the sequence number and `data:` is the item as single-line JSON.

    Resume with `Last-Event-ID` or `?after=`.
    """
    incident = get_unmerged_or_404(request, id)
    # `after` is declared for the OpenAPI schema; `get_resume_seq` reads it from the request.
    return streams.item_stream(incident, request.actor, get_resume_seq(request))

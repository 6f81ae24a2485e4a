"""Incidents for programs: list, declare, read, resolve, and their timeline as pages and as a stream."""

from __future__ import annotations

from typing import Annotated, Any

from django.http import StreamingHttpResponse
from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.visibility import inside_of
from apps.deployments.models import Service
from apps.incidents import corrections, lifecycle, streams
from apps.incidents.api.as_json import as_json
from apps.incidents.api.terms import clients_named, parts_named
from apps.incidents.commitments import Pledge, ledger
from apps.incidents.models import Incident, Severity
from apps.incidents.permissions import sees_inside
from apps.incidents.states import IncidentState
from apps.incidents.terms import severities_like
from apps.timeline import entries
from apps.timeline.live import stream

router = Router(tags=["incidents"])


class NewIncident(rest_api.Body):
    """Three facts are enough: what is broken, how bad, and where."""

    title: str = Field(description="What is broken, in a few words. Stakeholders read it.")
    severity: Annotated[str, rest_api.OneOf(Severity, named=True)]
    service: str = Field(description="The service's slug")
    environment: str = Field(description="The environment's name")
    summary: str = Field("", description="For those who work on it; stakeholders never read it.")
    started_at: rest_api.Moment | None = None
    externally_visible: bool = False
    affected_users_percent: float | None = None
    privacy_at_risk: bool = Field(False, description="Or compliance: rules may ask others as well then.")
    parts: list[str] = Field(default_factory=list, max_length=50, description="Names of parts of the service.")
    clients: list[str] = Field(default_factory=list, max_length=1000, description="Names of GET /clients.")


class Correction(rest_api.Body):
    """What to say in other words or numbers. What is left out stays."""

    title: str = Field("", description="Stakeholders read it; later mails have it as their subject.")
    summary: str = ""
    started_at: rest_api.Moment | None = Field(None, description="When it began, not when somebody noticed")
    affected_users_percent: float | None = Field(None, description="null where nobody knows")
    externally_visible: bool = False


class Resolution(rest_api.Body):
    """Why it is over; stays inside."""

    note: str = ""
    anyway: bool = Field(
        default=False, description="Resolve it although a limit is broken, after a 409 `limit_broken`."
    )


class PrivacyJudgement(rest_api.Body):
    """Whether personal data or compliance is at risk, and why."""

    at_risk: bool
    reason: str = ""


class Closure(rest_api.Body):
    """Why open promises are let go."""

    reason: str = ""


class Incidents(rest_api.Listing):
    """Which incidents to list, newest first."""

    state: Annotated[str, rest_api.OneOf(("active", *IncidentState), filter=True)] | None = None
    severity: Annotated[str, rest_api.OneOf(Severity, filter=True)] | None = None
    service: str | None = None
    q: str | None = Field(None, description="Words of the title or summary.")


class Pages(rest_api.Listing):
    """Pages by number, oldest first; `after` is the seq of the last event you have."""


@router.get("/incidents", response=dict, summary="List incidents, newest first")
def list_incidents(request: Request, listing: Query[Incidents]) -> dict[str, Any]:
    """Filters combine. A filter that fits nothing gives an empty list."""
    inside = inside_of(request.actor).everything
    rows = Incident.objects.filter(organisation=request.organisation).listed()
    severity = severities_like(request.organisation.pk, listing.severity)
    rows = rows.matching(listing.state, severity, listing.service, listing.q, inside=inside)
    return rest_api.page(
        request, rows, order="-declared_at", render=lambda one: as_json(one, sees_inside(request.actor, one))
    )


@router.post("/incidents", response={201: dict}, summary="Declare an incident")
@rest_api.idempotent
def create_incident(request: Request, body: NewIncident) -> Status:
    """The person of the token leads it until somebody else takes command."""
    rest_api.require_scope(request, rest_api.WRITE)
    service = rest_api.refer(Service, request, "service", slug=body.service)
    environment = rest_api.refer(service.environments.all(), request, "environment", name=body.environment)
    given = body.model_dump(exclude={"service", "environment"})
    given |= {"parts": parts_named(request, service, body.parts), "clients": clients_named(request, body.clients)}
    incident = lifecycle.declare(
        request.organisation, by=request.actor, service=service, environment=environment, **given
    )
    return Status(201, as_json(incident, sees_inside(request.actor, incident), alone=True))


@router.get("/incidents/{id}", response=dict, summary="One incident")
def get_incident(request: Request, id: str) -> dict[str, Any]:
    """The same 404 for a foreign and an unknown id."""
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    return as_json(incident, sees_inside(request.actor, incident), alone=True)


@router.patch("/incidents/{id}", response=dict, summary="Correct what is said of an incident")
def correct_incident(request: Request, id: str, body: Correction) -> dict[str, Any]:
    """Also when it is over. The first words stay in the record, and nobody is mailed for it."""
    said = body.model_dump(exclude_unset=True)
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    return _fresh(request, corrections.correct(incident, by=request.actor, **said))


@router.post("/incidents/{id}/resolution", response={201: dict}, summary="Resolve an incident")
@rest_api.idempotent
def create_resolution(request: Request, id: str, body: Resolution | None = None) -> Status:
    """409 while a rollback of it is under way, or when it is resolved already.

    409 `limit_broken` while more requests fail than may: `broken` has the number, `anyway` resolves it all the same.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    body = body or Resolution()
    lifecycle.resolve(incident, by=request.actor, note=body.note, anyway=body.anyway)
    return Status(201, _fresh(request, incident))


@router.post("/incidents/{id}/privacy", response={201: dict}, summary="Say whether personal data is at risk")
@rest_api.idempotent
def create_privacy_judgement(request: Request, id: str, body: PrivacyJudgement) -> Status:
    """Open requests that others must approve now are withdrawn; submit them again."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    lifecycle.judge_privacy(incident, by=request.actor, at_risk=body.at_risk, reason=body.reason)
    return Status(201, _fresh(request, incident))


@router.get("/incidents/{id}/promises", response=dict, summary="Follow-up tasks, and what shows that they are done")
def list_promises(request: Request, id: str, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Open ones first, by their time. `kept_at` is null while a promise is open."""
    incident = rest_api.find(Incident, request, pk=id)
    may(request.actor, SEE_INTERNAL, incident).or_refuse()
    return rest_api.page_of_list(request, ledger(incident), render=_pledge)


@router.post("/incidents/{id}/closure", response={201: dict}, summary="Close a resolved incident")
@rest_api.idempotent
def create_closure(request: Request, id: str, body: Closure | None = None) -> Status:
    """409 `promises_open` with the open ones where no reason is given."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    lifecycle.close(incident, by=request.actor, reason=body.reason if body else "")
    return Status(201, _fresh(request, incident))


def _fresh(request: Request, incident: Incident) -> dict[str, Any]:
    return as_json(Incident.objects.told().get(pk=incident.pk), sees_inside(request.actor, incident), alone=True)


def _pledge(pledge: Pledge) -> dict[str, Any]:
    times = {"due_at": entries.moment(pledge.due_at), "kept_at": entries.moment(pledge.kept_at)}
    return {"what": pledge.what, "owner": pledge.owner, **times, "proof": pledge.proof}


@router.get("/incidents/{id}/timeline", response=dict, summary="What happened, oldest first")
def get_timeline(request: Request, id: str, listing: Query[Pages]) -> dict[str, Any]:
    """Whoever may not see the inside gets what stakeholders are told."""
    incident = rest_api.find(Incident, request, pk=id)
    events = streams.events_of(incident.pk, streams.audience_of(request.actor, incident))
    return entries.page(request, events, lambda event: entries.item(streams.told_now(event)))


@router.get("/incidents/{id}/stream", summary="The timeline as server-sent events")
def get_stream(request: Request, id: str, after: int = 0) -> StreamingHttpResponse:
    """`id:` is the seq, `data:` the item as JSON on one line; goes on after `Last-Event-ID` or `?after=`."""
    incident = rest_api.find(Incident, request, pk=id)
    return streams.item_stream(incident, request.actor, stream.cursor(request))

"""Drills API: the schedule, lifecycle actions and calendar feeds."""

from __future__ import annotations

from datetime import date
from typing import Annotated

from django.db.models import QuerySet
from ninja import Field, Query, Router, Status

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.drills import calendar_feed, lifecycle
from apps.drills.models import Calendar, Drill, Outcome
from apps.drills.schemas import (
    DrillCalendarResponse,
    DrillDetailResponse,
    DrillResponse,
    DrillRunTiming,
    UpcomingDrillResponse,
)
from apps.drills.step_times import list_run_timings
from apps.drills.unattended.api import router as schedules_router
from apps.drills.upcoming import list_upcoming
from apps.playbooks.models import Playbook
from apps.playbooks.permissions import may_read
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["drills"])
router.add_router("", schedules_router)


class NewDrill(rest_api.Body):
    """The playbook to drill, the date and the drill leader."""

    playbook: str = Field(description="Slug of a published playbook")
    day: date
    leader: str | None = Field(None, description="User ID of the drill leader")


class DrillStart(rest_api.Body):
    """The playbook to drill now, and the environment to use."""

    playbook: str = Field(description="Slug of a published playbook")
    environment: str = Field(description="ID of a non-production environment")


class NewDrillOutcome(rest_api.Body):
    """The outcome of a drill and the lessons learned."""

    outcome: Annotated[str, rest_api.OneOf(Outcome)]
    lessons: str


class DrillCancellation(rest_api.Body):
    """Why the drill is cancelled."""

    reason: str


class NewDrillCalendar(rest_api.Body):
    """A name for the feed URL, such as where it is used."""

    name: str


@router.get("/drills", response=rest_api.Page[DrillResponse], summary="List drills, newest first")
def list_drills(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[DrillResponse]:
    """Step timings are available from `GET /drills/{id}`."""
    may_read(request.actor).raise_if_denied()
    drills = Drill.objects.filter(organisation=request.organisation).select_related("playbook", "leader", "environment")
    return rest_api.paginate(request, drills, order="-day", render=DrillResponse.from_model)


@router.get("/drills/upcoming", response=rest_api.Page[UpcomingDrillResponse], summary="List upcoming drills")
def list_upcoming_drills(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[UpcomingDrillResponse]:
    """Earliest first. `drill` is null if the date is only derived from the playbook's drill interval."""
    may_read(request.actor).raise_if_denied()
    return rest_api.paginate_list(
        request, list_upcoming(request.organisation), render=UpcomingDrillResponse.from_upcoming
    )


@router.post("/drills", response={201: DrillResponse}, summary="Schedule or reschedule a drill")
@rest_api.idempotent
def create_drill(request: Request, body: NewDrill) -> Status[DrillResponse]:
    """A playbook has at most one open drill. Scheduling it again reschedules that drill."""
    rest_api.require_scope(request, rest_api.WRITE)
    playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=body.playbook)
    leader = rest_api.resolve_reference(Person, request, "leader", pk=body.leader) if body.leader else None
    drill = lifecycle.plan(playbook, by=rest_api.require_person(request), day=body.day, leader=leader)
    return Status(201, DrillResponse.from_model(_get_queryset().get(pk=drill.pk)))


@router.post("/drills/start", response={201: DrillResponse}, summary="Start a drill")
@rest_api.idempotent
def create_drill_run(request: Request, body: DrillStart) -> Status[DrillResponse]:
    """Declares a practice `incident`. Then propose the playbook for it, as in a real incident."""
    rest_api.require_scope(request, rest_api.WRITE)
    playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=body.playbook)
    environment = rest_api.resolve_reference(
        Environment.objects.select_related("service"), request, "environment", pk=body.environment
    )
    drill = lifecycle.start(playbook, by=rest_api.require_person(request), environment=environment)
    return Status(201, DrillResponse.from_model(_get_queryset().get(pk=drill.pk)))


@router.get("/drills/{id}", response=DrillDetailResponse, summary="Get a drill with step timings")
def get_drill(request: Request, id: str) -> DrillDetailResponse:
    """Each step has `expected_seconds` and `took_seconds`; the latter is null until the step has finished."""
    may_read(request.actor).raise_if_denied()
    drill = rest_api.get_or_404(_get_queryset(), request, pk=id)
    runs = [DrillRunTiming.from_timing(timing) for timing in list_run_timings(drill.incident)]
    return DrillDetailResponse(**dict(DrillResponse.from_model(drill)), runs=runs)


@router.post("/drills/{id}/outcome", response={201: DrillResponse}, summary="Close a drill and record the outcome")
@rest_api.idempotent
def create_drill_outcome(request: Request, id: str, body: NewDrillOutcome) -> Status[DrillResponse]:
    """Closes the drill with its outcome and lessons. Returns 409 while one of its runs is in progress."""
    rest_api.require_scope(request, rest_api.WRITE)
    drill = rest_api.get_or_404(_get_queryset(), request, pk=id)
    lifecycle.close(drill, by=rest_api.require_person(request), **body.model_dump())
    return Status(201, DrillResponse.from_model(_get_queryset().get(pk=drill.pk)))


@router.post("/drills/{id}/cancellation", response={201: DrillResponse}, summary="Cancel a drill")
@rest_api.idempotent
def create_drill_cancellation(request: Request, id: str, body: DrillCancellation) -> Status[DrillResponse]:
    """Cancels the drill. The next one is scheduled from the playbook's drill interval."""
    rest_api.require_scope(request, rest_api.WRITE)
    drill = rest_api.get_or_404(_get_queryset(), request, pk=id)
    lifecycle.cancel(drill, by=rest_api.require_person(request), reason=body.reason)
    return Status(201, DrillResponse.from_model(_get_queryset().get(pk=drill.pk)))


@router.post("/drill-calendars", response={201: DrillCalendarResponse}, summary="Create a calendar feed URL")
@rest_api.idempotent
def create_drill_calendar(request: Request, body: NewDrillCalendar) -> Status[DrillCalendarResponse]:
    """`url` needs no authentication. It stops working when it is revoked or its owner loses access."""
    rest_api.require_scope(request, rest_api.WRITE)
    calendar = calendar_feed.create(by=rest_api.require_person(request), name=body.name)
    url = calendar_feed.build_url(calendar)
    return Status(201, DrillCalendarResponse(id=calendar.pk, url=url, created_at=calendar.created_at))


@router.delete("/drill-calendars/{id}", response={204: None}, summary="Revoke a calendar feed URL")
def delete_drill_calendar(request: Request, id: str) -> Status:
    """Revokes your own feed URL; administrators can revoke any. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    calendar_feed.revoke(rest_api.get_or_404(Calendar, request, pk=id), by=rest_api.require_person(request))
    return Status(204, None)


def _get_queryset() -> QuerySet[Drill]:
    return Drill.objects.select_related("playbook", "leader", "incident", "environment__service")

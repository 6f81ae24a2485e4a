"""API for the schedules of unattended drills."""

from __future__ import annotations

from django.db import transaction
from ninja import Field, Query, Router, Status

from apps.deployments.models import Environment
from apps.drills.schemas import DrillScheduleDetailResponse, DrillScheduleResponse
from apps.drills.unattended import preconditions, schedules
from apps.playbooks.models import Playbook
from apps.playbooks.permissions import may_read
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["drills"])


class NewDrillSchedule(rest_api.Body):
    """The playbook to drill unattended, and where and when."""

    playbook: str = Field(description="Slug of a published playbook")
    environment: str = Field(description="ID of a non-production environment")
    starts_at: rest_api.Timestamp = Field(description="Time of the first drill")
    every_days: int | None = Field(None, description="Days between drills. Omit it for a single drill")
    days: int = Field(schedules.MAX_DAYS, description="Days until the pre-approval of recurring drills expires")


@router.get(
    "/drill-schedules", response=rest_api.Page[DrillScheduleResponse], summary="List the schedules of unattended drills"
)
def list_drill_schedules(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[DrillScheduleResponse]:
    """Newest first, including those that have ended."""
    may_read(request.actor).raise_if_denied()
    rows = schedules.get_schedules().filter(organisation=request.organisation)
    return rest_api.paginate(request, rows, order="-id", render=DrillScheduleResponse.from_model)


@router.post("/drill-schedules", response={201: DrillScheduleResponse}, summary="Schedule unattended drills")
@rest_api.idempotent
def create_drill_schedule(request: Request, body: NewDrillSchedule) -> Status[DrillScheduleResponse]:
    """Drills start only after the returned `approval` request is granted."""
    rest_api.require_scope(request, rest_api.WRITE)
    playbook = rest_api.resolve_reference(Playbook, request, "playbook", slug=body.playbook)
    environment = rest_api.resolve_reference(
        Environment.objects.select_related("service"), request, "environment", pk=body.environment
    )
    terms = schedules.ScheduleTerms(body.starts_at, body.every_days, body.days)
    with transaction.atomic():
        schedule = schedules.create(playbook, environment, terms, by=rest_api.require_person(request))
        if schedule.pre_approval.approval_request.is_self_approval:  # a token that can only write must not approve
            rest_api.require_scope(request, rest_api.APPROVE)
    return Status(201, DrillScheduleResponse.from_model(schedule))


@router.get("/drill-schedules/{id}", response=DrillScheduleDetailResponse, summary="Get a drill schedule")
def get_drill_schedule(request: Request, id: str) -> DrillScheduleDetailResponse:
    """Returns the schedule. `blocker` explains why its pre-approval allows no further drill, or is null."""
    may_read(request.actor).raise_if_denied()
    schedule = rest_api.get_or_404(schedules.get_schedules(), request, pk=id)
    blocker = "" if schedule.pre_approval.ended_at else preconditions.get_schedule_blocker(schedule)
    schedule_fields = dict(DrillScheduleResponse.from_model(schedule))
    return DrillScheduleDetailResponse(**schedule_fields, blocker=blocker or None)


@router.delete("/drill-schedules/{id}", response={204: None}, summary="Revoke a drill schedule")
def delete_drill_schedule(request: Request, id: str) -> Status:
    """Ends its pre-approval. A drill that has started continues. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    schedule = rest_api.get_or_404(schedules.get_schedules(), request, pk=id)
    schedules.revoke(schedule, by=rest_api.require_person(request))
    return Status(204, None)

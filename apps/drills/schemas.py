"""Response schemas of the drills API."""

from __future__ import annotations

from datetime import date
from typing import Literal, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from pydantic import Field

from apps.drills.models import Drill, DrillSchedule
from apps.drills.states import DrillState
from apps.drills.step_times import RunTiming, StepTiming
from apps.drills.upcoming import UpcomingDrill
from apps.web.rest_api import PreciseTimestamp, ResponseSchema

ScheduleState = Literal["awaiting_approval", "active", "ended"]


class DrillUser(ResponseSchema):
    """The leader of a drill, or the owner of a drill schedule."""

    id: UUID
    name: str


class DrillResponse(ResponseSchema):
    """One practice session of a playbook."""

    id: UUID
    playbook: str = Field(description="Playbook slug")
    day: date
    state: DrillState
    leader: DrillUser | None
    environment: UUID | None
    incident: UUID | None = Field(description="ID of the practice incident")
    started_at: PreciseTimestamp | None
    ended_at: PreciseTimestamp | None
    outcome: str | None = Field(description="`worked`, `trouble` (passed with issues) or `failed`")
    lessons: str
    schedule: UUID | None = Field(description="ID of the schedule of an unattended drill")
    skipped: bool = Field(description="Whether an unattended drill did not start, or was stopped without a result")
    html_url: str

    @classmethod
    def from_model(cls, drill: Drill) -> DrillResponse:
        return DrillResponse.from_row(
            drill,
            playbook=drill.playbook.slug,
            state=DrillState(drill.state),
            leader=DrillUser.model_validate(drill.leader) if drill.leader else None,
            environment=drill.environment_id,
            incident=drill.incident_id,
            outcome=drill.outcome or None,
            schedule=drill.schedule_id,
            skipped=drill.is_skipped,
            html_url=settings.BASE_URL + drill.get_absolute_url(),
        )


class DrillStepTiming(ResponseSchema):
    """The expected and actual duration of a step."""

    position: int
    name: str
    state: str
    expected_seconds: float
    took_seconds: float | None = Field(description="Null until the step has finished")

    @classmethod
    def from_timing(cls, timing: StepTiming) -> Self:
        return cls(
            position=timing.step.position,
            name=timing.step.name,
            state=timing.step.state,
            expected_seconds=timing.expected.total_seconds(),
            took_seconds=timing.actual.total_seconds() if timing.actual is not None else None,
        )


class DrillRunTiming(ResponseSchema):
    """One run of a drill."""

    rollback: UUID
    state: str
    steps: list[DrillStepTiming]

    @classmethod
    def from_timing(cls, timing: RunTiming) -> Self:
        steps = [DrillStepTiming.from_timing(step) for step in timing.steps]
        return cls(rollback=timing.run.pk, state=timing.run.state, steps=steps)


class DrillDetailResponse(DrillResponse):
    """A drill with the step timings of its runs."""

    runs: list[DrillRunTiming]


class UpcomingDrillResponse(ResponseSchema):
    """The next drill of a playbook."""

    playbook: str = Field(description="Playbook slug")
    day: date
    leader: DrillUser | None
    drill: UUID | None = Field(description="Null if the date is only derived from the playbook's drill interval")

    @classmethod
    def from_upcoming(cls, upcoming: UpcomingDrill) -> Self:
        return cls(
            playbook=upcoming.playbook.slug,
            day=upcoming.day,
            leader=DrillUser.model_validate(upcoming.leader) if upcoming.leader else None,
            drill=upcoming.drill.pk if upcoming.drill else None,
        )


class DrillCalendarResponse(ResponseSchema):
    """A calendar feed of on-call shifts, drills and deployment freezes."""

    id: UUID
    url: str
    created_at: PreciseTimestamp


class DrillScheduleResponse(ResponseSchema):
    """A schedule of unattended drills."""

    id: UUID
    playbook: str = Field(description="Playbook slug")
    revision: int = Field(description="Number of the pre-approved playbook revision")
    environment: UUID
    owner: DrillUser
    state: ScheduleState
    approval: UUID = Field(description="ID of the approval request")
    starts_at: PreciseTimestamp | None
    every_days: int | None = Field(description="Null for a single drill")
    next_run_at: PreciseTimestamp | None
    expires_at: PreciseTimestamp
    html_url: str

    @classmethod
    def from_model(cls, schedule: DrillSchedule) -> DrillScheduleResponse:
        pre_approval = schedule.pre_approval
        state = _get_schedule_state(schedule)
        return DrillScheduleResponse(
            id=schedule.pk,
            playbook=schedule.playbook.slug,
            revision=pre_approval.revision.number,
            environment=schedule.environment_id,
            owner=DrillUser.model_validate(schedule.owner),
            state=state,
            approval=pre_approval.approval_request_id,
            starts_at=pre_approval.starts_at,
            every_days=schedule.every_days,
            next_run_at=None if state == "ended" else schedule.next_run_at,
            expires_at=pre_approval.until,
            html_url=f"{settings.BASE_URL}{reverse('drills:drills')}#unattended",
        )


class DrillScheduleDetailResponse(DrillScheduleResponse):
    """A drill schedule, and whether it can start another drill."""

    blocker: str | None = Field(description="Why its pre-approval cannot start a drill")


def _get_schedule_state(schedule: DrillSchedule) -> ScheduleState:
    request_state = schedule.pre_approval.approval_request.state
    has_expired = schedule.pre_approval.until <= timezone.now()
    if schedule.pre_approval.ended_at or has_expired or request_state not in ("open", "granted"):
        return "ended"
    return "awaiting_approval" if request_state == "open" else "active"

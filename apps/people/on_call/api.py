"""REST API for on-call rotations and overrides."""

from __future__ import annotations

from datetime import date, datetime, time
from typing import Any, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts.models import OnCallOverride, Person, Role, Rotation
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.people.on_call import rotations, schedule
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["people"])


class NewRotation(rest_api.Body):
    """An on-call schedule. `people` lists its members in shift order; an empty list deletes the schedule."""

    people: list[str] = Field(max_length=rotations.MAX_PEOPLE, description="User IDs from GET /people.")
    role: str | None = Field(
        None, description="The role whose notifications go to the on-call user: a slug from GET /roles."
    )
    days: int = Field(7, description="Shift length in days.")
    first_day: date | None = Field(
        None, description="The schedule starts at `hands_over_at` on this date. By default, it starts now."
    )
    hands_over_at: time = time(9)
    time_zone: str = Field("", description="Defaults to the organisation's time zone.")


class NewOnCallOverride(rest_api.Body):
    """An on-call override."""

    person: str
    starts_at: rest_api.Timestamp
    ends_at: rest_api.Timestamp
    reason: str = ""


class OnCallPerson(rest_api.ResponseSchema):
    """A user in an on-call schedule, with their contact details."""

    id: UUID
    name: str
    email: str
    phone: str


class OnCallOverrideResponse(rest_api.ResponseSchema):
    """A period in which `person` replaces the scheduled user."""

    id: UUID
    person: OnCallPerson
    starts_at: datetime
    ends_at: datetime
    reason: str


class OnCallShift(rest_api.ResponseSchema):
    """A period in which one user is on call."""

    person: OnCallPerson
    starts_at: datetime
    ends_at: datetime
    replaces: OnCallPerson | None = Field(description="The scheduled user, if this period is an override.")

    @classmethod
    def from_period(cls, period: schedule.OnCall) -> Self:
        return cls(
            person=OnCallPerson.model_validate(period.person),
            starts_at=period.since,
            ends_at=period.until,
            replaces=OnCallPerson.model_validate(period.replaced_person) if period.replaced_person else None,
        )


class RotationResponse(rest_api.ResponseSchema):
    """An on-call schedule, with the user who is on call now."""

    duty: str = Field(description="`primary`, `secondary` or `manager`.")
    role: str | None
    person: OnCallPerson | None
    until: datetime | None
    next: list[OnCallShift]
    overrides: list[OnCallOverrideResponse] = Field(description="Current and future overrides.")
    html_url: str

    @classmethod
    def from_model(cls, rotation: Any) -> Self:
        """Serialise a rotation from `schedule.list_rotations`."""
        now = timezone.now()
        current = schedule.get_on_call(rotation, now)
        return cls(
            duty=rotation.duty,
            role=rotation.role.slug if rotation.role else None,
            person=OnCallPerson.model_validate(current.person) if current else None,
            until=current.until if current else None,
            next=[OnCallShift.from_period(period) for period in schedule.list_upcoming(rotation, now)],
            overrides=[OnCallOverrideResponse.model_validate(override) for override in rotation.unexpired_overrides],
            html_url=settings.BASE_URL + reverse("people:on_call"),
        )


@router.get("/on-call", response=rest_api.Page[RotationResponse], summary="List current and upcoming on-call shifts")
def list_on_call(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[RotationResponse]:
    """Schedules are sorted by escalation level. `person` is null before the first shift, or if no member is active.

    `person`, `until` and `next` are the effective schedule: they include current and future overrides.
    """
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return _paginate_rotations(request)


@router.put("/on-call/{duty}", response=rest_api.Page[RotationResponse], summary="Set an on-call schedule")
@with_edit_lock
def set_rotation(request: Request, duty: str, body: NewRotation) -> rest_api.Page[RotationResponse]:
    """`duty` is primary, secondary or manager. Requires the `admin` scope.

    The running shift keeps its user until its scheduled end. To change who is on call now, create an override.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    rotation_fields = body.model_dump(exclude={"people", "role"})
    unique_person_ids = dict.fromkeys(body.people)
    people = [rest_api.resolve_reference(Person, request, "people", pk=person_id) for person_id in unique_person_ids]
    role = rest_api.resolve_reference(Role, request, "role", slug=body.role) if body.role else None
    actor = rest_api.get_actor(request)
    rotations.set_rotation(request.organisation, by=actor, duty=duty, people=people, role=role, **rotation_fields)
    return _paginate_rotations(request)


@router.post("/on-call/{duty}/overrides", response={201: OnCallOverrideResponse}, summary="Create an on-call override")
@rest_api.idempotent
def create_override(request: Request, duty: str, body: NewOnCallOverride) -> Status[OnCallOverrideResponse]:
    """Allowed for administrators and members of the on-call schedule."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    rotation = rest_api.get_or_404(Rotation, request, duty=duty)
    rotations.may_override(rest_api.require_person(request), rotation).raise_if_denied()
    person = rest_api.resolve_reference(Person, request, "person", pk=body.person)
    override = rotations.create_override(
        rotation, by=request.person, person=person, **body.model_dump(exclude={"person"})
    )
    return Status(201, OnCallOverrideResponse.model_validate(override))


@router.delete("/on-call-overrides/{id}", response={204: None}, summary="End an on-call override")
def delete_override(request: Request, id: str) -> Status:
    """Takes effect immediately."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    override = rest_api.get_or_404(OnCallOverride.objects.select_related("rotation", "person"), request, pk=id)
    rotations.end_override(override, by=rest_api.require_person(request))
    return Status(204, None)


def _paginate_rotations(request: Request) -> rest_api.Page[RotationResponse]:
    return rest_api.paginate_list(
        request, schedule.list_rotations(request.organisation.pk), render=RotationResponse.from_model
    )

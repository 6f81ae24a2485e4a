"""REST API of who is on call."""

from __future__ import annotations

from datetime import date, time
from typing import Any

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.models import Cover, Person, Role, Rotation
from apps.accounts.on_call import rotations
from apps.accounts.on_call import schedule as calls
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request

router = Router(tags=["people"])


class NewRotation(rest_api.Body):
    """Who takes turns, in this order. An empty list ends the rotation."""

    people: list[str] = Field(max_length=rotations.MOST_PEOPLE, description="Ids of GET /people.")
    role: str | None = Field(None, description="Whose calls they take: a slug of GET /roles.")
    days: int = Field(7, description="How long a turn lasts.")
    first_day: date | None = Field(None, description="On which the turn of the first begins; today when absent.")
    hands_over_at: time = time(9)
    time_zone: str = Field("", description="The organisation's own when absent.")


class NewCover(rest_api.Body):
    """Who is on call out of turn."""

    person: str
    starts_at: rest_api.Moment
    ends_at: rest_api.Moment
    reason: str = ""


@router.get("/on-call", response=dict, summary="Who is on call now, and whose turn comes next")
def list_on_call(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """The first to be called first. `person` is null where everybody of the rotation has left."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return _listed(request)


@router.put("/on-call/{duty}", response=dict, summary="Say who takes turns being on call")
def set_rotation(request: Request, duty: str, body: NewRotation) -> dict[str, Any]:
    """As primary, secondary or manager. Needs the scope `admin`."""
    rest_api.require_scope(request, rest_api.ADMIN)
    given = body.model_dump(exclude={"people", "role"})
    people = [rest_api.refer(Person, request, "people", pk=key) for key in dict.fromkeys(body.people)]
    role = rest_api.refer(Role, request, "role", slug=body.role) if body.role else None
    by = rest_api.actor_of(request)
    rotations.set_rotation(request.organisation, by=by, duty=duty, people=people, role=role, **given)
    return _listed(request)


@router.post("/on-call/{duty}/covers", response={201: dict}, summary="Put somebody on call out of turn")
@rest_api.idempotent
def create_cover(request: Request, duty: str, body: NewCover) -> Status:
    """For administrators, and for those who take turns."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    rotation = rest_api.find(Rotation, request, duty=duty)
    rotations.may_cover(rest_api.person_of(request), rotation).or_refuse()
    person = rest_api.refer(Person, request, "person", pk=body.person)
    made = rotations.cover(rotation, by=request.person, person=person, **body.model_dump(exclude={"person"}))
    return Status(201, _cover(made))


@router.delete("/covers/{id}", response={204: None}, summary="End an on-call override")
def delete_cover(request: Request, id: str) -> Status:
    """From now on."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    made = rest_api.find(Cover.objects.select_related("rotation", "person"), request, pk=id)
    rotations.end_cover(made, by=rest_api.person_of(request))
    return Status(204, None)


def _listed(request: Request) -> dict[str, Any]:
    return rest_api.page_of_list(request, calls.rotations(request.organisation.pk), render=_as_json)


def _as_json(rotation: Any) -> dict[str, Any]:
    now = timezone.now()
    found = calls.answering(rotation, now)
    return {
        "duty": rotation.duty,
        "role": rotation.role.slug if rotation.role else None,
        "person": _person(found.person) if found else None,
        "until": found.until if found else None,
        "next": [{"person": _person(who), "starts_at": one.starts_at} for one, who in calls.ahead(rotation, now)],
        "covers": [_cover(one) for one in rotation.covered],
        "html_url": settings.BASE_URL + reverse("accounts:on_call"),
    }


def _person(person: Person) -> dict[str, str]:
    return {"id": str(person.pk), "name": person.name, "email": person.email, "phone": person.phone}


def _cover(made: Cover) -> dict[str, Any]:
    times = {"starts_at": made.starts_at, "ends_at": made.ends_at}
    return {"id": str(made.pk), "person": _person(made.person), **times, "reason": made.reason}

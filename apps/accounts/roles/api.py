"""REST API of roles and of who holds them, for administrators."""

from __future__ import annotations

from typing import Annotated, Any

from django.apps import apps
from django.db.models import Model
from ninja import Query, Router, Schema, Status
from pydantic import Field

from apps.accounts import lifecycle, rest_api
from apps.accounts.dual_control import waits_as_json
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import DEEDS, SCOPED, SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.roles import changes
from apps.accounts.roles.as_json import person_as_json, role_as_json, with_people
from apps.accounts.roles.pages import roles_of
from apps.accounts.scopes import ENVIRONMENT, SERVICE

router = Router(tags=["people"])
Right = Annotated[str, rest_api.OneOf(DEEDS)]
RightSomewhere = Annotated[str, rest_api.OneOf(right for right in DEEDS if right in SCOPED)]


class NewRole(rest_api.Body):
    """A role of one's own."""

    name: str = Field(min_length=1, max_length=120)
    slug: str = Field("", max_length=60, description="Made from the name when absent; it stays.")
    duties: str = Field("", max_length=2000)
    rights: list[Right] = Field(default_factory=list, max_length=50, description="What it may everywhere here.")


class RoleChange(rest_api.Body):
    """What a role is and may from now on; what is absent stays."""

    name: str | None = Field(None, min_length=1, max_length=120)
    duties: str | None = Field(None, max_length=2000)
    rights: list[Right] | None = Field(None, max_length=50)


class PlaceRights(rest_api.Body):
    """What a role may in one service, or in one of its environments, beside what it may everywhere."""

    service: str
    environment: str | None = None
    rights: list[RightSomewhere] = Field(max_length=50, description="An empty list takes back what was given there.")


class Substitutes(rest_api.Body):
    """Who takes the role's seat when its holders let their time run out, in this order."""

    people: list[str] = Field(max_length=50, description="Ids of GET /people.")


class NewHolding(rest_api.Body):
    """Which role to give."""

    role: str


class Contact(rest_api.Body):
    """How a person is called."""

    phone: str = Field("", max_length=40)


class RoleAnswer(Schema):
    """A role: its duties, its rights in the portal, here and there, who holds it and who stands in."""

    id: str
    slug: str
    name: str
    duties: str
    rights: list[str]
    grants: list[dict[str, Any]]
    people: list[str]
    substitutes: list[str]
    html_url: str


class ChangedRole(RoleAnswer):
    """The role as it is now, and what of the change waits until one more person has approved."""

    waits_for: list[dict[str, str]]


class Roles(Schema):
    """A page of roles."""

    items: list[RoleAnswer]
    next: str | None


@router.get("/roles", response=Roles, summary="List the roles of the organisation")
def list_roles(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """By their slug. Only for those who see the inside."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = with_people(roles_of(request.organisation))
    return rest_api.page(request, rows, order="slug", render=lambda role: role_as_json(role, request.actor))


@router.get("/roles/{slug}", response=RoleAnswer, summary="One role")
def get_role(request: Request, slug: str) -> dict[str, Any]:
    """With who holds it, who stands in, and what it may where. Only for those who see the inside."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return _told(request, slug)


@router.post("/roles", response={201: RoleAnswer}, summary="New role")
@rest_api.idempotent
def create_role(request: Request, body: NewRole) -> Status:
    """Needs the scope `admin` and an administrator."""
    rest_api.require_scope(request, rest_api.ADMIN)
    by = rest_api.person_of(request)
    role = changes.create_role(request.organisation, by=by, **body.model_dump())
    return Status(201, _told(request, role.slug))


@router.patch("/roles/{slug}", response=ChangedRole, summary="Rename a role, or change what it may")
def change_role(request: Request, slug: str, body: RoleChange) -> dict[str, Any]:
    """Its rights count from the next call of whoever holds it."""
    role = _to_change(request, slug)
    kept = {"name": role.name, "duties": role.duties, "rights": role.rights}
    changes.change_role(role, by=rest_api.person_of(request), **{**kept, **body.model_dump(exclude_none=True)})
    return {**_told(request, slug), "waits_for": waits_as_json(role)}


@router.put("/roles/{slug}/grants", response=ChangedRole, summary="Set what a role may in one place")
def set_grant(request: Request, slug: str, body: PlaceRights) -> dict[str, Any]:
    """In a service, or in one of its environments."""
    role = _to_change(request, slug)
    thing: Model = rest_api.refer(apps.get_model(SERVICE), request, "service", slug=body.service)
    if body.environment is not None:
        rows = apps.get_model(ENVIRONMENT).objects.filter(service=thing)
        thing = rest_api.refer(rows, request, "environment", name=body.environment)
    changes.grant_in(role, thing, rights=body.rights, by=rest_api.person_of(request))
    return {**_told(request, slug), "waits_for": waits_as_json(role)}


@router.put("/roles/{slug}/substitutes", response=ChangedRole, summary="Name who stands in for a role")
def set_substitutes(request: Request, slug: str, body: Substitutes) -> dict[str, Any]:
    """The whole list, in order; an empty one names nobody."""
    role = _to_change(request, slug)
    people = [rest_api.refer(Person, request, "people", pk=key) for key in dict.fromkeys(body.people)]
    changes.name_substitutes(role, people, by=rest_api.person_of(request))
    return {**_told(request, slug), "waits_for": waits_as_json(role)}


@router.post("/people/{id}/roles", response={201: dict}, summary="Give a person a role")
@rest_api.idempotent
def create_holding(request: Request, id: str, body: NewHolding) -> Status:
    """Giving it twice changes nothing. `waits_for` names what one more person has to approve first."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.find(Person, request, pk=id)
    role = rest_api.refer(Role, request, "role", slug=body.role)
    lifecycle.give_role(person, role, by=rest_api.person_of(request))
    return Status(201, {**person_as_json(person, request.actor), "waits_for": waits_as_json(person)})


@router.delete("/people/{id}/roles/{slug}", response=dict, summary="Take a role from a person")
def delete_holding(request: Request, id: str, slug: str) -> dict[str, Any]:
    """It counts from their next call."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.find(Person, request, pk=id)
    lifecycle.take_role(person, rest_api.find(Role, request, slug=slug), by=rest_api.person_of(request))
    return person_as_json(person, request.actor)


@router.put("/people/{id}/contact", response=dict, summary="Change how a person is called")
def set_contact(request: Request, id: str, body: Contact) -> dict[str, Any]:
    """One's own with the scope `write`; an administrator's deed for others, with the scope `admin`."""
    by = rest_api.person_of(request)
    person = rest_api.find(Person, request, pk=id)
    rest_api.require_scope(request, *((rest_api.WRITE, rest_api.ADMIN) if by.pk == person.pk else (rest_api.ADMIN,)))
    return person_as_json(lifecycle.change_contact(person, phone=body.phone, by=by), by)


def _told(request: Request, slug: str) -> dict[str, Any]:
    return role_as_json(rest_api.find(with_people(roles_of(request.organisation)), request, slug=slug), request.actor)


def _to_change(request: Request, slug: str) -> Role:
    rest_api.require_scope(request, rest_api.ADMIN)
    return rest_api.find(Role, request, slug=slug)

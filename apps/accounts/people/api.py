"""REST API of people."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ninja import Query, Router, Schema, Status
from pydantic import Field

from apps.accounts import lifecycle, rest_api
from apps.accounts.bulk_import import api as lists
from apps.accounts.dual_control import waits_as_json
from apps.accounts.models import Person
from apps.accounts.people import duplicate_accounts, erasure, invitations
from apps.accounts.people.people_list import PEOPLE
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_somewhere
from apps.accounts.requests import Request
from apps.accounts.roles.as_json import person_as_json

router = Router(tags=["people"])


class NewPerson(rest_api.Body):
    """Somebody to invite. A link is mailed to them: they choose a password, or accept with the account they have."""

    email: str = Field(min_length=3, max_length=254)
    name: str = Field("", max_length=200)
    roles: list[str] = Field(default_factory=list, max_length=50, description="Slugs of GET /roles.")


class Distinction(rest_api.Body):
    """The other one of two accounts that look like those of one person."""

    other: str = Field(description="The id of a person")


class PersonAnswer(Schema):
    """A person and the roles they hold."""

    id: str
    email: str
    name: str
    active: bool
    membership: str = Field(description="invited, accepted, or closed: declined or withdrawn")
    roles: list[str]
    phone: str | None
    erased: bool = Field(description="Name and address are made up: they were erased.")
    html_url: str


class ChangedPerson(PersonAnswer):
    """The person as they are now, and what of the change waits until one more person has approved."""

    waits_for: list[dict[str, str]]


class People(Schema):
    """A page of people."""

    items: list[PersonAnswer]
    next: str | None


@router.get("/people", response=People, summary="List the people of the organisation")
def list_people(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first, the deactivated too. Only for those who see the inside."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = Person.objects.filter(organisation=request.organisation).prefetch_related("roles")
    return rest_api.page(request, rows, render=lambda person: person_as_json(person, request.actor))


@router.post("/people", response={201: ChangedPerson}, summary="Add a person")
@rest_api.idempotent
def create_person(request: Request, body: NewPerson) -> Status:
    """Needs the scope `admin` and a person who may manage people. Their roles count once they accept."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = lifecycle.add_person(
        request.organisation,
        email=body.email,
        name=body.name,
        roles=body.roles,
        by=rest_api.actor_of(request),
    )
    invitations.invite_after_commit(person)
    return Status(201, _changed(request, person))


class BringingPeople(lists.Bringing):
    """What holds for the whole list."""

    invite: bool = Field(False, description="Mail everybody their invitation.")


@router.post("/people/list", response=dict, openapi_extra=lists.ACCEPTED, summary="Bring a list of people")
def bring_people(request: Request, asked: Query[BringingPeople]) -> dict[str, Any]:
    """Columns: email, name, roles, phone, in any order. Nobody is mailed without `invite`."""
    return lists.answer(request, PEOPLE, asked)


@router.get("/people/{id}", response=PersonAnswer, summary="One person")
def get_person(request: Request, id: str) -> dict[str, Any]:
    """With the roles they hold. Only for those who see the inside."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return person_as_json(rest_api.find(Person, request, pk=id), request.actor)


@router.post("/people/{id}/deactivation", response={201: ChangedPerson}, summary="End a person's access at once")
@rest_api.idempotent
def create_deactivation(request: Request, id: str) -> Status:
    """Their sessions and tokens end. 409 for the last administrator."""
    return _done(request, id, lifecycle.deactivate_person)


@router.post("/people/{id}/reactivation", response={201: ChangedPerson}, summary="Let a person in again")
@rest_api.idempotent
def create_reactivation(request: Request, id: str) -> Status:
    """With the roles they held; their old tokens stay revoked. Who never accepted is invited again."""
    return _done(request, id, lifecycle.reactivate_person)


@router.post("/people/{id}/erasure", response={201: ChangedPerson}, summary="Erase a person for good")
@rest_api.idempotent
def create_erasure(request: Request, id: str) -> Status:
    """Their name and address leave everything, the record included, which still verifies. This cannot be undone. 409
    for the last administrator, for yourself, and while a rollback needs them."""
    return _done(request, id, erasure.erase)


@router.post("/people/{id}/distinctions", response={201: ChangedPerson}, summary="Say that two accounts are two people")
@rest_api.idempotent
def create_distinction(request: Request, id: str, body: Distinction) -> Status:
    """Accounts with the same mailbox or name do not approve for each other until then. One more person has to approve,
    named in `waits_for`."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.find(Person, request, pk=id)
    other = rest_api.refer(Person, request, "other", pk=body.other)
    duplicate_accounts.tell_apart(person, other, by=rest_api.person_of(request))
    return Status(201, _changed(request, person))


@router.post("/people/{id}/invitation", response={201: PersonAnswer}, summary="Mail the invitation again")
@rest_api.idempotent
def create_invitation(request: Request, id: str) -> Status:
    """Nothing is mailed to somebody who has accepted and has a password."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.find(Person.objects.select_related("user", "organisation"), request, pk=id)
    may(rest_api.person_of(request), ADMINISTER, person).or_refuse()
    invitations.invite_after_commit(person)
    return Status(201, person_as_json(person, request.actor))


def _done(request: Request, id: str, verb: Callable[..., Person]) -> Status:
    rest_api.require_scope(request, rest_api.ADMIN)
    person = verb(rest_api.find(Person, request, pk=id), by=rest_api.person_of(request))
    if person.invited:  # again, after a no
        invitations.invite_after_commit(person)
    return Status(201, _changed(request, person))


def _changed(request: Request, person: Person) -> dict[str, Any]:
    return {**person_as_json(person, request.actor), "waits_for": waits_as_json(person)}

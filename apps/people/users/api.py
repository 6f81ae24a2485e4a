"""REST API for people."""

from __future__ import annotations

from collections.abc import Callable

from django.http import HttpResponse
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import lifecycle
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may, may_in_any_scope
from apps.people.roles.schemas import ChangedPersonResponse, PersonResponse
from apps.people.users import duplicate_accounts, erasure, invitations, invite_links
from apps.people.users.people_import import PEOPLE_IMPORTER
from apps.web import rest_api
from apps.web.bulk_import import OPENAPI_REQUEST_BODY, ImportOptions, ImportResponse, handle_import
from apps.web.requests import Request

router = Router(tags=["people"])


class NewPerson(rest_api.Body):
    """A user to invite. They receive an email link to set a password or to accept with their existing account."""

    email: str = Field(min_length=3, max_length=254)
    name: str = Field("", max_length=200)
    roles: list[str] = Field(default_factory=list, max_length=50, description="Role slugs from GET /roles.")


class MarkDistinctRequest(rest_api.Body):
    """The suspected duplicate account to mark as a different person."""

    other: str = Field(description="The ID of the other user.")


@router.get("/people", response=rest_api.Page[PersonResponse], summary="List users")
def list_people(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[PersonResponse]:
    """Oldest first, including deactivated users. Requires the `see_internal` permission."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    people = Person.objects.filter(organisation=request.organisation).prefetch_related("roles")
    return rest_api.paginate(request, people, render=lambda person: PersonResponse.from_model(person, request.actor))


@router.post("/people", response={201: ChangedPersonResponse}, summary="Invite a user")
@rest_api.idempotent
def create_person(request: Request, body: NewPerson) -> Status[ChangedPersonResponse]:
    """Requires the `admin` scope and permission to manage users.

    The roles take effect once the invitation is accepted.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    person = lifecycle.add_person(
        request.organisation,
        email=body.email,
        name=body.name,
        roles=body.roles,
        by=rest_api.get_actor(request),
    )
    invitations.send_on_commit(person)
    return Status(201, ChangedPersonResponse.from_model(person, request.actor))


class PeopleImportOptions(ImportOptions):
    """Options that apply to the whole import."""

    invite: bool = Field(False, description="Send an invitation email to each imported user.")


@router.post(
    "/people/import",
    response=ImportResponse,
    openapi_extra=OPENAPI_REQUEST_BODY,
    summary="Import users",
)
def import_people(request: Request, query: Query[PeopleImportOptions]) -> ImportResponse:
    """Columns: email, name, roles, phone and status, in any order. Invitation emails are sent only with `invite`."""
    return handle_import(request, PEOPLE_IMPORTER, query)


@router.get("/people/{id}", response=PersonResponse, summary="Get a user")
def get_person(request: Request, id: str) -> PersonResponse:
    """Includes the user's roles. Requires the `see_internal` permission."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return PersonResponse.from_model(rest_api.get_or_404(Person, request, pk=id), request.actor)


@router.post("/people/{id}/deactivation", response={201: ChangedPersonResponse}, summary="Deactivate a user")
@rest_api.idempotent
def create_deactivation(request: Request, id: str) -> Status[ChangedPersonResponse]:
    """Immediately revokes the user's sessions and tokens. Returns 409 for the last administrator."""
    return _apply_lifecycle_action(request, id, lifecycle.deactivate_person)


@router.post("/people/{id}/reactivation", response={201: ChangedPersonResponse}, summary="Reactivate a user")
@rest_api.idempotent
def create_reactivation(request: Request, id: str) -> Status[ChangedPersonResponse]:
    """Restores the user's roles; their old tokens stay revoked. A user who never accepted is invited again."""
    return _apply_lifecycle_action(request, id, lifecycle.reactivate_person)


@router.post("/people/{id}/erasure", response={201: ChangedPersonResponse}, summary="Permanently erase a user")
@rest_api.idempotent
def create_erasure(request: Request, id: str) -> Status[ChangedPersonResponse]:
    """Irreversibly removes the user's name and email everywhere, including the audit log, which remains verifiable.

    Returns 409 if the user is the last administrator, is the caller, or is still needed by a rollback.
    """
    return _apply_lifecycle_action(request, id, erasure.erase)


@router.post(
    "/people/{id}/mark-distinct", response={201: ChangedPersonResponse}, summary="Mark two accounts as different people"
)
@rest_api.idempotent
def mark_person_distinct(request: Request, id: str, body: MarkDistinctRequest) -> Status[ChangedPersonResponse]:
    """Accounts with the same mailbox or name cannot approve for each other until they are marked as distinct.

    Another user must approve this change; see `waits_for`.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.get_or_404(Person, request, pk=id)
    other_person = rest_api.resolve_reference(Person, request, "other", pk=body.other)
    duplicate_accounts.mark_distinct(person, other_person, by=rest_api.require_person(request))
    return Status(201, ChangedPersonResponse.from_model(person, request.actor))


@router.post("/people/{id}/invitation", response={201: PersonResponse}, summary="Resend an invitation")
@rest_api.idempotent
def create_invitation(request: Request, id: str) -> Status[PersonResponse]:
    """No email is sent to a user who has accepted and has a password, unless their address is unverified or shared."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.get_or_404(Person.objects.select_related("user", "organisation"), request, pk=id)
    may(rest_api.require_person(request), ADMINISTER, person).raise_if_denied()
    invitations.send_on_commit(lifecycle.lock_person(person))
    return Status(201, PersonResponse.from_model(person, request.actor))


class InviteLinkResponse(rest_api.ResponseSchema):
    """An invite link, or the approval that it is waiting for."""

    url: str | None = Field(description="Null while approval is pending, and in an idempotent replay.")
    waits_for: list[rest_api.PendingChangeSummary]


@router.post("/people/{id}/invite-link", response={201: InviteLinkResponse}, summary="Create an invite link")
@rest_api.idempotent
def create_invite_link(request: Request, id: str) -> HttpResponse:
    """The link lets its holder set up the invited user's account, and is recorded in the audit log.

    If the user's roles need a second approval, so does the link: repeat the request once it is approved.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.get_or_404(Person, request, pk=id)
    url_or_pending_change = invite_links.copy_link(person, by=rest_api.require_person(request))
    url = url_or_pending_change if isinstance(url_or_pending_change, str) else None
    response = InviteLinkResponse(url=url, waits_for=rest_api.PendingChangeSummary.list_for(person))
    return rest_api.created_with_secret(response, one_time_field="url")


def _apply_lifecycle_action(request: Request, id: str, action: Callable[..., Person]) -> Status[ChangedPersonResponse]:
    """Deactivate, reactivate or erase the user by calling `action`, and return the updated user."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.get_or_404(Person, request, pk=id)
    person = action(person, by=rest_api.require_person(request))
    if person.is_invited:  # reactivating a user who never accepted invites them again
        invitations.send_on_commit(person)
    return Status(201, ChangedPersonResponse.from_model(person, request.actor))

"""REST API for tokens and SSO group mappings."""

from __future__ import annotations

from datetime import datetime
from typing import Annotated, Self
from uuid import UUID

from django.db.models import QuerySet
from django.http import HttpResponse
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts.authentication import SCOPES
from apps.accounts.models import GroupMapping, Role, Token
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.exceptions import ForbiddenError
from apps.people.access import tokens
from apps.people.roles import directory_groups
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["people"])


class NewToken(rest_api.Body):
    """A new API token. Set `service` to create a service token, which cannot propose, approve or reject changes."""

    name: str = Field(min_length=1, max_length=120)
    scopes: list[Annotated[str, rest_api.OneOf(SCOPES)]] = Field(default_factory=lambda: ["read"], max_length=10)
    expires_at: rest_api.Timestamp | None = None
    service: bool = False


class TokenResponse(rest_api.ResponseSchema):
    """A token without its secret."""

    id: UUID
    name: str
    prefix: str
    owner: str | None = Field(description="The owner's email address. Null for a service token.")
    scopes: list[str]
    created_at: datetime
    expires_at: datetime | None
    last_used_at: datetime | None
    revoked_at: datetime | None

    @classmethod
    def from_model(cls, token: Token) -> Self:
        return cls.from_row(token, owner=token.person.email if token.person else None)


class CreatedTokenResponse(TokenResponse):
    """A newly created token. `secret` is returned only once; a replay with the same idempotency key returns null."""

    secret: str | None


class NewGroupMapping(rest_api.Body):
    """Assigns `role` to the members of the SSO group `group`, from their next sign-in."""

    group: str = Field(min_length=1, max_length=200)
    role: str = Field(description="A role slug from GET /roles.")


class GroupMappingResponse(rest_api.ResponseSchema):
    """A mapping from an SSO group to a role."""

    id: UUID
    group: str
    role: str

    @classmethod
    def from_model(cls, mapping: GroupMapping) -> Self:
        return cls(id=mapping.pk, group=mapping.group, role=mapping.role.slug)


@router.get("/tokens", response=rest_api.Page[TokenResponse], summary="List API tokens")
def list_tokens(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[TokenResponse]:
    """Lists your tokens, including revoked ones. Administrators see all tokens. Secrets are never returned."""
    return rest_api.paginate(request, _get_visible_tokens(request), render=TokenResponse.from_model)


@router.post("/tokens", response={201: CreatedTokenResponse}, summary="Create an API token")
@rest_api.idempotent
def create_token(request: Request, body: NewToken) -> HttpResponse:
    """The secret is returned only once. Creating a service token requires the `admin` scope.

    A personal token cannot exceed the calling token's scopes or expiry.

    A token with the `approve` scope expires after at most 90 days; see `expires_at` in the response.
    """
    expires_at = body.expires_at
    if body.service:
        rest_api.require_scope(request, rest_api.ADMIN)
    else:
        rest_api.require_person(request)
        expires_at = _limit_to_calling_token(request.token, body)
    token, secret = tokens.create_token(
        request.organisation,
        person=None if body.service else request.person,
        name=body.name,
        scopes=body.scopes,
        expires_at=expires_at,
        by=rest_api.get_actor(request),
    )
    response = CreatedTokenResponse(**dict(TokenResponse.from_model(token)), secret=secret)
    return rest_api.created_with_secret(response, one_time_field="secret")


@router.delete("/tokens/{id}", response={204: None}, summary="Revoke an API token")
def revoke_token(request: Request, id: str) -> Status:
    """Immediately revokes one of your tokens.

    Administrators can also revoke service tokens and other users' tokens, which requires the `admin` scope.
    """
    token = rest_api.get_or_404(_get_visible_tokens(request), request, pk=id)
    is_own_token = request.person is not None and token.person_id == request.person.pk
    if not is_own_token:
        rest_api.require_scope(request, rest_api.ADMIN)
    tokens.revoke_token(token, by=rest_api.get_actor(request))
    return Status(204, None)


@router.get("/group-mappings", response=rest_api.Page[GroupMappingResponse], summary="List SSO group mappings")
def list_group_mappings(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[GroupMappingResponse]:
    """Oldest first. Requires permission to manage users."""
    may(rest_api.get_actor(request), ADMINISTER, request.organisation).raise_if_denied()
    mappings = GroupMapping.objects.filter(organisation=request.organisation).select_related("role")
    return rest_api.paginate(request, mappings, render=GroupMappingResponse.from_model)


@router.post(
    "/group-mappings",
    response={201: GroupMappingResponse, 202: rest_api.PendingChangesResponse},
    summary="Create an SSO group mapping",
)
@rest_api.idempotent
def create_group_mapping(
    request: Request, body: NewGroupMapping
) -> Status[GroupMappingResponse | rest_api.PendingChangesResponse]:
    """Requires the `admin` scope. Returns 202 if the change needs approval from another user."""
    rest_api.require_scope(request, rest_api.ADMIN)
    may(rest_api.get_actor(request), ADMINISTER, request.organisation).raise_if_denied()
    role = rest_api.resolve_reference(Role, request, "role", slug=body.role)
    mapping = directory_groups.add_mapping(
        request.organisation, group=body.group, role=role, by=rest_api.get_actor(request)
    )
    if mapping is None:  # not created until another user approves it
        pending_changes = rest_api.PendingChangeSummary.list_for(request.organisation)
        return Status(202, rest_api.PendingChangesResponse(waits_for=pending_changes))
    return Status(201, GroupMappingResponse.from_model(mapping))


@router.delete("/group-mappings/{id}", response={204: None}, summary="Delete an SSO group mapping")
def delete_group_mapping(request: Request, id: str) -> Status:
    """Requires the `admin` scope.

    Deleting a role's last mapping revokes the role from everyone who got it through a group.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    may(rest_api.get_actor(request), ADMINISTER, request.organisation).raise_if_denied()
    mapping = rest_api.get_or_404(GroupMapping.objects.select_related("role"), request, pk=id)
    directory_groups.remove_mapping(mapping, by=rest_api.get_actor(request))
    return Status(204, None)


def _get_visible_tokens(request: Request) -> QuerySet[Token]:
    """Return all tokens for an administrator, otherwise the caller's own. A service token sees only itself."""
    queryset = Token.objects.filter(organisation=request.organisation).select_related("person")
    if may(rest_api.get_actor(request), ADMINISTER, request.organisation):
        return queryset
    if request.person:
        return queryset.filter(person=request.person)
    return queryset.filter(pk=request.token.pk)


def _limit_to_calling_token(calling_token: Token, body: NewToken) -> datetime | None:
    """Return the new token's expiry, capped at the calling token's. Raises ForbiddenError for additional scopes."""
    allowed_scopes = {"read", *calling_token.scopes}  # every token can read
    extra_scopes = sorted(set(body.scopes) - allowed_scopes)
    if extra_scopes:
        raise ForbiddenError(
            f"Cannot grant the {extra_scopes[0]} scope because the calling token does not have it. Create the "
            "token from your profile page instead."
        )
    expiries = [expiry for expiry in (body.expires_at, calling_token.expires_at) if expiry is not None]
    return min(expiries, default=None)

"""REST API of tokens and of the groups of the sign-in service."""

from __future__ import annotations

import json
from datetime import datetime
from typing import Annotated, Any

from django.db.models import Q, QuerySet
from django.http import HttpResponse
from ninja import Query, Router, Schema, Status
from ninja.responses import NinjaJSONEncoder
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.access import tokens
from apps.accounts.dual_control import waits_as_json
from apps.accounts.models import GroupMapping, Role, Token
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.rest_api.tokens import SCOPES
from apps.accounts.roles import directory_groups
from apps.timeline.exceptions import Forbidden

router = Router(tags=["people"])


class NewToken(rest_api.Body):
    """A token for a program. `service` makes one that acts for nobody: it reports, and never votes or proposes."""

    name: str = Field(min_length=1, max_length=120)
    scopes: list[Annotated[str, rest_api.OneOf(SCOPES)]] = Field(default_factory=lambda: ["read"], max_length=10)
    expires_at: rest_api.Moment | None = None
    service: bool = False


class TokenAnswer(Schema):
    """A token without its secret."""

    id: str
    name: str
    prefix: str
    owner: str | None
    scopes: list[str]
    created_at: datetime
    expires_at: datetime | None
    last_used_at: datetime | None
    revoked_at: datetime | None


class CreatedToken(TokenAnswer):
    """A token as it is created. `secret` is told this once; a repeat with the same key gets null."""

    secret: str | None


class Tokens(Schema):
    """A page of tokens."""

    items: list[TokenAnswer]
    next: str | None


class NewMapping(rest_api.Body):
    """Whoever the sign-in service calls a member of `group` holds `role`, from their next sign-in."""

    group: str = Field(min_length=1, max_length=200)
    role: str = Field(description="A slug of GET /roles.")


class MappingAnswer(Schema):
    """Which group gives which role."""

    id: str
    group: str
    role: str


class Mappings(Schema):
    """A page of mappings."""

    items: list[MappingAnswer]
    next: str | None


@router.get("/tokens", response=Tokens, summary="List one's own tokens, and for administrators everybody's")
def list_tokens(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Revoked ones too; never their secrets."""
    return rest_api.page(request, _visible(request), render=token_as_json)


@router.post("/tokens", response={201: CreatedToken}, summary="Create a token, and tell its secret once")
@rest_api.idempotent
def create_token(request: Request, body: NewToken) -> HttpResponse:
    """For a service it needs the scope `admin`. A token for oneself gets no scope and no day more than the one used.
    One that may approve ends after 90 days at the latest; `expires_at` of the answer says when.
    """
    expires_at = body.expires_at
    if body.service:
        rest_api.require_scope(request, rest_api.ADMIN)
    else:
        rest_api.person_of(request)
        expires_at = _no_more_than(request.token, body)
    token, secret = tokens.create_token(
        request.organisation,
        person=None if body.service else request.person,
        name=body.name,
        scopes=body.scopes,
        expires_at=expires_at,
        by=rest_api.actor_of(request),
    )
    said = token_as_json(token)
    answer = HttpResponse(_written({**said, "secret": secret}), status=201, content_type="application/json")
    answer.kept = _written({**said, "secret": None})  # type: ignore[attr-defined]
    return answer


@router.delete("/tokens/{id}", response={204: None}, summary="Revoke a token at once")
def revoke_token(request: Request, id: str) -> Status:
    """One's own; an administrator needs the scope `admin` for those of services and of colleagues."""
    token = rest_api.find(_visible(request), request, pk=id)
    if request.person is None or token.person_id != request.person.pk:
        rest_api.require_scope(request, rest_api.ADMIN)
    tokens.revoke_token(token, by=rest_api.actor_of(request))
    return Status(204, None)


@router.get("/group-mappings", response=Mappings, summary="List which group of the sign-in service gives which role")
def list_group_mappings(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first. Only for who may manage people."""
    may(rest_api.actor_of(request), ADMINISTER, request.organisation).or_refuse()
    rows = GroupMapping.objects.filter(organisation=request.organisation).select_related("role")
    return rest_api.page(request, rows, render=mapping_as_json)


@router.post(
    "/group-mappings",
    response={201: MappingAnswer, 202: dict},
    summary="Let a group of the sign-in service give a role",
)
@rest_api.idempotent
def create_group_mapping(request: Request, body: NewMapping) -> Status:
    """Needs the scope `admin`. 202 where one more person has to approve first."""
    rest_api.require_scope(request, rest_api.ADMIN)
    may(rest_api.actor_of(request), ADMINISTER, request.organisation).or_refuse()
    role = rest_api.refer(Role, request, "role", slug=body.role)
    made = directory_groups.add_mapping(
        request.organisation, group=body.group, role=role, by=rest_api.actor_of(request)
    )
    if made is None:
        return Status(202, {"waits_for": waits_as_json(request.organisation)})
    return Status(201, mapping_as_json(made))


@router.delete("/group-mappings/{id}", response={204: None}, summary="Let a group give a role no longer")
def delete_group_mapping(request: Request, id: str) -> Status:
    """Needs the scope `admin`. With the last group of a role, whoever had it by a group loses it."""
    rest_api.require_scope(request, rest_api.ADMIN)
    may(rest_api.actor_of(request), ADMINISTER, request.organisation).or_refuse()
    mapping = rest_api.find(GroupMapping.objects.select_related("role"), request, pk=id)
    directory_groups.remove_mapping(mapping, by=rest_api.actor_of(request))
    return Status(204, None)


def token_as_json(token: Token) -> dict[str, Any]:
    """Return what programs see of a token."""
    kept = ("name", "prefix", "scopes", "created_at", "expires_at", "last_used_at", "revoked_at")
    owner = token.person.email if token.person else None
    return {"id": str(token.pk), "owner": owner, **{name: getattr(token, name) for name in kept}}


def mapping_as_json(mapping: GroupMapping) -> dict[str, Any]:
    """Return what programs see of a mapping."""
    return {"id": str(mapping.pk), "group": mapping.group, "role": mapping.role.slug}


def _visible(request: Request) -> QuerySet[Token]:
    rows = Token.objects.filter(organisation=request.organisation).select_related("person")
    if may(rest_api.actor_of(request), ADMINISTER, request.organisation):
        return rows
    return rows.filter(Q(person=request.person) if request.person else Q(pk=request.token.pk))


def _no_more_than(mine: Token, body: NewToken) -> datetime | None:
    """Return when the new token ends. A token makes none that may do more than itself, or lives longer."""
    if beyond := sorted(set(body.scopes) - set(mine.scopes) - {"read"}):  # every token may read
        raise Forbidden(f"This token has not the scope {beyond[0]} itself, so it gives none. Use the profile.")
    ends = [at for at in (body.expires_at, mine.expires_at) if at is not None]
    return min(ends, default=None)


def _written(said: dict[str, Any]) -> str:
    return json.dumps(said, cls=NinjaJSONEncoder)

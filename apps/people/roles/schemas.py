"""Response schemas for people and roles."""

from __future__ import annotations

from typing import Any, Self
from uuid import UUID

from django.conf import settings
from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Q, QuerySet, TextField
from django.db.models.functions import Cast
from django.urls import reverse
from pydantic import Field

from apps.accounts.models import Grant, Person, Role
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import Principal, can_see, may_in_any_scope
from apps.web import rest_api


class PersonResponse(rest_api.ResponseSchema):
    """A user and their roles."""

    id: UUID
    email: str
    name: str
    active: bool
    membership: str = Field(description="Invitation status: invited, accepted, or closed (declined or revoked).")
    roles: list[str]
    phone: str | None = Field(description="Null for another user, unless you have the `see_internal` permission.")
    erased: bool = Field(description="Whether the user was erased. If true, the name and email are placeholders.")
    html_url: str

    @classmethod
    def from_model(cls, person: Person, viewer: Principal) -> PersonResponse:
        show_phone = viewer.pk == person.pk or may_in_any_scope(viewer, SEE_INTERNAL)
        return PersonResponse.from_row(
            person,
            roles=sorted(role.slug for role in person.roles.all()),
            phone=person.phone if show_phone else None,
            erased=person.erased_at is not None,
            html_url=settings.BASE_URL + reverse("people:person", args=[person.pk]),
        )


class ChangedPersonResponse(PersonResponse):
    """The user's current state, and any part of the change that is waiting for a second approval."""

    waits_for: list[rest_api.PendingChangeSummary]

    @classmethod
    def from_model(cls, person: Person, viewer: Principal) -> Self:
        fields = dict(PersonResponse.from_model(person, viewer))
        return cls(**fields, waits_for=rest_api.PendingChangeSummary.list_for(person))


class RoleGrant(rest_api.ResponseSchema):
    """A role's permissions in one service or environment."""

    service: str
    environment: str | None
    permissions: list[str] = Field(description="Permissions in this scope.")

    @classmethod
    def from_model(cls, grant: Grant) -> Self:
        service = grant.environment.service if grant.environment else grant.service
        assert service is not None
        environment_name = grant.environment.name if grant.environment else None
        return cls(service=service.slug, environment=environment_name, permissions=grant.permission_codes)


class RoleResponse(rest_api.ResponseSchema):
    """A role with its responsibilities, organisation-wide and scoped permissions, members and backup approvers."""

    id: UUID
    slug: str
    name: str
    duties: str
    permissions: list[str] = Field(description="Organisation-wide permissions.")
    grants: list[RoleGrant] = Field(description="Grants in the scopes that you can see.")
    people: list[str] = Field(description="The IDs of its active members.")
    backup_approvers: list[UUID] = Field(description="The IDs of its backup approvers, by priority.")
    html_url: str

    @classmethod
    def from_model(cls, role: Any, viewer: Principal) -> Self:
        """Serialise a role that was loaded through `annotate_holder_ids`."""
        return cls.from_row(
            role,
            permissions=role.permission_codes,
            grants=[RoleGrant.from_model(grant) for grant in role.prefetched_grants if can_see(viewer, grant)],
            people=role.holder_ids,
            backup_approvers=[substitute.person_id for substitute in role.prefetched_substitutes],
            html_url=settings.BASE_URL + reverse("people:role", args=[role.slug]),
        )


class ChangedRoleResponse(RoleResponse):
    """The role's current state, and any part of the change that is waiting for a second approval."""

    waits_for: list[rest_api.PendingChangeSummary]


def annotate_holder_ids(roles: QuerySet[Role]) -> QuerySet[Role]:
    """Annotate roles from `pages.get_roles` with `holder_ids`, the active holders ordered by name."""
    person_id = Cast("assignments__person", TextField())
    holder_ids = ArrayAgg(
        person_id, filter=Q(assignments__person__active=True), order_by="assignments__person__name", default=[]
    )
    return roles.annotate(holder_ids=holder_ids)

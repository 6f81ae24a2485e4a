"""REST API for managing roles and role assignments."""

from __future__ import annotations

from typing import Annotated

from django.apps import apps
from django.db.models import Model
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import lifecycle
from apps.accounts.models import Person, Role
from apps.accounts.permission_codes import PERMISSION_LABELS, SCOPED_PERMISSIONS, SEE_INTERNAL
from apps.accounts.permissions import ENVIRONMENT_LABEL, SERVICE_LABEL, may_in_any_scope
from apps.people.roles import changes
from apps.people.roles.pages import get_roles
from apps.people.roles.schemas import (
    ChangedPersonResponse,
    ChangedRoleResponse,
    PersonResponse,
    RoleResponse,
    annotate_holder_ids,
)
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["people"])
PermissionCode = Annotated[str, rest_api.OneOf(PERMISSION_LABELS)]
ScopedPermissionCode = Annotated[
    str, rest_api.OneOf(permission for permission in PERMISSION_LABELS if permission in SCOPED_PERMISSIONS)
]


class NewRole(rest_api.Body):
    """A custom role."""

    name: str = Field(min_length=1, max_length=120)
    slug: str = Field(
        "", max_length=60, description="Defaults to a slug generated from the name. Cannot be changed later."
    )
    duties: str = Field("", max_length=2000)
    permissions: list[PermissionCode] = Field(
        default_factory=list, max_length=50, description="Organisation-wide permissions."
    )


class RoleChange(rest_api.Body):
    """Changes to a role. Omitted fields keep their value."""

    name: str | None = Field(None, min_length=1, max_length=120)
    duties: str | None = Field(None, max_length=2000)
    permissions: list[PermissionCode] | None = Field(None, max_length=50)


class RoleGrantChange(rest_api.Body):
    """A role's permissions in one service or environment, in addition to its organisation-wide ones."""

    service: str
    environment: str | None = None
    permissions: list[ScopedPermissionCode] = Field(
        max_length=50, description="Permissions in this scope. An empty list removes the grant."
    )


class BackupApproversChange(rest_api.Body):
    """The backup approvers for a role, by priority. They can approve if the role's members do not respond in time."""

    people: list[str] = Field(max_length=50, description="User IDs from GET /people.")


class NewRoleAssignment(rest_api.Body):
    """The role to assign."""

    role: str


class ContactChange(rest_api.Body):
    """A user's contact details."""

    phone: str = Field("", max_length=40)


@router.get("/roles", response=rest_api.Page[RoleResponse], summary="List roles")
def list_roles(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[RoleResponse]:
    """Ordered by slug. Requires the `see_internal` permission."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    roles = annotate_holder_ids(get_roles(request.organisation))
    return rest_api.paginate(
        request, roles, order="slug", render=lambda role: RoleResponse.from_model(role, request.actor)
    )


@router.get("/roles/{slug}", response=RoleResponse, summary="Get a role")
def get_role(request: Request, slug: str) -> RoleResponse:
    """Includes members, backup approvers and scoped permissions. Requires the `see_internal` permission."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return _load_role(request, slug)


@router.post("/roles", response={201: RoleResponse}, summary="Create a role")
@rest_api.idempotent
def create_role(request: Request, body: NewRole) -> Status[RoleResponse]:
    """Administrators only. Requires the `admin` scope."""
    rest_api.require_scope(request, rest_api.ADMIN)
    actor = rest_api.require_person(request)
    fields = body.model_dump(exclude={"permissions"})
    role = changes.create_role(request.organisation, by=actor, permission_codes=body.permissions, **fields)
    return Status(201, _load_role(request, role.slug))


@router.patch("/roles/{slug}", response=ChangedRoleResponse, summary="Update a role")
@with_edit_lock
def change_role(request: Request, slug: str, body: RoleChange) -> ChangedRoleResponse:
    """Permission changes apply from each member's next request."""
    role = _get_role_for_update(request, slug)
    changes.change_role(
        role,
        by=rest_api.require_person(request),
        name=role.name if body.name is None else body.name,
        duties=role.duties if body.duties is None else body.duties,
        permission_codes=role.permission_codes if body.permissions is None else body.permissions,
    )
    return _reload_changed_role(request, role)


@router.put("/roles/{slug}/grants", response=ChangedRoleResponse, summary="Set a role's scoped permissions")
def set_grant(request: Request, slug: str, body: RoleGrantChange) -> ChangedRoleResponse:
    """The scope is a service or one of its environments."""
    role = _get_role_for_update(request, slug)
    service_model = apps.get_model(SERVICE_LABEL)
    service: Model = rest_api.resolve_reference(service_model, request, "service", slug__or_former=body.service)
    target = service
    if body.environment is not None:
        environments = apps.get_model(ENVIRONMENT_LABEL).objects.filter(service=service)
        target = rest_api.resolve_reference(environments, request, "environment", name__or_former=body.environment)
    changes.set_grant(role, target, permission_codes=body.permissions, by=rest_api.require_person(request))
    return _reload_changed_role(request, role)


@router.put("/roles/{slug}/backup-approvers", response=ChangedRoleResponse, summary="Set a role's backup approvers")
@with_edit_lock
def set_backup_approvers(request: Request, slug: str, body: BackupApproversChange) -> ChangedRoleResponse:
    """Replaces the whole ordered list. An empty list removes all backup approvers."""
    role = _get_role_for_update(request, slug)
    unique_person_ids = dict.fromkeys(body.people)
    people = [rest_api.resolve_reference(Person, request, "people", pk=person_id) for person_id in unique_person_ids]
    changes.set_substitutes(role, people, by=rest_api.require_person(request))
    return _reload_changed_role(request, role)


@router.post("/people/{id}/roles", response={201: ChangedPersonResponse}, summary="Assign a role to a user")
@rest_api.idempotent
def create_holding(request: Request, id: str, body: NewRoleAssignment) -> Status[ChangedPersonResponse]:
    """Assigning a role twice has no effect. `waits_for` lists anything that needs a second approval first."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.get_or_404(Person, request, pk=id)
    role = rest_api.resolve_reference(Role, request, "role", slug=body.role)
    lifecycle.assign_role(person, role, by=rest_api.require_person(request))
    return Status(201, ChangedPersonResponse.from_model(person, request.actor))


@router.delete("/people/{id}/roles/{slug}", response=PersonResponse, summary="Remove a role from a user")
def delete_holding(request: Request, id: str, slug: str) -> PersonResponse:
    """Takes effect from the user's next request."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.get_or_404(Person, request, pk=id)
    lifecycle.revoke_role(person, rest_api.get_or_404(Role, request, slug=slug), by=rest_api.require_person(request))
    return PersonResponse.from_model(person, request.actor)


@router.put("/people/{id}/contact", response=PersonResponse, summary="Update a user's contact details")
@with_edit_lock
def set_contact(request: Request, id: str, body: ContactChange) -> PersonResponse:
    """Updating your own details requires the `write` scope. Administrators can update any user with `admin`."""
    actor = rest_api.require_person(request)
    person = rest_api.get_or_404(Person, request, pk=id)
    if actor.pk == person.pk:
        rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    else:
        rest_api.require_scope(request, rest_api.ADMIN)
    person = lifecycle.change_contact(person, phone=body.phone, by=actor)
    return PersonResponse.from_model(person, actor)


def _load_role(request: Request, slug: str) -> RoleResponse:
    roles = annotate_holder_ids(get_roles(request.organisation))
    return RoleResponse.from_model(rest_api.get_or_404(roles, request, slug=slug), request.actor)


def _reload_changed_role(request: Request, role: Role) -> ChangedRoleResponse:
    fields = dict(_load_role(request, role.slug))
    return ChangedRoleResponse(**fields, waits_for=rest_api.PendingChangeSummary.list_for(role))


def _get_role_for_update(request: Request, slug: str) -> Role:
    rest_api.require_scope(request, rest_api.ADMIN)
    return rest_api.get_or_404(Role, request, slug=slug)

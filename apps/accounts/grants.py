"""Syncs roles to django-guardian: each role is a group with permissions on its organisation and scopes."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterable
from typing import NamedTuple, TypedDict

from django.contrib.auth.models import Group
from django.db import connection
from guardian.models import GroupObjectPermission

from apps.accounts.models import Grant, Organisation, Person, Role, RoleAssignment
from apps.accounts.permission_codes import ADMINISTER, SCOPED_PERMISSIONS
from apps.accounts.permissions import (
    ENVIRONMENT_LABEL,
    ORGANISATION_LABEL,
    SERVICE_LABEL,
    clear_permission_cache,
    get_permissions,
)
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.core.exceptions import ForbiddenError
from apps.timeline.audit_log import System

MAX_LISTED_ADMINISTRATORS = 20


class ObjectPermission(NamedTuple):
    model_label: str  # "app.model"
    object_id: str
    codename: str


class PermissionLoss(TypedDict):
    """The details of an event that takes permissions away, as `find_colleague_removal` reads them in Postgres."""

    lost: list[str]
    lost_by_scope: dict[str, list[str]]  # by the ID of the organisation, a service or an environment


# A new organisation needs about 150 rows; creating them through the ORM took longer than the rest of its setup. A
# codename without a Permission row is rejected by the table.
INSERT_PERMISSIONS_SQL = """
    INSERT INTO guardian_groupobjectpermission (group_id, content_type_id, object_pk, permission_id)
    SELECT wanted.group_id, kind.id, wanted.object_id, permission.id
      FROM json_to_recordset(%s::json) AS wanted (group_id integer, model_label text, object_id text, codename text)
      LEFT JOIN django_content_type AS kind ON kind.app_label || '.' || kind.model = wanted.model_label
      LEFT JOIN auth_permission AS permission
        ON (permission.content_type_id, permission.codename) = (kind.id, wanted.codename)
"""


def create_standard_roles(organisation: Organisation) -> list[Role]:
    """Create the standard roles for a new organisation, each with its group and permissions."""
    groups = Group.objects.bulk_create([Group(name=f"{organisation.slug}: {role.slug}") for role in STANDARD_ROLES])
    roles = Role.objects.bulk_create(
        Role(
            organisation=organisation,
            slug=standard_role.slug,
            name=standard_role.name,
            duties=standard_role.duties,
            permission_codes=sorted(standard_role.permissions),
            group=group,
        )
        for standard_role, group in zip(STANDARD_ROLES, groups, strict=True)
    )
    # The groups are new, so there are no existing permissions to reconcile.
    _insert_permissions(
        [(role.group_id, permission) for role in roles for permission in sorted(_get_organisation_permissions(role))]
    )
    return roles


def create_group(role: Role) -> Group:
    """Create the group for a custom role. The role ID makes the group name unique."""
    return Group.objects.create(name=f"{role.slug[:60]}: {role.pk}")


def sync_permissions(roles: Iterable[Role]) -> None:
    """Add and delete django-guardian permissions so that each role's group has exactly the role's permissions.

    These come from `Role.permission_codes` (organisation-wide) and `Grant` rows (for one service or environment).
    """
    roles_by_group = {role.group_id: role for role in roles if role.group_id is not None}
    desired: dict[int | None, set[ObjectPermission]] = {
        group_id: _get_organisation_permissions(role) for group_id, role in roles_by_group.items()
    }
    for grant in Grant.objects.filter(role__in=roles_by_group.values()).select_related("role"):
        desired[grant.role.group_id].update(_get_grant_permissions(grant))

    stale_ids = []
    existing: dict[int | None, set[ObjectPermission]] = {group_id: set() for group_id in desired}
    for row in GroupObjectPermission.objects.filter(group__in=desired).select_related("permission__content_type"):
        permission = _to_object_permission(row)
        existing[row.group_id].add(permission)
        if permission not in desired[row.group_id]:
            stale_ids.append(row.pk)
    GroupObjectPermission.objects.filter(pk__in=stale_ids).delete()

    missing = []
    for group_id, permissions in desired.items():
        for permission in sorted(permissions - existing[group_id]):
            missing.append((group_id, permission))
    _insert_permissions(missing)


def add_to_role_group(person: Person, role: Role) -> None:
    """Add an active person's user to the role's group and clear the person's permission cache."""
    if person.user is not None and person.active and role.group is not None:
        person.user.groups.add(role.group)
    clear_permission_cache(person)


def remove_from_role_group(person: Person, role: Role) -> None:
    """Remove the person's user from the role's group and clear the person's permission cache."""
    if person.user is not None and role.group is not None:
        person.user.groups.remove(role.group)
    clear_permission_cache(person)


def _get_organisation_permissions(role: Role) -> set[ObjectPermission]:
    return {
        ObjectPermission(ORGANISATION_LABEL, str(role.organisation_id), codename) for codename in role.permission_codes
    }


def _get_grant_permissions(grant: Grant) -> set[ObjectPermission]:
    model_label = SERVICE_LABEL if grant.service_id else ENVIRONMENT_LABEL
    object_id = str(grant.service_id or grant.environment_id)
    codenames = SCOPED_PERMISSIONS.intersection(grant.permission_codes)
    return {ObjectPermission(model_label, object_id, codename) for codename in codenames}


def _to_object_permission(row: GroupObjectPermission) -> ObjectPermission:
    content_type = row.permission.content_type
    return ObjectPermission(f"{content_type.app_label}.{content_type.model}", row.object_pk, row.permission.codename)


def _insert_permissions(group_permissions: list[tuple[int | None, ObjectPermission]]) -> None:
    """Insert a django-guardian object permission for each (group ID, permission) pair, in one query."""
    if not group_permissions:
        return
    rows = [
        {"group_id": group_id, "model_label": model_label, "object_id": object_id, "codename": codename}
        for group_id, (model_label, object_id, codename) in group_permissions
    ]
    with connection.cursor() as cursor:
        cursor.execute(INSERT_PERMISSIONS_SQL, [json.dumps(rows)])


def get_role_permissions(role: Role) -> set[str]:
    """Return every permission that `role` gives, in any scope."""
    return set(role.permission_codes).union(*(grant.permission_codes for grant in role.grants.all()))


def get_combined_permissions(roles: Iterable[Role]) -> frozenset[str]:
    """Return every permission that any of the roles gives, in any scope."""
    return frozenset[str]().union(*map(get_role_permissions, roles))


def describe_loss(roles: Iterable[Role]) -> PermissionLoss:
    """Return the event details for a user who loses these roles."""
    codes_by_scope: dict[str, set[str]] = defaultdict(set)
    for role in roles:
        codes_by_scope[str(role.organisation_id)].update(role.permission_codes)
        for grant in role.grants.all():
            codes_by_scope[str(grant.service_id or grant.environment_id)].update(grant.permission_codes)
    return PermissionLoss(
        lost=sorted(set[str]().union(*codes_by_scope.values())),
        lost_by_scope={scope_id: sorted(codes) for scope_id, codes in codes_by_scope.items() if codes},
    )


def reject_self_escalation(
    by: Person | System, role: Role, gained_permissions: Iterable[str], *, self_assigning: bool = False
) -> None:
    """Raise ForbiddenError if `by` would gain permissions through a role they hold or are assigning to themselves.

    The change is allowed if there is no other administrator to ask.
    """
    if not isinstance(by, Person):
        return
    new_permissions = set(gained_permissions) - get_permissions(by)
    if not new_permissions:
        return
    affects_actor = self_assigning or RoleAssignment.objects.filter(role=role, person=by).exists()
    if not affects_actor:
        return
    other_admins = Person.objects.filter(
        organisation_id=by.organisation_id, active=True, roles__permission_codes__contains=[ADMINISTER]
    ).exclude(pk=by.pk)
    other_admin_names = set(other_admins.values_list("name", flat=True)[:MAX_LISTED_ADMINISTRATORS])
    if other_admin_names:
        name_list = ", ".join(sorted(other_admin_names))
        raise ForbiddenError(f"You cannot increase your own permissions. Ask another administrator: {name_list}.")

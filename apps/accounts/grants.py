"""Keeps django-guardian in step with roles: each is a group, with permissions on its organisation and its places."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from django.contrib.auth.models import Group
from django.db import connection
from guardian.models import GroupObjectPermission

from apps.accounts.models import Grant, Organisation, Person, Role, RoleHolding
from apps.accounts.permission_codes import ADMINISTER, SCOPED
from apps.accounts.permissions import ORGANISATION, forget_rights, rights_of
from apps.accounts.scopes import ENVIRONMENT, SERVICE
from apps.accounts.standard_roles import STANDARD_ROLES
from apps.timeline.exceptions import Forbidden

Wanted = tuple[str, str, str]  # "app.model", the id of the thing, the right

# A new organisation needs a hundred and fifty of them, which as objects took longer than all else that it is made of.
# A right without a permission is refused by the table.
PERMIT = """
    INSERT INTO guardian_groupobjectpermission (group_id, content_type_id, object_pk, permission_id)
    SELECT wanted.group_id, kind.id, wanted.thing, permission.id
      FROM json_to_recordset(%s::json) AS wanted (group_id integer, kind text, thing text, codename text)
      LEFT JOIN django_content_type AS kind ON kind.app_label || '.' || kind.model = wanted.kind
      LEFT JOIN auth_permission AS permission
        ON (permission.content_type_id, permission.codename) = (kind.id, wanted.codename)
"""


def make_standard_roles(organisation: Organisation) -> list[Role]:
    """Give a new organisation its roles, each with a group and the group's permissions."""
    groups = Group.objects.bulk_create([Group(name=f"{organisation.slug}: {role.slug}") for role in STANDARD_ROLES])
    roles = Role.objects.bulk_create(
        Role(
            organisation=organisation,
            slug=standard.slug,
            name=standard.name,
            duties=standard.duties,
            rights=sorted(standard.rights),
            group=group,
        )
        for standard, group in zip(STANDARD_ROLES, groups, strict=True)
    )
    _permit([(role.group_id, what) for role in roles for what in sorted(_wanted(role))])  # their groups are new
    return roles


def make_group(role: Role) -> Group:
    """Return a new group for a role that an organisation adds by itself; its id keeps the name its own."""
    return Group.objects.create(name=f"{role.slug[:60]}: {role.pk}")


def keep_in_step(roles: Iterable[Role]) -> None:
    """Make the permissions of the roles' groups what `Role.rights` and their `Grant` rows say: no more, no less."""
    by_group = {role.group_id: role for role in roles if role.group_id is not None}
    wanted: dict[Any, set[Wanted]] = {group: _wanted(role) for group, role in by_group.items()}
    for grant in Grant.objects.filter(role__in=by_group.values()).select_related("role"):
        kind, key = (SERVICE, grant.service_id) if grant.service_id else (ENVIRONMENT, grant.environment_id)
        wanted[grant.role.group_id] |= {(kind, str(key), right) for right in SCOPED.intersection(grant.rights)}
    extra, had = [], set()
    for row in GroupObjectPermission.objects.filter(group__in=wanted).select_related("permission__content_type"):
        what = _spelt(row)
        had.add((row.group_id, what))
        if what not in wanted[row.group_id]:
            extra.append(row.pk)
    GroupObjectPermission.objects.filter(pk__in=extra).delete()
    missing = [(group, what) for group, each in wanted.items() for what in sorted(each) if (group, what) not in had]
    _permit(missing)


def grant(person: Person, role: Role) -> None:
    """Put the person's account into the role's group."""
    if person.user is not None and person.active and role.group is not None:
        person.user.groups.add(role.group)
    forget_rights(person)


def withdraw(person: Person, role: Role) -> None:
    """Take the person's account out of the role's group."""
    if person.user is not None and role.group is not None:
        person.user.groups.remove(role.group)
    forget_rights(person)


def _wanted(role: Role) -> set[Wanted]:
    return {(ORGANISATION, str(role.organisation_id), right) for right in role.rights}


def _spelt(row: Any) -> Wanted:
    kind = row.permission.content_type
    return f"{kind.app_label}.{kind.model}", row.object_pk, row.permission.codename


def _permit(missing: list[tuple[Any, Wanted]]) -> None:
    if not missing:
        return
    rows = [
        {"group_id": group, "kind": kind, "thing": thing, "codename": right} for group, (kind, thing, right) in missing
    ]
    with connection.cursor() as cursor:
        cursor.execute(PERMIT, [json.dumps(rows)])


def gained_by(role: Role) -> set[str]:
    """Return every right that holding `role` gives, anywhere."""
    return set(role.rights).union(*(grant.rights for grant in role.grants.all()))


def refuse_raising_oneself(by: Any, role: Role, gained: Iterable[str], *, named: bool = False) -> None:
    """Refuse when `by` would gain rights by what they do to `role`, which they hold or (`named`) put themselves into.

    Where nobody else administers there is nobody to ask, so it is let through; the record tells it either way.
    """
    if not isinstance(by, Person) or not set(gained) - rights_of(by):
        return
    if not named and not RoleHolding.objects.filter(role=role, person=by).exists():
        return
    others = Person.objects.filter(
        organisation_id=by.organisation_id, active=True, roles__rights__contains=[ADMINISTER]
    ).exclude(pk=by.pk)
    if names := sorted(set(others.values_list("name", flat=True)[:20])):
        raise Forbidden(f"Nobody raises their own rights. Ask another administrator: {', '.join(names)}.")

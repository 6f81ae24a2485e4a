"""Read-only permission checks that return a reason for each denial."""

from __future__ import annotations

from collections import defaultdict
from typing import NamedTuple, Protocol
from uuid import UUID

from django.db import connection
from django.db.models import Exists, OuterRef, QuerySet

from apps.accounts.models import Organisation, Person, RoleAssignment
from apps.accounts.permission_codes import (
    ADMINISTER,
    ALL_PERMISSIONS,
    PERMISSION_LABELS,
    SCOPED_PERMISSIONS,
    SEE,
    SEE_INTERNAL,
)
from apps.accounts.permissions.actors import Actor, Principal
from apps.accounts.permissions.scopes import ENVIRONMENT_LABEL, SERVICE_LABEL, Scope, get_scope
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.timeline.audit_log import System

ORGANISATION_LABEL = "accounts.organisation"
PermissionsByObject = dict[tuple[str, str], frozenset[str]]  # ("app.model", object ID): permissions
# Raw SQL because these run on every request, and the ORM takes longer to build them than Postgres to run them.
GRANTED_PERMISSIONS_SQL = """
    SELECT kind.app_label || '.' || kind.model, given.object_pk, array_agg(permission.codename)
      FROM accounts_roleholding AS holding
      JOIN accounts_role AS role ON role.id = holding.role_id
      JOIN accounts_user_groups AS member ON member.group_id = role.group_id
      JOIN accounts_user AS account ON account.id = member.user_id
      JOIN guardian_groupobjectpermission AS given ON given.group_id = role.group_id
      JOIN django_content_type AS kind ON kind.id = given.content_type_id
      JOIN auth_permission AS permission ON permission.id = given.permission_id
     WHERE holding.person_id = %s AND account.id = %s AND account.is_active
  GROUP BY 1, 2
"""
# Each holder is looked up by ID. For a join, Postgres reads all users once for every role.
ROLE_PERMISSIONS_SQL = """
    SELECT role.slug, role.name, role.rights,
           ARRAY(SELECT unnest(given.rights) || ' ' || coalesce(given.environment_id, given.service_id)
                   FROM accounts_grant AS given WHERE given.role_id = role.id),
           (SELECT min((SELECT name FROM accounts_person WHERE id = holding.person_id AND active))
              FROM accounts_roleholding AS holding WHERE holding.role_id = role.id),
           (SELECT has_legacy_approval_defaults FROM accounts_organisation WHERE id = role.organisation_id)
      FROM accounts_role AS role WHERE role.organisation_id = %s ORDER BY role.name
"""


class OrganisationOwned(Protocol):
    @property
    def organisation_id(self) -> UUID: ...


PermissionTarget = Organisation | OrganisationOwned


class RolePermissions(NamedTuple):
    """A role's organisation-wide and scoped permissions, and the alphabetically first name among its holders.

    Each scoped permission has the form "<permission> <scope ID>".
    """

    slug: str
    name: str
    permissions: list[str]
    scoped_permissions: list[str]
    first_holder: str | None
    has_legacy_approval_defaults: bool  # the organisation's setting, which saves rule evaluation a query


class ScopeIds(NamedTuple):
    """The IDs of services and environments."""

    services: frozenset[str]
    environments: frozenset[str]


def may(person: Actor | None, permission: str, target: PermissionTarget | None = None) -> PermissionResult:
    """Check whether `person` (a Person, a service account or SYSTEM) has `permission`, optionally on `target`.

    A permission applies where it was granted: organisation-wide, or in the service or environment of `target`. Costs
    one query per person instance, however many targets are checked. The first denial costs one more, to name a person
    who has the permission. Raises KeyError for an unknown permission.
    """
    action_label = PERMISSION_LABELS[permission]
    if isinstance(person, System):
        return ALLOWED
    if person is None:
        return deny("Sign in to continue.")
    if not person.active:
        return deny(f"{person.name} has been deactivated and can no longer {action_label}.")
    if target is not None and _get_organisation_id(target) != person.organisation_id:
        return deny("This resource belongs to another organisation.")
    if has_permission(person, permission, target):
        return ALLOWED

    # The denial names someone who has the permission in this scope. Some permissions exist only organisation-wide.
    scope = get_scope(target) if permission in SCOPED_PERMISSIONS else Scope()
    return deny(_build_denial_reason(person, permission, action_label, scope))


def has_permission(person: Principal, permission: str, target: PermissionTarget | None = None) -> bool:
    """Return whether the permission is granted for a row of the person's organisation, without a denial's query.

    It decides what a page offers. Use `may` to authorise an action.
    """
    if permission in get_permissions(person):
        return True
    return target is not None and permission in get_scoped_permissions(person, get_scope(target))


def may_in_any_scope(person: Actor, permission: str) -> PermissionResult:
    """Check whether `person` has `permission` organisation-wide, or for at least one service or environment."""
    organisation_wide_result = may(person, permission)
    if isinstance(person, Person) and person.active:  # only people can have scoped permissions
        permissions_by_scope = _get_granted_permissions(person)
        if any(permission in permissions for permissions in permissions_by_scope.values()):
            return ALLOWED
    return organisation_wide_result  # includes the reason for a denial


def get_permissions(person: Principal) -> frozenset[str]:
    """Return the organisation-wide permissions of a Person or service account."""
    if not isinstance(person, Person):
        return frozenset(person.permission_codes)
    organisation_key = (ORGANISATION_LABEL, str(person.organisation_id))
    return _get_granted_permissions(person).get(organisation_key, frozenset())


def get_scoped_permissions(person: Principal, scope: Scope) -> frozenset[str]:
    """Return the permissions granted to a Person specifically for this service or environment."""
    if not isinstance(person, Person) or not scope:
        return frozenset()
    granted = _get_granted_permissions(person)
    service_permissions = granted.get((SERVICE_LABEL, str(scope.service)), frozenset())
    environment_permissions = granted.get((ENVIRONMENT_LABEL, str(scope.environment)), frozenset())
    return (service_permissions | environment_permissions) & SCOPED_PERMISSIONS


def get_scopes_with_permission(person: Person, permission: str) -> ScopeIds:
    """Return the IDs of the services and of the environments in which the person was granted `permission`."""
    ids_by_model: dict[str, set[str]] = defaultdict(set)
    for (model_label, object_id), permissions in _get_granted_permissions(person).items():
        if permission in permissions:
            ids_by_model[model_label].add(object_id)
    return ScopeIds(frozenset(ids_by_model[SERVICE_LABEL]), frozenset(ids_by_model[ENVIRONMENT_LABEL]))


def list_roles_with_permission(organisation_id: UUID, permission: str, target: object = None) -> list[RolePermissions]:
    """Return the roles with `permission` organisation-wide or in the scope of `target`, by name. One query."""
    return [role for role in load_roles(organisation_id) if role_has_permission(role, permission, get_scope(target))]


def get_people_with_permissions(organisation_id: UUID, scope: Scope, *permissions: str) -> QuerySet[Person]:
    """Return the people who can sign in and whose roles together grant all the permissions in the scope."""
    roles = load_roles(organisation_id)
    people = Person.objects.filter(organisation_id=organisation_id, active=True, user__is_active=True)
    for permission in permissions:
        slugs = [role.slug for role in roles if role_has_permission(role, permission, scope)]
        people = people.filter(Exists(RoleAssignment.objects.filter(person=OuterRef("pk"), role__slug__in=slugs)))
    return people


def clear_permission_cache(person: Person) -> None:
    """Drop the permissions cached on the person. Call after their roles change."""
    for cache_attribute in ("_permissions_cache", "_visibility_cache", "_roles"):
        person.__dict__.pop(cache_attribute, None)


def _get_granted_permissions(person: Person) -> PermissionsByObject:
    """Return all permissions of the person's roles, cached on the instance for the duration of the request."""
    if "_permissions_cache" not in person.__dict__:
        has_access = person.user_id is not None and person.active
        person.__dict__["_permissions_cache"] = _load_permissions(person) if has_access else {}
    return person.__dict__["_permissions_cache"]


def _load_permissions(person: Person) -> PermissionsByObject:
    """Return the permissions from the person's roles, keyed by the model label and ID of the object they apply to.

    Only roles count. Superuser status grants nothing.
    """
    with connection.cursor() as cursor:
        cursor.execute(GRANTED_PERMISSIONS_SQL, [person.pk, person.user_id])
        return {
            (model_label, object_id): ALL_PERMISSIONS.intersection(permissions)
            for model_label, object_id, permissions in cursor.fetchall()
        }


def _get_organisation_id(target: PermissionTarget) -> UUID:
    return target.pk if isinstance(target, Organisation) else target.organisation_id


def _build_denial_reason(person: Principal, permission: str, action_label: str, scope: Scope) -> str:
    """Describe the missing permission and whom to ask. Names are hidden from people without SEE_INTERNAL."""
    if isinstance(person, Person):
        permission_sets = _get_granted_permissions(person).values()
        may_see_names = any(SEE_INTERNAL in permissions for permissions in permission_sets)
    else:
        may_see_names = SEE_INTERNAL in person.permission_codes
    if not may_see_names:
        return f"You do not have permission to {action_label}. Ask an administrator."

    cached_roles = person.__dict__.get("_roles")
    organisation_roles = cached_roles or load_roles(person.organisation_id)
    if isinstance(person, Person):  # cache on the instance, so that further denials in the request need no query
        person.__dict__["_roles"] = organisation_roles
    return f"You do not have permission to {action_label}. {_suggest_contact(organisation_roles, permission, scope)}"


def _suggest_contact(roles: list[RolePermissions], permission: str, scope: Scope) -> str:
    """Return a sentence that names someone who can act for the user, or give them access."""
    if permission in (SEE, SEE_INTERNAL):  # a holder can neither read on the user's behalf nor grant access
        return f"Ask {_find_holder(roles, ADMINISTER, scope) or 'an administrator'} for access."
    if holder := _find_holder(roles, permission, scope):
        return f"Ask {holder}."
    return "No one has this permission yet. An administrator can grant it."


def _find_holder(roles: list[RolePermissions], permission: str, scope: Scope) -> str | None:
    """Return the name and role of someone who has the permission.

    The role with the fewest permissions is preferred, so that a specialist is suggested before an administrator.
    """
    eligible_roles = [role for role in roles if role.first_holder and role_has_permission(role, permission, scope)]
    if not eligible_roles:
        return None
    role = min(eligible_roles, key=lambda candidate: (len(candidate.permissions), candidate.first_holder))
    return f"{role.first_holder} ({role.name})"


def load_roles(organisation_id: UUID) -> list[RolePermissions]:
    """Return the organisation's roles with their permissions, by name. One query."""
    with connection.cursor() as cursor:
        cursor.execute(ROLE_PERMISSIONS_SQL, [organisation_id])
        return list(map(RolePermissions._make, cursor.fetchall()))


def role_has_permission(role: RolePermissions, permission: str, scope: Scope) -> bool:
    if permission in role.permissions:
        return True
    if permission not in SCOPED_PERMISSIONS:
        return False
    # Entries of `scoped_permissions` have the form "<permission> <scope ID>".
    scope_ids = [scope_id for scope_id in (scope.service, scope.environment) if scope_id]
    return any(f"{permission} {scope_id}" in role.scoped_permissions for scope_id in scope_ids)

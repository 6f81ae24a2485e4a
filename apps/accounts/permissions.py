"""Answers, with a reason, whether somebody may do something in their organisation. Reads only."""

from __future__ import annotations

from typing import Any, NamedTuple

from django.db import connection

from apps.accounts.models import Organisation, Person
from apps.accounts.permission_codes import DEEDS, EVERY, SCOPED, SEE_INTERNAL
from apps.accounts.scopes import ENVIRONMENT, SERVICE, Place, place_of
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import YES, Answer, no

ORGANISATION = "accounts.organisation"
Granted = dict[tuple[str, str], frozenset[str]]  # ("app.model", its id): rights
# Every request asks these. They are written out: Django would take longer to write them than Postgres to answer.
GRANTED = """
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
ROLES = """
    SELECT role.slug, role.name, role.rights,
           ARRAY(SELECT unnest(given.rights) || ' ' || coalesce(given.environment_id, given.service_id)
                   FROM accounts_grant AS given WHERE given.role_id = role.id),
           (SELECT min(person.name) FROM accounts_roleholding AS holding
              JOIN accounts_person AS person ON person.id = holding.person_id AND person.active
             WHERE holding.role_id = role.id)
      FROM accounts_role AS role WHERE role.organisation_id = %s ORDER BY role.name
"""


class RoleRights(NamedTuple):
    """What a role may everywhere, what in places (“right id-of-the-place”), and the first by name who holds it."""

    slug: str
    name: str
    rights: list[str]
    in_places: list[str]
    holder: str | None


def may(person: Any, right: str, thing: Any = None) -> Answer:
    """Return whether `person` (a Person, a Service or SYSTEM) has `right`, and if `thing` is theirs to touch.

    A right counts where it was given: in the whole organisation, in the service of `thing`, or in its
    environment. Costs one query for each person object, however many things are asked about; the first refusal
    costs one more, because it names somebody who could. Raises KeyError for a right that does not exist.
    """
    deed = DEEDS[right]
    if person is SYSTEM:
        return YES
    if person is None:
        return no("Sign in first.")
    if not person.active:
        return no(f"{person.name} has been deactivated and can no longer {deed}.")
    if thing is not None and _organisation_of(thing) != person.organisation_id:
        return no("It belongs to another organisation.")
    if right in rights_of(person) or (thing is not None and right in rights_in(person, place_of(thing))):
        return YES
    return no(_refusal(person, right, deed, place_of(thing) if right in SCOPED else Place()))


def may_somewhere(person: Any, right: str) -> Answer:
    """Return whether `person` has `right` in any place: enough to enter a list that shows only what they may see."""
    answer = may(person, right)
    held = _granted(person) if isinstance(person, Person) and person.active else {}
    return YES if any(right in rights for rights in held.values()) else answer


def rights_of(person: Any) -> frozenset[str]:
    """Return every right of a Person or Service that counts in the whole organisation."""
    if not isinstance(person, Person):
        return frozenset(person.rights)
    return _granted(person).get((ORGANISATION, str(person.organisation_id)), frozenset())


def rights_in(person: Any, place: Place) -> frozenset[str]:
    """Return the rights that were given to a Person in this service or environment only."""
    if not isinstance(person, Person) or not place:
        return frozenset()
    granted = _granted(person)
    in_service = granted.get((SERVICE, str(place.service)), frozenset())
    return (in_service | granted.get((ENVIRONMENT, str(place.environment)), frozenset())) & SCOPED


def places_with(person: Person, right: str) -> tuple[frozenset[str], frozenset[str]]:
    """Return the ids of the services, and of the environments, in which a person was given `right`."""
    held = [place for place, rights in _granted(person).items() if right in rights]
    services, environments = (frozenset(key for kind, key in held if kind == each) for each in (SERVICE, ENVIRONMENT))
    return services, environments


def roles_that_may(organisation_id: Any, right: str, thing: Any = None) -> list[RoleRights]:
    """Return the roles that have `right`, in the whole organisation or where `thing` is, by name. One query."""
    return [role for role in _roles_of(organisation_id) if _role_may(role, right, place_of(thing))]


def forget_rights(person: Person) -> None:
    """Ask the database again next time: the person's roles have just changed."""
    for kept in ("_rights", "_sight", "_roles"):
        person.__dict__.pop(kept, None)


def _granted(person: Person) -> Granted:
    """Return everything the person's roles were given, read once; it lives as long as the person's request."""
    if "_rights" not in person.__dict__:
        person.__dict__["_rights"] = _read(person) if person.user_id is not None and person.active else {}
    return person.__dict__["_rights"]


def _read(person: Person) -> Granted:
    """Only what is given to the groups of roles that the person holds counts, and nobody is above that."""
    with connection.cursor() as cursor:
        cursor.execute(GRANTED, [person.pk, person.user_id])
        return {(kind, key): EVERY.intersection(rights) for kind, key, rights in cursor.fetchall()}


def _organisation_of(thing: Any) -> Any:
    return thing.pk if isinstance(thing, Organisation) else thing.organisation_id


def _refusal(person: Any, right: str, deed: str, place: Place) -> str:
    """Say what somebody may not do, and whom to ask; who sees nothing of the inside learns no names."""
    inside = _granted(person).values() if isinstance(person, Person) else [frozenset(person.rights)]
    if not any(SEE_INTERNAL in rights for rights in inside):
        return f"You do not have permission to {deed}. Ask an administrator."
    roles = person.__dict__.get("_roles") or _roles_of(person.organisation_id)
    if isinstance(person, Person):
        person.__dict__["_roles"] = roles
    return f"You do not have permission to {deed}. {_who_could(roles, right, place)}"


def _who_could(roles: list[RoleRights], right: str, place: Place) -> str:
    """Name somebody who may do it, in the role with the fewest other rights: they are the nearest to the work."""
    could = [role for role in roles if role.holder and _role_may(role, right, place)]
    if not could:
        return "Nobody here has it yet. An administrator can give it to somebody."
    role = min(could, key=lambda one: (len(one.rights), one.holder))
    return f"Ask {role.holder} ({role.name})."


def _roles_of(organisation_id: Any) -> list[RoleRights]:
    with connection.cursor() as cursor:
        cursor.execute(ROLES, [organisation_id])
        return list(map(RoleRights._make, cursor.fetchall()))


def _role_may(role: RoleRights, right: str, place: Place) -> bool:
    if right in role.rights:
        return True
    here = {f"{right} {key}" for key in (place.service, place.environment) if key}
    return right in SCOPED and not here.isdisjoint(role.in_places)

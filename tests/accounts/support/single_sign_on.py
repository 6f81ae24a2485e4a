"""Helpers shared by `sign_in/test_single_sign_on.py` and related tests."""

from __future__ import annotations

from apps.accounts.models import Person, Role, RoleAssignment
from apps.people.roles import directory_groups
from apps.timeline.audit_log import SYSTEM


def map_group(ada: Person, group: str, slug: str) -> None:
    role = Role.objects.get(organisation=ada.organisation, slug=slug)
    directory_groups.add_mapping(ada.organisation, group=group, role=role, by=SYSTEM)


def get_role_slugs(person: Person) -> set[str]:
    return set(RoleAssignment.objects.filter(person=person).values_list("role__slug", flat=True))


TOKEN = {"name": "pipeline", "scopes": ["read"], "days": "30"}

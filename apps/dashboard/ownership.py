"""Decides whose "Needs you" list a piece of work belongs in."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import SEE, SEE_INTERNAL
from apps.accounts.permissions import RolePermissions, Scope, get_visibility, load_roles, role_has_permission


@dataclass
class Ownership:
    """Checks what one viewer is responsible for, in at most two queries however often it is asked."""

    viewer: Person

    def is_responsible(
        self,
        permission: str,
        scope: Scope,
        *,
        assignee_id: UUID | None = None,
        role: str = "",
        commander_id: UUID | None = None,
    ) -> bool:
        """Return whether work that requires `permission` is the viewer's.

        It belongs to the first of these who can do it: the assignee, the role's members, the commander, everyone.
        """
        if assignee_id == self.viewer.pk:
            return True
        visibility = get_visibility(self.viewer, permission)
        if not (visibility.includes(scope) if scope else visibility.unrestricted):
            return False
        if assignee_id and self._can_act(assignee_id, permission, scope):
            return False
        if role:
            member_ids = self._member_ids_by_role.get(role, set())
            if any(self._can_act(member_id, permission, scope) for member_id in member_ids):
                return self.viewer.pk in member_ids
        if commander_id is None or commander_id == self.viewer.pk:
            return True
        return not self._can_act(commander_id, permission, scope)

    def _can_act(self, person_id: UUID, permission: str, scope: Scope) -> bool:
        roles = [role for role in self._roles if person_id in self._member_ids_by_role.get(role.slug, ())]
        return all(
            any(role_has_permission(role, required, scope) for role in roles)
            for required in (SEE, SEE_INTERNAL, permission)
        )

    @cached_property
    def _roles(self) -> list[RolePermissions]:
        return load_roles(self.viewer.organisation_id)

    @cached_property
    def _member_ids_by_role(self) -> dict[str, set[UUID]]:
        """The members who can sign in, by role slug."""
        assignments = RoleAssignment.objects.filter(
            organisation_id=self.viewer.organisation_id, person__active=True, person__user__is_active=True
        )
        member_ids = defaultdict(set)
        for slug, person_id in assignments.values_list("role__slug", "person"):
            member_ids[slug].add(person_id)
        return member_ids

"""Finds required roles that have no holder, a single holder, or an unreachable holder.

Higher-level apps register the roles they require in their `registrations.py`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any
from uuid import UUID

from django.db.models import Q

from apps.accounts.models import Membership, Person, Role, RoleAssignment
from apps.accounts.permissions import ORGANISATION_SCOPE, Scope, get_visibility
from apps.accounts.standard_roles import STANDARD_ROLES, STARTER_ROLES
from apps.core.hooks import HookList
from apps.people.eligibility import BACKUP_APPROVER, BlockedAssignee, Obstacle
from apps.people.roles.holders import Holder


@dataclass(frozen=True)
class RoleRequirement:
    """A requirement for a holder of one of `roles` (slugs). `source` names its origin, such as "the rule Payments".

    It is hidden from viewers who cannot see its `scope`.
    """

    roles: tuple[str, ...]
    source: str
    scope: Scope = ORGANISATION_SCOPE


@dataclass(frozen=True)
class StaffingGap:
    """A reason why a required role may not respond, as a short label and as a sentence."""

    label: str
    message: str


@dataclass
class RoleStaffing:
    """A role with its holders, substitutes, what requires it, and its staffing gaps."""

    role: Role
    holders: Sequence[Holder]
    substitutes: Sequence[Person]
    needed_by: Sequence[str]
    gaps: list[StaffingGap] = field(default_factory=list)

    @property
    def is_needed(self) -> bool:
        """Whether a rule or a playbook requires this role."""
        return bool(self.needed_by)


RequirementProvider = Callable[[UUID], Iterable[RoleRequirement]]
_requirement_callbacks: HookList[RequirementProvider] = HookList("role requirement provider")


def register_role_requirements(provider: RequirementProvider) -> None:
    """Register a callback that returns the role requirements for an organisation ID. Call from `registrations.py`."""
    _requirement_callbacks.append(provider)


def list_requirements(viewer: Person) -> list[RoleRequirement]:
    """Return all role requirements that are visible to `viewer`."""
    visibility = get_visibility(viewer)
    requirements: list[RoleRequirement] = []
    for get_requirements in _requirement_callbacks:
        requirements.extend(get_requirements(viewer.organisation_id))
    return [requirement for requirement in requirements if visibility.includes(requirement.scope)]


def find_unused_roles(organisation_id: UUID) -> frozenset[str]:
    """Return the slugs of the standard roles that have no members and that no rule, playbook or setting needs."""
    optional_standard_slugs = {role.slug for role in STANDARD_ROLES} - STARTER_ROLES
    is_member = Q(person__active=True) | Q(person__membership=Membership.INVITED)
    assignments = RoleAssignment.objects.filter(is_member, organisation_id=organisation_id)
    roles = Role.objects.filter(organisation_id=organisation_id, slug__in=optional_standard_slugs)
    unstaffed = roles.exclude(pk__in=assignments.values("role"))
    unreferenced = unstaffed.filter(substitutes=None, rotations=None, grants=None, group_mappings=None)

    unused_slugs = set(unreferenced.values_list("slug", flat=True))
    for get_requirements in _requirement_callbacks:  # registered by the apps that own rules and playbooks
        for requirement in get_requirements(organisation_id):
            unused_slugs.difference_update(requirement.roles)
    return frozenset(unused_slugs)


def assess_staffing(
    roles: Iterable[Role], people: Iterable[Holder], requirements: Sequence[RoleRequirement]
) -> list[RoleStaffing]:
    """Return each role's members, backup approvers and staffing problems, such as a required role without members.

    The roles must have `prefetched_substitutes`.
    """
    roles_by_slug = {role.slug: role for role in roles}
    holders_by_role: dict[UUID, list[Holder]] = defaultdict(list)
    for person in people:
        for role_id in person.role_ids:
            holders_by_role[role_id].append(person)
    filled_slugs = {slug for slug, role in roles_by_slug.items() if holders_by_role[role.pk]}

    requirements_by_slug: dict[str, list[RoleRequirement]] = defaultdict(list)
    for requirement in requirements:
        for slug in set(requirement.roles):
            requirements_by_slug[slug].append(requirement)

    return [
        _assess_role(role, holders_by_role[role.pk], requirements_by_slug[slug], filled_slugs)
        for slug, role in roles_by_slug.items()
    ]


def _assess_role(
    role: Any, holders: Sequence[Holder], requirements: Sequence[RoleRequirement], filled_slugs: set[str]
) -> RoleStaffing:
    """Return a role's members (`holders`), backup approvers (`substitutes`) and staffing problems (`gaps`).

    `requirements` are those that this role can satisfy. `filled_slugs` are all roles that have a member.
    """
    required_by = sorted({requirement.source for requirement in requirements})  # names of rules and playbooks
    substitutes = [substitute.person for substitute in role.prefetched_substitutes if substitute.person.active]
    staffing = RoleStaffing(role, holders, substitutes, required_by)

    # A requirement is met if any of its alternative roles has a member.
    unmet_sources = [requirement.source for requirement in requirements if filled_slugs.isdisjoint(requirement.roles)]
    if unmet_sources:
        message = f"This role has no members but is required by {_summarise_names(unmet_sources)}."
        staffing.gaps.append(StaffingGap("No members", message))

    blocked = [
        BlockedAssignee(substitute.person.name, Obstacle(substitute.obstacle))
        for substitute in role.prefetched_substitutes
        if substitute.obstacle
    ]
    staffing.gaps += [StaffingGap("Backup cannot approve", message) for message in BACKUP_APPROVER.explain_all(blocked)]

    has_no_alternative_role = any(requirement.roles == (role.slug,) for requirement in requirements)
    depends_on_one_person = len(holders) == 1 and not role.prefetched_substitutes
    if has_no_alternative_role and depends_on_one_person:
        message = f"{holders[0].name} is the only member, and the role has no backup approver."
        staffing.gaps.append(StaffingGap("No backup approver", message))

    if staffing.is_needed:
        for person in holders:
            if not person.is_reachable:
                message = f"{person.name} is unreachable: they have no phone number and have never signed in."
                staffing.gaps.append(StaffingGap("Unreachable member", message))
    return staffing


def _summarise_names(names: Sequence[str]) -> str:
    first_name, *other_names = sorted(set(names))
    return first_name if not other_names else f"{first_name} and {len(other_names)} more"

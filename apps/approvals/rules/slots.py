"""Expands an approval requirement into approver slots, one per required vote. No I/O."""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterable, Mapping, Sequence
from typing import TypedDict

from rollback_portal.text import join_names


class ApproverGroup(TypedDict, total=False):
    """Requires `needed` approvers, each with one of the roles in `any_of`."""

    any_of: list[str]
    needed: int


class AdditionalGroup(ApproverGroup, total=False):
    """A further group of approvers. If it has a `permission`, they need that one instead of the request's."""

    permission: str


class ApprovalRequirement(ApproverGroup, total=False):
    """The required approvers. See `expand_slots`."""

    all_of: list[str]
    also: list[AdditionalGroup]
    any_approver: bool  # `any_of` lists every role that can approve; affects only descriptions


class EscalationTerms(TypedDict):
    """One level of an escalation policy: the roles to notify once a request has been open for `minutes`."""

    minutes: int
    roles: list[str]


def expand_slots(requirement: ApprovalRequirement) -> list[list[str]]:
    """Return one entry (slot) per required vote, listing the roles that may cast it.

    `all_of` needs one vote for each entry. `any_of` needs `needed` votes, each from any of its roles, and `also` holds
    further `any_of` groups. An empty requirement needs no approval.
    """
    slots = [[role] for role in requirement.get("all_of", [])]
    for group in (requirement, *requirement.get("also", [])):
        if roles := list(group.get("any_of", [])):
            slots += [roles] * int(group.get("needed", 1))
    return slots


def get_slot_permissions(requirement: ApprovalRequirement) -> dict[int, str]:
    """Map the index in `expand_slots` of each slot that has its own permission to that permission."""
    permissions = [""] * len(expand_slots({**requirement, "also": []}))
    for group in requirement.get("also", []):
        permissions += [group.get("permission", "")] * len(expand_slots({"also": [group]}))
    return {index: permission for index, permission in enumerate(permissions) if permission}


def exclude_own_permission_groups(requirement: ApprovalRequirement) -> ApprovalRequirement:
    """Return the part of the requirement whose approvers need the request's permission."""
    return {**requirement, "also": [group for group in requirement.get("also", []) if "permission" not in group]}


def merge_roles(*role_lists: Iterable[str]) -> list[str]:
    """Return the shortest `all_of` list that satisfies each of these. A role repeats as often as in any one of them."""
    merged: list[str] = []
    for roles in role_lists:
        merged += (Counter(roles) - Counter(merged)).elements()
    return merged


def accepts_any_approver(requirement: ApprovalRequirement, roles: Iterable[str]) -> bool:
    """Return whether `roles`, those of one of the requirement's slots, are all the roles that can approve."""
    return requirement.get("any_approver", False) and list(roles) == requirement["any_of"]


def describe_requirement(requirement: ApprovalRequirement, names_by_role: Mapping[str, str]) -> str:
    """Return a sentence such as "Founder and Client Success Lead must approve"."""
    approvers_text = format_approvers(requirement, names_by_role)
    return f"{approvers_text} must approve" if approvers_text else "No approval needed"


def format_approvers(requirement: ApprovalRequirement, names_by_role: Mapping[str, str]) -> str:
    """Return the required approvers as a phrase, such as "CTO and 2 of SRE or DBA", or "" if there are none."""
    parts = []
    all_of = list(requirement.get("all_of", []))
    groups: list[ApproverGroup] = [requirement, *requirement.get("also", [])]
    if requirement.get("also") and not requirement.get("any_approver"):  # list single roles together
        all_of = [roles[0] for roles in expand_slots(requirement) if len(roles) == 1]
        groups = [group for group in groups if len(group.get("any_of", [])) > 1]
    if all_of:
        members = [_format_members(role, count, names_by_role) for role, count in Counter(all_of).items()]
        parts.append(join_names(members, "and"))
    for group in groups:
        if any_of := group.get("any_of"):
            alternatives = join_role_names(any_of, names_by_role, "or")
            if accepts_any_approver(requirement, any_of):
                alternatives = "any other approver" if parts else "Any other approver"
            needed = int(group.get("needed", 1))
            if needed > 1:
                is_one_role = len(any_of) == 1
                alternatives = (
                    _format_members(any_of[0], needed, names_by_role) if is_one_role else f"{needed} of {alternatives}"
                )
            parts.append(alternatives)
    if not requirement.get("also") or len(parts) == 1:
        return " and ".join(parts)
    # A comma separates two lists of alternatives: "A or B, and C or D".
    *leading_parts, last_part = parts
    return f"{' and '.join(leading_parts)}, and {last_part}"


def _format_members(role: str, count: int, names_by_role: Mapping[str, str]) -> str:
    name = names_by_role.get(role, role)
    return name if count == 1 else f"{count} users with the {name} role"


def describe_repeated_roles(all_of: Iterable[str], names_by_role: Mapping[str, str]) -> str:
    """Return a sentence about the roles that `all_of` repeats, which checkboxes cannot show, or ""."""
    repeated = [_format_members(role, count, names_by_role) for role, count in Counter(all_of).items() if count > 1]
    return f"{join_names(repeated, 'and')} must approve." if repeated else ""


def join_role_names(roles: Iterable[str], names_by_role: Mapping[str, str], conjunction: str) -> str:
    """Join the names of the roles with these slugs. A deleted role is shown by its slug."""
    return join_names([names_by_role.get(role, role) for role in roles], conjunction)


def find_unfillable_slots(eligible_by_slot: Sequence[Sequence[Hashable]]) -> list[int]:
    """Return the zero-based indexes of the approver slots that stay empty when each person may fill only one.

    `eligible_by_slot` lists the eligible people for each slot. As many slots as possible are filled, starting with
    those that have the fewest eligible people.
    """
    slot_by_person: dict[Hashable, int] = {}
    fewest_candidates_first = sorted(range(len(eligible_by_slot)), key=lambda slot: len(eligible_by_slot[slot]))
    unfillable_slots = []
    for slot in fewest_candidates_first:
        is_filled = _try_assign(slot, eligible_by_slot, slot_by_person, visited=set())
        if not is_filled:
            unfillable_slots.append(slot)
    return sorted(unfillable_slots)


def _try_assign(
    slot: int,
    eligible_by_slot: Sequence[Sequence[Hashable]],
    slot_by_person: dict[Hashable, int],
    visited: set[Hashable],
) -> bool:
    """Find a person for `slot` and return True on success: one step of bipartite matching.

    An assigned person is taken if someone else can replace them. Updates `slot_by_person` and `visited` in place.
    """
    for person in eligible_by_slot[slot]:
        if person in visited:
            continue
        visited.add(person)
        if person in slot_by_person:
            found_replacement = _try_assign(slot_by_person[person], eligible_by_slot, slot_by_person, visited)
            if not found_replacement:
                continue
        slot_by_person[person] = slot
        return True
    return False

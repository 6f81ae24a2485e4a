"""Checks in advance whether an approval request could ever be granted and, if not, who can fix that."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from uuid import UUID, uuid4

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import ADMINISTER, PERMISSION_LABELS
from apps.approvals.models import ApprovalRequest
from apps.approvals.permissions import get_role_names
from apps.approvals.rules.self_approval import explain_missing_self_approval, explain_self_approval_cooldown
from apps.approvals.rules.slots import accepts_any_approver, expand_slots, find_unfillable_slots, join_role_names
from apps.approvals.substitutes import list_substitute_ids
from apps.approvals.voters.requesters import (
    exclude_requester,
    explain_blocking_duplicates,
    find_blocked_requesters,
    get_duplicate_ids,
)
from apps.approvals.voters.voters import (
    get_eligible_assignments,
    get_roles_with_permission,
    get_unreviewed_assignments,
    list_read_permissions,
    list_slot_permissions,
    match_readers,
)
from apps.people.users import DISTINCTION_HINT_MESSAGE
from rollback_portal.text import join_names

MAX_LISTED_NAMES = 3


def list_approval_blockers(
    approval_requests: Sequence[ApprovalRequest], requester_permission: str, verb: str
) -> list[str]:
    """Return why each of one requester's unsaved requests could never be granted under its `rule`, or "".

    If another holder of `requester_permission` could get them all granted, the remedy is to ask them to `verb` it.
    """
    slots_by_request = [(unsaved, expand_slots(unsaved.rule)) for unsaved in approval_requests]
    reasons = [get_unsatisfiable_reason(unsaved, slots) if slots else "" for unsaved, slots in slots_by_request]
    names = _list_viable_requesters(approval_requests, requester_permission) if any(reasons) else []
    if not names:
        return reasons
    remedy = f"Ask {join_names(names, 'or')} to {verb} it."
    return [get_unsatisfiable_reason(unsaved, slots, remedy) if slots else "" for unsaved, slots in slots_by_request]


def _list_viable_requesters(approval_requests: Sequence[ApprovalRequest], permission: str) -> list[str]:
    """Name a few other holders of `permission` whose own requests would leave enough approvers."""
    permission_request = copy(approval_requests[0])
    permission_request.required_permission = permission
    names = dict(
        get_eligible_assignments(permission_request, permission=permission).values_list("person_id", "person__name")
    )
    blocked_ids: set[UUID] = set()
    for approval_request in approval_requests:
        open_request = copy(approval_request)
        open_request.requester_id = uuid4()  # matches no one, so that the current requester counts as an approver
        candidate_ids = _list_candidate_ids(open_request, expand_slots(approval_request.rule))
        blocked_ids |= find_blocked_requesters(approval_request, candidate_ids, names)
    return sorted(name for person_id, name in names.items() if person_id not in blocked_ids)[:MAX_LISTED_NAMES]


def get_unsatisfiable_reason(
    approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]], remedy: str | None = ""
) -> str:
    """Return why an unsaved request could never get enough approvals and who can help, or "" if it could.

    A slot is one required vote, and each needs a different person. `slot_roles` lists the roles that may cast each.
    `remedy` replaces the default advice, and None omits it.
    """
    eligible_ids = list_eligible_ids(approval_request, slot_roles)
    unfillable_indexes = find_unfillable_slots(eligible_ids)
    if not unfillable_indexes:
        return ""

    first_unfillable = unfillable_indexes[0]
    permissions = list_slot_permissions(approval_request, len(slot_roles))
    roles, permission = slot_roles[first_unfillable], permissions[first_unfillable]
    names_by_role = get_role_names(approval_request.organisation_id)
    role_label = join_role_names(roles, names_by_role, "or") or "An eligible approver"
    is_open_to_all = accepts_any_approver(approval_request.rule, roles)
    if is_open_to_all:
        role_label = "A user with an approver role"
    if unreviewed_names := list_unreviewed_approvers(approval_request, roles, permission):
        return (
            f"{role_label} must approve this request. {join_names(unreviewed_names, 'and', limit=MAX_LISTED_NAMES)} "
            "cannot approve until a second user has reviewed their role, under "
            "Settings → Approval rules → Unreviewed changes."
        )
    if eligible_ids[first_unfillable]:  # it has candidates, but other slots need them all
        qualifier = "" if is_open_to_all else f" as {role_label}"
        problem = (
            f"This request requires {len(slot_roles)} different approvers, but too few are available. "
            f"Everyone who can approve{qualifier} is needed for another approval."
        )
    else:
        problem = _explain_empty_slot(approval_request, roles, role_label, permission)
    other_empty_slots = {
        tuple(slot_roles[index]): permissions[index] for index, ids in enumerate(eligible_ids) if not ids
    }
    for other_roles, other_permission in other_empty_slots.items():
        if other_roles != tuple(roles) and not accepts_any_approver(approval_request.rule, other_roles):
            other_label = join_role_names(other_roles, names_by_role, "or") or "An eligible approver"
            problem += f" {_explain_empty_slot(approval_request, other_roles, other_label, other_permission)}"
    if remedy is None:
        return problem
    return f"{problem} {remedy or _suggest_remedy(approval_request, eligible_ids[first_unfillable])}"


def explain_requester_duplicates(unsaved_request: ApprovalRequest) -> str:
    """Return the cause and remedy if approval is impossible only because of the requester's possible duplicates."""
    slot_roles = expand_slots(unsaved_request.rule)
    if not slot_roles or not get_duplicate_ids(unsaved_request.requester, unsaved_request.requester_id):
        return ""
    candidate_ids = _list_candidate_ids(unsaved_request, slot_roles)
    return explain_blocking_duplicates(unsaved_request, candidate_ids, [unsaved_request.requester_id])


def list_unreviewed_approvers(
    approval_request: ApprovalRequest, roles: Sequence[str], permission: str = ""
) -> list[str]:
    """Return the names of the members of `roles` who cannot vote only because their role awaits review."""
    assignments = get_unreviewed_assignments(approval_request, roles, permission)
    return sorted(set(assignments.values_list("person__name", flat=True)))


def list_eligible_ids(approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]]) -> list[list[UUID]]:
    """Return, for each required vote, the IDs of the people who may cast it: role members and their substitutes.

    `slot_roles` lists the roles that may cast each vote. It is passed in because the request is not saved yet.
    """
    candidate_ids = _list_candidate_ids(approval_request, slot_roles)
    return exclude_requester(approval_request, candidate_ids, approval_request.requester_id)


def _list_candidate_ids(approval_request: ApprovalRequest, slot_roles: Sequence[Sequence[str]]) -> list[list[UUID]]:
    permissions = list_slot_permissions(approval_request, len(slot_roles))
    holders = {
        code: list(get_eligible_assignments(approval_request, permission=code).values_list("role__slug", "person_id"))
        for code in set(permissions)
    }
    substitutes_per_slot = list_substitute_ids(approval_request, slot_roles)
    eligible_ids = []
    for roles, permission, substitute_ids in zip(slot_roles, permissions, substitutes_per_slot, strict=True):
        accepts_any_role = not roles
        holder_ids = [person_id for role, person_id in holders[permission] if accepts_any_role or role in roles]
        eligible_ids.append([*holder_ids, *substitute_ids])
    return eligible_ids


def _explain_empty_slot(
    approval_request: ApprovalRequest, roles: Sequence[str], role_label: str, permission: str
) -> str:
    """Explain why no member of `roles` can give a required approval."""
    assignments = RoleAssignment.objects.filter(organisation_id=approval_request.organisation_id, person__active=True)
    holder_ids = set(assignments.filter(role__slug__in=roles).values_list("person_id", flat=True))
    if not holder_ids:
        return f"{role_label} must approve this request, but no one has that role."
    other_holder_ids = holder_ids - {approval_request.requester_id}
    if not other_holder_ids:
        return (
            f"{role_label} must approve this request. You are the only user with that role, and you cannot "
            "approve your own request."
        )
    if other_holder_ids.issubset(approval_request.involved_ids):
        return f"{role_label} must approve this request, but every other user with that role is involved in it."
    duplicate_ids = get_duplicate_ids(approval_request.requester, approval_request.requester_id)
    if other_holder_ids.issubset(duplicate_ids):
        duplicates = Person.objects.filter(pk__in=other_holder_ids)
        duplicate_names = ", ".join(f"{person.name} ({person.email})" for person in duplicates)
        return (
            f"{role_label} must approve this request, but the only other accounts with that role may be "
            f"duplicates of yours: {duplicate_names}. {DISTINCTION_HINT_MESSAGE}"
        )
    if get_roles_with_permission(approval_request, permission).filter(slug__in=roles).exists():
        if not assignments.filter(match_readers(approval_request), person__in=other_holder_ids).exists():
            labels = join_names(
                [f"“{PERMISSION_LABELS[code]}”" for code in list_read_permissions(approval_request)], "and"
            )
            return f"{role_label} must approve this request but cannot read it. The role needs {labels} here."
        return f"{role_label} must approve this request, but no user with that role can sign in."
    return (
        f"{role_label} must approve this request but does not have permission to {PERMISSION_LABELS[permission]} here."
    )


def _suggest_remedy(approval_request: ApprovalRequest, holder_ids: Sequence[UUID]) -> str:
    """Name the administrators who can assign the role, and existing approvers who are not among its holders."""
    if notice := explain_self_approval_cooldown(approval_request.organisation_id):  # an assignment would be refused
        return notice
    if approval_request.environment and (notice := explain_missing_self_approval(approval_request.environment)):
        return notice
    people = Person.objects.filter(organisation_id=approval_request.organisation_id, active=True).order_by("name")
    administrators = people.filter(roles__permission_codes__contains=[ADMINISTER]).distinct()[:MAX_LISTED_NAMES]
    approver_assignments = get_eligible_assignments(approval_request)
    approver_ids = approver_assignments.values("person_id")
    existing_approvers = people.filter(pk__in=approver_ids).exclude(pk__in=holder_ids)[:MAX_LISTED_NAMES]
    admin_names = join_names([person.name for person in administrators], "or") or "An administrator"
    approver_names = join_names([person.name for person in existing_approvers], "or")
    example = f", for example to {approver_names}" if approver_names else ""
    return f"{admin_names} can assign the role on the Users page{example}."

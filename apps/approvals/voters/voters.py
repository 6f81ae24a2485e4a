"""Resolves the roles and approver slots in which a person can vote on an approval request."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import BooleanField, Exists, Func, OuterRef, Q, QuerySet, Value
from django.db.models.expressions import RawSQL
from guardian.models import GroupObjectPermission

from apps.accounts.models import Person, Role, RoleAssignment, Substitute
from apps.accounts.permission_codes import APPROVAL_PERMISSIONS, PROPOSE, SEE, SEE_INTERNAL
from apps.approvals.models import ApprovalRequest, ApproverSlot, Vote
from apps.approvals.rules.slots import get_slot_permissions
from apps.approvals.voters.monitor_owner import has_conflict, is_exempt
from apps.core.compiled_queries import compiled_query

PERMISSION_LOOKUP = "role__group__groupobjectpermission__permission__codename"
SCOPE_LOOKUP = "role__group__groupobjectpermission__object_pk"
CONTROL_CHANGE_KIND = "control.change"

DUPLICATE_ACCOUNTS_SQL = """
SELECT p.other FROM possible_duplicate_accounts(%s) p
 WHERE p.one = %s AND 1 = (SELECT count(*) FROM approvals_seat s WHERE s.question_id = %s)
"""


class IsPermissionApproved(Func):
    """Whether the baseline has a role assignment and the role's permission. Takes their ID, code and scope ID."""

    function = "is_permission_approved"
    output_field = BooleanField()


class SlotAssignment(NamedTuple):
    """An approver slot, the role in which a voter would fill it, and whether they act as a substitute.

    If the slot is taken, `moves` lists the earlier votes to reassign first, in that order.
    """

    slot: ApproverSlot
    role: str
    is_substitute: bool = False
    moves: tuple[VoteMove, ...] = ()


class VoteMove(NamedTuple):
    """An earlier vote, and another slot that its voter could have filled."""

    vote: Vote
    assignment: SlotAssignment


@dataclass
class Voter:
    """A person with the permissions that each of their roles has in any scope, both live and in the baseline."""

    person: Person
    role_slugs: frozenset[str]
    grants: frozenset[tuple[str, str, str]]  # (role, permission, scope id)
    unreviewed_grants: frozenset[tuple[str, str, str]] = frozenset()  # live, but not in the baseline

    @cached_property
    def substitute_roles(self) -> frozenset[str]:
        """The roles for which this person is a designated substitute. One query, cached."""
        substitutions = Substitute.objects.filter(person=self.person)
        return frozenset(substitutions.values_list("role__slug", flat=True))

    def get_permitted_roles(self, approval_request: ApprovalRequest, slot: ApproverSlot) -> frozenset[str]:
        """Return the voter's roles that grant the slot's permission in the request's scope."""
        scope_ids = get_scope_ids(approval_request)
        return frozenset(
            role
            for role, permission, scope_id in self.grants
            if permission == slot.get_permission(approval_request) and scope_id in scope_ids
        )

    def list_missing_read_permissions(self, approval_request: ApprovalRequest) -> list[str]:
        scope_ids = get_scope_ids(approval_request)
        granted = {permission for _, permission, scope_id in self.grants if scope_id in scope_ids}
        return [permission for permission in list_read_permissions(approval_request) if permission not in granted]

    def match_slot(
        self, approval_request: ApprovalRequest, slot: ApproverSlot, now: datetime, role: str = ""
    ) -> SlotAssignment | None:
        """Return the role in which the voter could cast `slot`, one of the request's required votes, or None.

        If `role` is given, only that role is considered.
        """
        permitted_roles = self.get_permitted_roles(approval_request, slot)
        if not permitted_roles:  # even a substitute needs the permission through a role of their own
            return None
        if self.list_missing_read_permissions(approval_request):
            return None
        accepted_roles = slot.roles or sorted(permitted_roles)  # a slot without roles accepts any permitted one
        if role:
            accepted_roles = [slug for slug in accepted_roles if slug == role]
        for slug in accepted_roles:
            if slug in permitted_roles:
                return SlotAssignment(slot, slug)

        # The voter holds none of the accepted roles, but may stand in for one once the waiting period has passed.
        accepts_substitutes = slot.substitutes_from is not None and now >= slot.substitutes_from
        if accepts_substitutes and self.is_substitute_for(slot):
            for slug in accepted_roles:
                if slug in self.substitute_roles:
                    return SlotAssignment(slot, slug, is_substitute=True)
        return None

    def is_substitute_for(self, slot: ApproverSlot) -> bool:
        """Return True if the voter was a designated substitute when the slot was created, and still is."""
        return self.person.pk in slot.substitutes and bool(self.substitute_roles.intersection(slot.roles))


class InactiveVoter(Voter):
    """A deactivated person: has no roles and substitutes for no one."""

    substitute_roles = frozenset()


def load_voter(person: Person) -> Voter:
    """Load a person's roles and permissions across all scopes in one query.

    A person without an active account gets an InactiveVoter, who cannot vote.
    """
    is_active = person.active and person.user is not None and person.user.is_active
    if not is_active:
        return InactiveVoter(person, role_slugs=frozenset(), grants=frozenset())
    rows = _fetch_grants(person.pk)
    role_slugs = frozenset(role for role, *_ in rows)
    grants = frozenset((role, code, scope_id) for role, code, scope_id, approved in rows if code and approved)
    live_grants = frozenset((role, code, scope_id) for role, code, scope_id, _ in rows if code)
    return Voter(person, role_slugs, grants, live_grants - grants)


@compiled_query
def _fetch_grants(person_id: UUID) -> QuerySet[RoleAssignment, Any]:
    assignments = RoleAssignment.objects.filter(person=person_id)
    is_approved = IsPermissionApproved("pk", PERMISSION_LOOKUP, SCOPE_LOOKUP)
    return assignments.values_list("role__slug", PERMISSION_LOOKUP, SCOPE_LOOKUP, is_approved)


def list_open_slots(approval_request: ApprovalRequest) -> list[ApproverSlot]:
    """Return the required votes (slots) that have not been cast. No query if slots and votes are prefetched."""
    filled_slot_ids = {vote.slot_id for vote in approval_request.votes.all()}
    return [slot for slot in approval_request.slots.all() if slot.pk not in filled_slot_ids]


def get_eligible_assignments(
    approval_request: ApprovalRequest, roles: Sequence[str] = (), permission: str = ""
) -> QuerySet[RoleAssignment]:
    """Return the assignments of `roles` (all roles if empty) whose holders may vote on the request.

    With `permission`, return only those who may vote in a slot that needs it.
    """
    is_permitted = Q(_has_approved_grant(approval_request, permission or approval_request.required_permission))
    for group in () if permission else approval_request.rule.get("also", []):
        if "permission" in group:
            is_permitted |= Q(
                _has_approved_grant(approval_request, group["permission"]), role__slug__in=group["any_of"]
            )
    assignments = RoleAssignment.objects.filter(
        is_permitted,
        match_readers(approval_request),
        organisation_id=approval_request.organisation_id,
        person__active=True,
        person__user__is_active=True,
    )
    # If a single vote is enough, also exclude accounts that may belong to the requester. The SQL checks the vote count.
    requester_duplicates = RawSQL(  # noqa: S611 # parameterised constant SQL
        DUPLICATE_ACCOUNTS_SQL,
        [approval_request.organisation_id, approval_request.requester_id, approval_request.pk],
    )
    assignments = assignments.exclude(person_id__in=requester_duplicates)
    assignments = assignments.exclude(person_id__in=list_barred_ids(approval_request))
    return assignments.filter(role__slug__in=list(roles)) if roles else assignments


def list_slot_permissions(approval_request: ApprovalRequest, slot_count: int) -> list[str]:
    """Return the permission that each of the request's slots needs. The request may be unsaved."""
    permissions = get_slot_permissions(approval_request.rule)
    return [permissions.get(index, approval_request.required_permission) for index in range(slot_count)]


def list_read_permissions(approval_request: ApprovalRequest) -> list[str]:
    """Return the permissions that a voter needs, from any of their roles, to read what they decide on.

    Postgres applies the same rule in `permitted_role_assignments`.
    """
    permission = approval_request.required_permission
    is_scoped = approval_request.service_id or approval_request.environment_id
    permissions = [SEE] if is_scoped and permission != PROPOSE else []
    # Voters see a change to roles or rules on the request itself, and it may be the change that repairs their role.
    if permission in APPROVAL_PERMISSIONS and approval_request.kind != CONTROL_CHANGE_KIND:
        permissions.append(SEE_INTERNAL)
    return permissions


def match_readers(approval_request: ApprovalRequest) -> Q:
    """Return the filter for rows whose `person` can read the request."""
    assignments = RoleAssignment.objects.filter(person=OuterRef("person"))
    in_scope = {f"{SCOPE_LOOKUP}__in": get_scope_ids(approval_request)}
    permissions = list_read_permissions(approval_request)
    return Q(*(Exists(assignments.filter(**in_scope, **{PERMISSION_LOOKUP: code})) for code in permissions))


def list_barred_ids(approval_request: ApprovalRequest) -> list[UUID]:
    """Return the requester and the involved people who cannot cast the next vote, whatever their roles."""
    # The last required vote must come from an uninvolved person, unless an earlier one did.
    needs_uninvolved_voter = (
        bool(approval_request.involved_ids)
        and len(list_open_slots(approval_request)) == 1
        and all(has_conflict(vote.person_id, approval_request) for vote in approval_request.votes.all())
    )
    person_ids = {approval_request.requester_id, *(approval_request.involved_ids if needs_uninvolved_voter else ())}
    return sorted(person_id for person_id in person_ids if not is_exempt(person_id, approval_request))


def get_unreviewed_assignments(
    approval_request: ApprovalRequest, roles: Sequence[str], permission: str = ""
) -> QuerySet[RoleAssignment]:
    """Return the assignments of `roles` (all roles if empty) whose holders could vote if they were in the baseline."""
    assignments = RoleAssignment.objects.filter(
        ~_has_approved_grant(approval_request, permission or approval_request.required_permission),
        role__in=get_roles_with_permission(approval_request, permission),
        person__active=True,
    ).exclude(person_id=approval_request.requester_id)
    return assignments.filter(role__slug__in=list(roles)) if roles else assignments


def _has_approved_grant(approval_request: ApprovalRequest, permission: str) -> Exists:
    approved_grants = GroupObjectPermission.objects.filter(
        IsPermissionApproved(OuterRef("pk"), Value(permission), "object_pk"),
        group=OuterRef("role__group"),
        permission__codename=permission,
        object_pk__in=get_scope_ids(approval_request),
    )
    return Exists(approved_grants)


def get_roles_with_permission(approval_request: ApprovalRequest, permission: str = "") -> QuerySet[Role]:
    """Return the roles to which django-guardian grants `permission`, by default the request's, in its scope."""
    has_permission = Q(
        group__groupobjectpermission__permission__codename=permission or approval_request.required_permission,
        group__groupobjectpermission__object_pk__in=get_scope_ids(approval_request),
    )
    return Role.objects.filter(has_permission, organisation_id=approval_request.organisation_id).distinct()


def get_scope_ids(approval_request: ApprovalRequest) -> frozenset[str]:
    """Return the request's organisation, service and environment ids. As UUIDs, they cannot collide."""
    ids = (approval_request.organisation_id, approval_request.service_id, approval_request.environment_id)
    return frozenset(str(scope_id) for scope_id in ids if scope_id is not None)

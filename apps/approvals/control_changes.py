"""Dual control: a change that weakens approval requirements needs a second approver.

Everyone with the same permission is notified. Actions declare that they weaken a control through
`apps.accounts.dual_control`. Changes that tighten a control need no approval.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import OperationalError, transaction
from django.db.models import Model, QuerySet
from django.db.models.functions import Now

from apps.accounts.baseline_entries import EntryKind
from apps.accounts.dual_control import CHANGE_HANDLERS, PendingChange, SensitiveChange
from apps.accounts.models import Grant, Organisation, Person
from apps.accounts.permission_codes import APPROVE, APPROVE_DESTRUCTION, APPROVE_RESTORES
from apps.accounts.permissions import Actor, Visibility, list_roles_with_permission
from apps.approvals import events
from apps.approvals.baseline.advancing import record_approved_changes
from apps.approvals.baseline.binding import ACCESS_KINDS, Binding
from apps.approvals.baseline.descriptions import group_changes
from apps.approvals.baseline.entries import load_entries
from apps.approvals.baseline.unreviewed import get_affected_permissions
from apps.approvals.models import ApprovalRequest, ApprovalState, ControlChange
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.requests import lifecycle
from apps.approvals.requests.handlers import Fact
from apps.approvals.rules.approvers import get_approvers
from apps.approvals.rules.evaluation import SubjectPolicy, evaluate_policy
from apps.approvals.rules.removed_approvers import enforce_removal_cooldown
from apps.approvals.rules.scopes import list_environments
from apps.approvals.rules.self_approval import OTHER_REQUESTER_ID
from apps.approvals.voters.voters import CONTROL_CHANGE_KIND
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.people.users import (
    COMMAND_HINT_MESSAGE,
    DISTINCTION_HINT_MESSAGE,
    find_link_duplicates,
    get_cached_duplicates,
)
from apps.timeline.audit_log import System, record_event
from rollback_portal.text import join_names

REQUEST_KIND = CONTROL_CHANGE_KIND
REVIEW_ACTION = "baseline.review"  # approves earlier changes and makes none; also referenced in SQL
PERMISSIONS_STRONGEST_FIRST = (APPROVE_RESTORES, APPROVE_DESTRUCTION, APPROVE)
POLICY_NAME = "Weakening a control requires a second approver"
REVIEW_POLICY_NAME = "A review requires a second approver"
EXPIRES_MINUTES = 7 * 24 * 60
RECENT_CHANGE_WINDOW = timedelta(days=14)
MAX_LISTED = 4
MAX_TEXT_LENGTH = 300  # of a request's title and reason
FULL_DETAIL_KEY = "full_detail"  # in a change's arguments, if the request's reason had to be truncated


class OtherApprovers(NamedTuple):
    """The people besides the requester who hold `permission`: organisation-wide, or only through `grant`."""

    people: list[Person]
    permission: str
    grant: Grant | None = None


def request_second_approval(
    change: SensitiveChange, by: Person, binding: Binding | None = None
) -> PendingChange | None:
    """Request a second person's approval for a sensitive change. An identical open request is reused.

    Returns None if no one else could approve it, in which case the caller may apply the change directly. The default
    `binding` is to the present content of what the change depends on.
    """
    binding = binding or Binding.capture(by.organisation_id, change.depends_on)
    bound_permissions = get_affected_permissions(by.organisation_id, binding.changes)
    approvers = _find_other_approvers(by, change.affected_permissions | bound_permissions)
    # A user who copies an invite link could accept it themselves, so some changes do not count the resulting account.
    are_all_possible_duplicates = (
        approvers is not None and change.ignores_link_duplicates and not _has_separately_invited_approver(by)
    )
    if approvers is None or are_all_possible_duplicates:
        enforce_removal_cooldown(by)  # raises if they became the only approver through a recent removal
        return None

    if approvers.grant:
        binding = _limit_to_grant(binding, approvers.grant, change)
    independent_people = _filter_independent(approvers.people, by, change)
    content_hash = lifecycle.hash_content(_build_content(change, binding))
    identical_requests = _get_open_requests(change.subject).filter(content_hash=content_hash, requester=by)
    approval_request = identical_requests.first()
    if approval_request is None:
        approval_request = _create_request(change, binding, approvers, by)
    return _to_pending_change(approval_request, independent_people)


def has_second_approver(change: SensitiveChange, by: Person) -> bool:
    """Return whether `request_second_approval` would ask someone. Raises ApplicationError if it would refuse."""
    approvers = _find_other_approvers(by, change.affected_permissions)
    if approvers is None:
        enforce_removal_cooldown(by)
        return False
    return bool(_filter_independent(approvers.people, by, change))


def _limit_to_grant(binding: Binding, grant: Grant, change: SensitiveChange) -> Binding:
    """Leave out the earlier changes that an approver for one service or environment may not see. They stay unreviewed.

    Raises ApplicationError if that leaves nothing to review.
    """
    visible_ids = {
        environment.pk
        for environment in list_environments(grant.organisation_id)
        if environment.pk == grant.environment_id or environment.service_id == grant.service_id
    }
    changes = [
        entry
        for entry in binding.changes
        if entry.kind in ACCESS_KINDS or entry.kind == EntryKind.PLAYBOOK or entry.subject_id in visible_ids
    ]
    if change.action == REVIEW_ACTION and not changes:
        raise ApplicationError(
            "No other user can approve for the whole organisation. Assign such a role, or ask the portal operator to "
            "approve these changes with “rollback-portal baseline”.",
            code="nobody_else",
        )
    return replace(binding, changes=changes)


def _build_content(change: SensitiveChange, binding: Binding) -> dict[str, object]:
    # "deed" is the stored key for the action.
    return {"deed": change.action, "arguments": dict(change.arguments), "binding": binding.as_json()}


def _create_request(
    change: SensitiveChange, binding: Binding, approvers: OtherApprovers, by: Person
) -> ApprovalRequest:
    """Open the approval request for a change. It needs at least one vote from a role with the approvers' permission."""
    lock_rules_shared(by.organisation_id)
    permission = approvers.permission
    grant = approvers.grant  # set if the approvers have the permission only in one service or environment
    roles = [grant.role.slug] if grant else _list_role_slugs_with(by.organisation_id, permission)
    # `floor` makes one vote the minimum. The organisation's own approval rules can require more.
    policy_name = REVIEW_POLICY_NAME if change.action == REVIEW_ACTION else POLICY_NAME
    minimum_policy = SubjectPolicy(
        policy_name, {"any_of": roles, "needed": 1}, due_minutes=None, expires_minutes=EXPIRES_MINUTES, floor=True
    )
    policy_decision = evaluate_policy(
        by.organisation_id,
        kind=REQUEST_KIND,
        subject_policy=minimum_policy,
        required_permission=permission,
        requester_id=OTHER_REQUESTER_ID,  # a second approver exists, even if they can approve only restores
    )
    policy_kwargs = policy_decision.as_request_kwargs()
    policy_kwargs["required_permission"] = permission  # also if one of the organisation's rules applies instead

    # A title that is too long to store is repeated in full in the details.
    detail = f"{change.title}. {change.detail}" if len(change.title) > MAX_TEXT_LENGTH else change.detail
    approval_request = lifecycle.request_approval(
        organisation=by.organisation,
        kind=REQUEST_KIND,
        title=change.title[:MAX_TEXT_LENGTH],
        subject=change.subject,
        requester=by,
        content=_build_content(change, binding),
        rule_reason=detail[:MAX_TEXT_LENGTH],
        involvement_by_person=change.involved_people,  # they cannot approve it alone
        service=grant.service if grant else None,
        environment=grant.environment if grant else None,
        **policy_kwargs,
    )
    overflow = {FULL_DETAIL_KEY: detail} if len(detail) > MAX_TEXT_LENGTH else {}
    store_change(approval_request, change.action, {**change.arguments, **overflow}, binding)
    return approval_request


def list_pending_changes(subjects: Sequence[Model]) -> list[PendingChange]:
    """Return the pending changes to `subjects`, which must all belong to one organisation."""
    return [
        _to_pending_change(approval_request, _list_voters(approval_request))
        for approval_request in _get_open_requests(*subjects)
    ]


def withdraw_pending_changes(
    subject: Model, action: str, by: Actor, reason: str, arguments: Mapping[str, object]
) -> None:
    """Void the open requests for `action` on `subject` whose arguments include `arguments`."""
    open_requests = _get_open_requests(subject).filter(control_change__action=action)
    for approval_request in open_requests.filter(control_change__arguments__contains=dict(arguments)):
        lifecycle.void_request(approval_request, by=by, reason=reason)


def apply_approved_change(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Apply the approved change as its requester, add it to the baseline, and notify the other approvers."""
    change = ControlChange.objects.get(approval_request=approval_request)
    binding = Binding.from_json(change.binding)
    try:
        with transaction.atomic(), record_approved_changes(approval_request, binding.changes):
            if binding.access_selectors:
                Organisation.objects.select_for_update(no_key=True).get(pk=change.organisation_id)  # as role edits do
                binding.require_unchanged(change.organisation_id)
            CHANGE_HANDLERS[change.action](approval_request.requester, change.arguments)
    except OperationalError as error:  # two concurrent changes each waited for a lock on the other's request
        raise ApplicationError(
            "Another change to the approval requirements is in progress. Nothing was changed. Try again."
        ) from error
    if change.action == REVIEW_ACTION:
        record_event(events.CHANGES_REVIEWED, approval_request, by=by, name=approval_request.requester.name)
    else:
        notify_approvers(approval_request, by)


def store_change(
    approval_request: ApprovalRequest, action: str, arguments: Mapping[str, object], binding: Binding | None = None
) -> None:
    """Mark the request as one that weakens an approval control, and store the action to run once it is granted."""
    ControlChange.objects.create(
        organisation_id=approval_request.organisation_id,
        approval_request=approval_request,
        action=action,
        arguments=dict(arguments),
        binding=binding.as_json() if binding else {},
    )


def notify_approvers(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Notify the other eligible approvers that an approval control was weakened. Does nothing for other requests."""
    if not ControlChange.objects.filter(approval_request=approval_request).exists():
        return
    recipients = set(_list_voters(approval_request)) - {by}
    record_event(
        events.CONTROL_CHANGED,
        approval_request,
        by=by,
        title=approval_request.title,
        name=approval_request.requester.name,
        url=approval_request.url,
        people=sorted(str(person.pk) for person in recipients),
    )


def get_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return what approvers must read, including every earlier change that the approval adds to the baseline."""
    change = approval_request.control_change
    detail = change.arguments.get(FULL_DETAIL_KEY, approval_request.rule_reason)
    facts = [Fact("Details", detail)] if detail else []
    binding = Binding.from_json(change.binding)
    role_selectors = [selector for selector in binding.access_selectors if selector.kind == EntryKind.ROLE]
    if role_selectors and approval_request.state == ApprovalState.OPEN:
        roles = [entry for entry in load_entries(change.organisation_id, role_selectors) if entry.live]
        facts += [Fact("Role", str(group)) for group in group_changes(change.organisation_id, roles)]
    changes = [entry for entry in binding.changes if not (role_selectors and entry.kind == EntryKind.ROLE)]
    groups = group_changes(change.organisation_id, changes)
    if change.action == REVIEW_ACTION:
        facts += [Fact(group.label, f"{group.name}: {group.description}") for group in groups]
        return [*facts, Fact("Effect", "Waivers and approval rules will treat these changes as approved.")]
    facts += [Fact("Also approves", str(group)) for group in groups]
    return [*facts, Fact("Effect", "Weakens the approval requirements for production changes.")]


def describe_recent_changes(organisation_id: UUID, visibility: Visibility) -> list[str]:
    """Describe the controls weakened in the last two weeks, and by whom, for display with a plan."""
    granted_requests = ApprovalRequest.objects.filter(
        organisation_id=organisation_id,
        control_change__isnull=False,
        state=ApprovalState.GRANTED,
        decided_at__gt=Now() - RECENT_CHANGE_WINDOW,
    ).exclude(control_change__action=REVIEW_ACTION)
    latest_requests = (
        granted_requests.select_related("requester")
        .prefetch_related("votes__person")
        .order_by("-decided_at")[:MAX_LISTED]
    )
    return [_describe_granted_change(approval_request, visibility) for approval_request in latest_requests]


def _describe_granted_change(approval_request: ApprovalRequest, visibility: Visibility) -> str:
    # The request's scope is that of its approvers, so its title can name any service.
    title = approval_request.title if visibility.unrestricted else "A change (its details need access to all services)"
    approver_names = join_names([vote.person.name for vote in approval_request.votes.all()], "and")
    return f"{title}: {approval_request.requester.name}, approved by {approver_names}"


def _find_other_approvers(by: Person, affected_permissions: Iterable[str]) -> OtherApprovers | None:
    """Return the people other than `by` who can approve a change to these permissions, or None if there are none."""
    # Try the most privileged approvers first: of restores, then of destructive steps, then of any rollback.
    for permission in _list_applicable_permissions(affected_permissions):
        role_slugs = _list_role_slugs_with(by.organisation_id, permission)
        people = list(get_approvers(by.organisation_id, role_slugs).exclude(pk=by.pk))
        if people:
            return OtherApprovers(people, permission)

    # No one else may approve organisation-wide, so accept a role that may do so in one service or environment.
    scoped_grants = Grant.objects.filter(organisation_id=by.organisation_id, permission_codes__contains=[APPROVE])
    for grant in scoped_grants.select_related("role", "service", "environment").order_by("pk"):
        people = list(get_approvers(by.organisation_id, [grant.role.slug]).exclude(pk=by.pk))
        if people:
            return OtherApprovers(people, APPROVE, grant)
    return None


def _list_applicable_permissions(affected_permissions: Iterable[str]) -> Sequence[str]:
    """Return the strongest affected approval permission, followed by the weaker ones to fall back on."""
    for index, permission in enumerate(PERMISSIONS_STRONGEST_FIRST):
        if permission in affected_permissions:
            return PERMISSIONS_STRONGEST_FIRST[index:]
    return [APPROVE]


def _has_separately_invited_approver(by: Person) -> bool:
    """Return True if there is another approver who is not linked to `by` through a copied invite link."""
    return get_approvers(by.organisation_id).exclude(pk__in={by.pk, *find_link_duplicates(by)}).exists()


def _filter_independent(approvers: Sequence[Person], by: Person, change: SensitiveChange) -> list[Person]:
    """Return the approvers who are neither affected by the change nor possibly the requester under another account.

    Raises ApplicationError if there are none.
    """
    duplicates = get_cached_duplicates(by)  # pairs of account IDs that may belong to one person
    independent_approvers = [
        person
        for person in approvers
        if (person.pk, by.pk) not in duplicates and str(person.pk) not in change.involved_people
    ]
    if not independent_approvers:
        names = join_names([f"{person.name} ({person.email})" for person in approvers], "and")
        raise ApplicationError(
            f"This change requires an independent approver: {change.title}. The only eligible approvers "
            f"({names}) are affected by the change or may be duplicates of your account. Nothing was changed. "
            f"{DISTINCTION_HINT_MESSAGE} {COMMAND_HINT_MESSAGE}",
            code="nobody_else",
        )
    return independent_approvers


def _list_role_slugs_with(organisation_id: UUID, permission: str) -> list[str]:
    """Return the slugs of the roles that have the permission organisation-wide, not only in one scope."""
    return sorted(
        role.slug for role in list_roles_with_permission(organisation_id, permission) if permission in role.permissions
    )


def _list_voters(approval_request: ApprovalRequest) -> list[Person]:
    role_slugs = {role for slot in approval_request.slots.all() for role in slot.roles}
    return list(get_approvers(approval_request.organisation_id, role_slugs).exclude(pk=approval_request.requester_id))


def _get_open_requests(*subjects: Model) -> QuerySet[ApprovalRequest]:
    """Return the unexpired requests to approve a change to any of `subjects`, oldest first."""
    # A subject without `organisation_id` is the organisation itself.
    organisation_ids = {getattr(subject, "organisation_id", None) or subject.pk for subject in subjects}
    open_requests = ApprovalRequest.objects.filter(
        organisation_id__in=organisation_ids, kind=REQUEST_KIND, state=ApprovalState.OPEN
    )
    matching_requests = open_requests.filter(
        subject_id__in=[str(subject.pk) for subject in subjects], expires_at__gt=database_now()
    )
    return matching_requests.select_related("control_change").prefetch_related("slots").order_by("requested_at")


def _to_pending_change(approval_request: ApprovalRequest, approvers: Iterable[Person]) -> PendingChange:
    names = [person.name for person in approvers]
    return PendingChange(
        approval_request.title,
        settings.BASE_URL + approval_request.url,
        join_names(names, "or", limit=MAX_LISTED),
        approval_request.control_change.arguments,
    )

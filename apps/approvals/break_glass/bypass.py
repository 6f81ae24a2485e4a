"""Grants an open request with break-glass, and has the approvers who were bypassed acknowledge it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from django.db import transaction
from django.db.models import Model, Q

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may_in_any_scope
from apps.approvals import events
from apps.approvals.break_glass.lifecycle import close_use, list_team, may_review, open_use
from apps.approvals.break_glass.rule import EmergencyAction, load_rule, may_use
from apps.approvals.models import ApprovalRequest, ApprovalState, BreakGlass, PendingAcknowledgement, Vote
from apps.approvals.requests import acknowledgements, joint_votes, votes
from apps.approvals.requests.handlers import DECISION_HANDLERS, close_request
from apps.approvals.requests.lifecycle import hash_content
from apps.approvals.requests.queries import lock_request
from apps.approvals.requests.self_approval import needs_no_approvers
from apps.approvals.requests.vote_consumption import translate_vote_errors
from apps.approvals.voters.voters import get_eligible_assignments, list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, ForbiddenError, PermissionResult, deny
from apps.timeline.audit_log import get_subject_kind, record_event
from rollback_portal.text import join_names

ACKNOWLEDGE_WITHIN_MINUTES = 60


@dataclass(frozen=True)
class Bypass:
    """What one use of break-glass would grant: a request, or the outstanding requests of a joint approval."""

    permission: PermissionResult
    actions: Mapping[ApprovalRequest, EmergencyAction] = field(default_factory=dict)
    incident_to_reopen: Model | None = None

    @property
    def first_action(self) -> EmergencyAction:
        return next(iter(self.actions.values()))

    @property
    def rejections(self) -> list[Vote]:
        """The rejections that it would override."""
        return [vote for member, action in self.actions.items() for vote in list_rejections(member, action)]

    @property
    def terms(self) -> votes.AcceptanceTerms:
        """The losses and risks to accept, and the text to type."""
        requests = list(self.actions)
        return requests[0] if len(requests) == 1 else joint_votes.VoteScope(ALLOWED, confirmations=requests)


def plan_bypass(person: Person, approval_request: ApprovalRequest, *, now: datetime) -> Bypass:
    """Decide whether the person could grant the request with break-glass at `now`, and what that would cover."""
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    if handlers is None or handlers.emergency is None:
        return Bypass(deny("Break-glass does not cover this kind of request, so another user must approve."))
    requests = [approval_request]
    if approval_request.joint:
        requests = list(approval_request.joint.requests.order_by("pk").prefetch_related("slots", "votes"))
    if not all(member.is_open_at(now) for member in requests):
        return Bypass(deny("This request is closed. Submit a new request."))
    outstanding = [member for member in requests if not (member.joint_id and joint_votes.is_request_satisfied(member))]
    if all(map(needs_no_approvers, outstanding)):
        return Bypass(deny("This request does not need approval. Start it from its page."))

    rule = load_rule(person.organisation_id)
    actions = {member: handlers.emergency(member, person) for member in outstanding}
    for action in actions.values():
        if not (permission := may_use(person, action, rule)):
            would_reopening_help = action.incident_to_reopen and may_use(person, replace(action, refusal=""), rule)
            return Bypass(permission, actions, action.incident_to_reopen if would_reopening_help else None)
    return Bypass(ALLOWED, actions)


@transaction.atomic
def start_without_approval(
    approval_request: ApprovalRequest,
    *,
    by: Person,
    content_hash: str,
    reason: str = "",
    accepts: Sequence[str] = (),
    confirm: str = "",
) -> BreakGlass:
    """Grant the request, and any that are decided together with it, without the missing approvals.

    As with a vote, `content_hash` must match the current plan, and `accepts` and `confirm` must acknowledge any data
    loss. The caller must have reauthenticated the person in a browser.
    """
    if by.organisation_id != approval_request.organisation_id or not may_in_any_scope(by, PROPOSE):
        raise ForbiddenError("Break-glass needs permission to propose a rollback.", code="break_glass_refused")
    joint_id = approval_request.joint_id
    requests = joint_votes.lock_for_decision(joint_id) if joint_id else [lock_request(approval_request)]
    votes.require_current_content(requests[0], content_hash)
    now = database_now()
    bypass = plan_bypass(by, requests[0], now=now)
    if not bypass.permission:
        if not requests[0].is_open_at(now):  # a closed request is a state conflict, not a lack of permission
            raise ApplicationError(bypass.permission.reason, code="decided", state=requests[0].state)
        raise ForbiddenError(bypass.permission.reason, code="break_glass_refused")
    votes.require_acceptance(bypass.terms, accepts, confirm)

    use = open_use(bypass.first_action, by=by, reason=reason)
    with translate_vote_errors(requests[0]):
        for member in requests:
            if member in bypass.actions:
                member.break_glass = use
                member.save(update_fields=["break_glass"])
                close_request(member, ApprovalState.GRANTED)
                _record_bypass(member, use, list_rejections(member, bypass.actions[member]))
            else:
                joint_votes.mark_member_granted(member, by)
    # A separate loop, because Postgres rejects starting any rollback until all of the requests are granted.
    for member in requests:
        votes.run_granted_handler(member, by)
    close_use(use)
    return use


@transaction.atomic
def act_without_request(
    action: EmergencyAction, *, by: Person, reason: str, kind: str, subject: Model, title: str, url: str
) -> None:
    """Use break-glass for an action that an approver would take directly, without a vote.

    It is stored as a granted request, so that Postgres checks it and the team acknowledges it like any other use.
    """
    use = open_use(action, by=by, reason=reason)
    approval_request = ApprovalRequest.objects.create(
        organisation_id=by.organisation_id,
        kind=kind,
        title=title,
        url=url,
        subject_kind=get_subject_kind(subject),
        subject_id=str(subject.pk),
        incident_id=action.incident_id,
        service_id=action.environment.service_id,
        environment=action.environment,
        requester=by,
        content_hash=hash_content({"title": title}),
        break_glass=use,
        state=ApprovalState.GRANTED,
        requested_at=use.opened_at,
        decided_at=use.opened_at,
        expires_at=use.ends_at,
    )
    _record_bypass(approval_request, use, rejections=[])
    close_use(use)


def list_rejections(approval_request: ApprovalRequest, action: EmergencyAction) -> list[Vote]:
    """Return the votes that rejected an earlier request for the same action."""
    rejected = ApprovalRequest.objects.filter(
        Q(subject_id=approval_request.subject_id) | action.earlier_requests,
        organisation_id=approval_request.organisation_id,
        kind=approval_request.kind,
        state=ApprovalState.REJECTED,
    )
    rejections = Vote.objects.filter(approval_request__in=rejected, decision="reject")
    return list(rejections.select_related("person", "approval_request"))


def _record_bypass(approval_request: ApprovalRequest, use: BreakGlass, rejections: Sequence[Vote]) -> None:
    """Audit the grant, and have each bypassed approver acknowledge the use once."""
    holders = [holder for holder in _list_bypassed_holders(approval_request) if holder.person_id != use.person_id]
    bypassed = {holder.person for holder in holders}
    record_event(
        events.BREAK_GLASS_USED,
        approval_request,
        by=use.person,
        incident=use.incident_id,
        session=str(use.pk),
        title=approval_request.title,
        names=join_names(sorted(person.name for person in bypassed), "and") or "a second user",
        reason=use.reason,
        people=sorted(str(person.pk) for person in bypassed),
        rejections=[str(vote.pk) for vote in rejections],
        url=approval_request.url,
        content_hash=approval_request.content_hash,
    )
    if not holders:  # no one could have voted, but someone must still look at it
        reviewers = [person for person in list_team(approval_request) if may_review(person, use)]
        holders = list(RoleAssignment.objects.filter(person__in=reviewers).select_related("person", "role"))
    earlier = PendingAcknowledgement.objects.filter(approval_request__break_glass=use)  # of the same joint approval
    asked_ids = set(earlier.values_list("person_id", flat=True))
    rejecters = join_names(sorted({vote.person.name for vote in rejections}), "and")
    override = f" after a rejection by {rejecters}" if rejections else ""
    acknowledgements.require_from_holders(
        approval_request,
        [holder for holder in holders if holder.person_id not in asked_ids],
        within_minutes=ACKNOWLEDGE_WITHIN_MINUTES,
        reason=f"{use.person.name} used break-glass{override}: {use.reason}",
    )


def _list_bypassed_holders(approval_request: ApprovalRequest) -> list[RoleAssignment]:
    """Return the role assignments of the people who could have cast a missing vote and have not voted."""
    voter_ids = {vote.person_id for vote in approval_request.votes.all()}
    assignments: list[RoleAssignment] = []
    for missing_vote in list_open_slots(approval_request):
        eligible_assignments = get_eligible_assignments(approval_request, missing_vote.roles)
        assignments.extend(eligible_assignments.select_related("person", "role"))
    return [assignment for assignment in assignments if assignment.person_id not in voter_ids]

"""Grants an open request with break-glass, and has the approvers who were bypassed acknowledge it."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from django.db import transaction

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may_in_any_scope
from apps.approvals import events
from apps.approvals.break_glass.lifecycle import get_or_open_session
from apps.approvals.break_glass.rule import EmergencyAction, load_rule, may_use
from apps.approvals.models import ApprovalRequest, ApprovalState, BreakGlass, PendingAcknowledgement
from apps.approvals.requests import acknowledgements, joint_votes, votes
from apps.approvals.requests.handlers import DECISION_HANDLERS, close_request
from apps.approvals.requests.queries import lock_request
from apps.approvals.requests.self_approval import needs_no_approvers
from apps.approvals.requests.vote_consumption import translate_vote_errors
from apps.approvals.voters.voters import get_eligible_assignments, list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, ForbiddenError, PermissionResult, deny
from apps.timeline.audit_log import record_event
from rollback_portal.text import join_names

ACKNOWLEDGE_WITHIN_MINUTES = 60


@dataclass(frozen=True)
class Bypass:
    """What one use of break-glass would grant: a request, or the outstanding requests of a joint approval."""

    permission: PermissionResult
    actions: Mapping[ApprovalRequest, EmergencyAction] = field(default_factory=dict)

    @property
    def first_action(self) -> EmergencyAction:
        return next(iter(self.actions.values()))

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
            return Bypass(permission, actions)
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

    Opens a break-glass session with `reason` if none is open. As with a vote, `content_hash` must match the current
    plan, and `accepts` and `confirm` must acknowledge any data loss. The caller must have reauthenticated the person in
    a browser.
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

    session = get_or_open_session(bypass.first_action, by=by, reason=reason)
    with translate_vote_errors(requests[0]):
        for member in requests:
            if member in bypass.actions:
                _grant(member, session)
            else:
                joint_votes.mark_member_granted(member, by)
    # A separate loop, because Postgres rejects starting any rollback until all of the requests are granted.
    for member in requests:
        votes.run_granted_handler(member, by)
    return session


def record_use(
    session: BreakGlass, approval_request: ApprovalRequest, title: str, bypassed: Collection[Person]
) -> None:
    """Audit one action that the session's user took without approval."""
    record_event(
        events.BREAK_GLASS_USED,
        approval_request,
        by=session.person,
        incident=session.incident_id,
        session=str(session.pk),
        title=title,
        names=join_names(sorted(person.name for person in bypassed), "and") or "a second user",
        reason=session.reason,
        people=sorted(str(person.pk) for person in bypassed),
        url=approval_request.url,
        content_hash=approval_request.content_hash,
    )


def _grant(approval_request: ApprovalRequest, session: BreakGlass) -> None:
    """Grant the request under the session. Each bypassed approver must acknowledge the session once."""
    approval_request.break_glass = session
    approval_request.save(update_fields=["break_glass"])
    close_request(approval_request, ApprovalState.GRANTED)
    holders = [holder for holder in _list_bypassed_holders(approval_request) if holder.person_id != session.person_id]
    record_use(session, approval_request, approval_request.title, {holder.person for holder in holders})

    earlier = PendingAcknowledgement.objects.filter(approval_request__break_glass=session, acknowledged_at=None)
    asked_ids = set(earlier.values_list("person_id", flat=True))
    acknowledgements.require_from_holders(
        approval_request,
        [holder for holder in holders if holder.person_id not in asked_ids],
        within_minutes=ACKNOWLEDGE_WITHIN_MINUTES,
        reason=f"{session.person.name} used break-glass: {session.reason}",
    )


def _list_bypassed_holders(approval_request: ApprovalRequest) -> list[RoleAssignment]:
    """Return the role assignments of the people who could have cast a missing vote and have not voted."""
    voter_ids = {vote.person_id for vote in approval_request.votes.all()}
    assignments: list[RoleAssignment] = []
    for missing_vote in list_open_slots(approval_request):
        eligible_assignments = get_eligible_assignments(approval_request, missing_vote.roles)
        assignments.extend(eligible_assignments.select_related("person", "role"))
    return [assignment for assignment in assignments if assignment.person_id not in voter_ids]

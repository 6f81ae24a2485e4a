"""Decides the requests of a joint approval together.

One decision casts a vote on every request that the person is eligible for, so each request's own rule is evaluated and
enforced as usual. A request that needs no approver is confirmed instead, by someone who could start it alone. All
requests stay open until the last one is satisfied, so an earlier approval can still be withdrawn or lapse.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from uuid import UUID

from django.db import models, transaction

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import can_see, may
from apps.approvals import events, permissions
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.requests import self_approval, votes
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lapsed_votes import withdraw_lapsed_votes
from apps.approvals.voters.voters import SlotAssignment, list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, ForbiddenError, PermissionResult, deny
from apps.timeline.audit_log import SYSTEM


@dataclass(frozen=True)
class VoteScope:
    """What one person's decision would cover: the slots that it fills and the requests that it confirms."""

    permission: PermissionResult
    assignments: Sequence[tuple[ApprovalRequest, SlotAssignment]] = ()
    confirmations: Sequence[ApprovalRequest] = ()

    @property
    def requests(self) -> list[ApprovalRequest]:
        return [*(approval_request for approval_request, _ in self.assignments), *self.confirmations]

    @property
    def losses(self) -> list[str]:
        return list(dict.fromkeys(loss for approval_request in self.requests for loss in approval_request.losses))

    @property
    def risks(self) -> list[str]:
        return list(dict.fromkeys(risk for approval_request in self.requests for risk in approval_request.risks))

    @property
    def confirmation_text(self) -> str:
        """The slugs of the services that the person must confirm, or ""."""
        names = {request.confirmation_text for request in self.requests if request.confirmation_text}
        return ", ".join(sorted(names))

    @property
    def accepted_names(self) -> list[list[str]]:
        requests_by_slug = {request.confirmation_text: request for request in self.requests}
        return sorted(names for request in requests_by_slug.values() for names in request.accepted_names)

    @property
    def confirmation_name(self) -> str:
        return ", ".join(names[0] for names in self.accepted_names)


def lock_requests(joint_id: UUID) -> list[ApprovalRequest]:
    """Lock the requests of a joint approval. Call this before locking the rollbacks that they are for."""
    # A plain FOR UPDATE could deadlock: it blocks the foreign key checks of a worker that has locked such a rollback.
    return list(ApprovalRequest.objects.select_for_update(no_key=True).filter(joint_id=joint_id).order_by("pk"))


def lock_for_decision(joint_id: UUID) -> list[ApprovalRequest]:
    """Lock the requests, and drop the decisions of people who have since lost the permission to make them."""
    requests = lock_requests(joint_id)
    for locked_request in requests:
        withdraw_lapsed_votes(locked_request)
        _withdraw_lapsed_confirmation(locked_request)
    models.prefetch_related_objects(requests, "slots", "votes")
    return requests


def is_request_satisfied(approval_request: ApprovalRequest) -> bool:
    """Return whether the request has every approval, or the confirmation, that it needs."""
    if self_approval.needs_no_approvers(approval_request):
        return approval_request.confirmed_by_id is not None
    return not list_open_slots(approval_request)


def get_vote_scope(person: Person, requests: Sequence[ApprovalRequest], *, now: datetime, role: str = "") -> VoteScope:
    """Return which of these jointly approved requests the person can decide now, or why they can decide none.

    If they could vote in several roles, `role` is preferred.
    """
    if closed_reason := _get_closed_reason(requests, now):
        return VoteScope(deny(closed_reason))

    assignments = []
    confirmations = []
    denial_reasons = []
    for approval_request in requests:
        if is_request_satisfied(approval_request) or not can_see(person, approval_request):
            continue
        if self_approval.needs_no_approvers(approval_request):  # someone who may start it only has to confirm it
            permission = self_approval.may_start_without_approvers(person, approval_request, now=now)
            if permission:
                confirmations.append(approval_request)
            else:
                denial_reasons.append(permission.reason)
            continue
        # A slot is one of the votes that the request requires. The person gets one only if they may vote.
        permission, default_slot = permissions.resolve_voter_slot(person, approval_request, now=now)
        if default_slot:
            preferred_slot = permissions.find_slot(person, approval_request, role, now=now) if role else None
            assignments.append((approval_request, preferred_slot or default_slot))
        else:
            denial_reasons.append(permission.reason)

    if assignments or confirmations:
        return VoteScope(ALLOWED, assignments, confirmations)
    if denial_reasons:
        return VoteScope(deny(denial_reasons[0]))
    return VoteScope(deny("The remaining approvals are for environments that you cannot access."))


def require_participant(person: Person, requests: Sequence[ApprovalRequest]) -> None:
    """Raise ForbiddenError unless the person has voted on or confirmed one of these requests, or could do so now."""
    now = database_now()
    if _get_closed_reason(requests, now):
        return  # the check below would deny everyone, including the approvers
    has_confirmed = any(candidate.confirmed_by_id == person.pk for candidate in requests)
    has_decided = has_confirmed or Vote.objects.filter(approval_request__in=requests, person=person).exists()
    if not has_decided:
        get_vote_scope(person, requests, now=now).permission.raise_if_denied()


@transaction.atomic
def vote_jointly(approval_request: ApprovalRequest, ballot: Ballot, *, by: Person) -> Vote | None:
    """Apply one ballot to all requests that are approved together with this one. Return the first vote cast, if any.

    The last approval grants every request in the same transaction, and a rejection rejects them all. Repeating a
    decision changes nothing. Raises the same errors as `vote_on_request`.
    """
    votes.require_known_decision(ballot.decision)
    if by.organisation_id != approval_request.organisation_id:
        raise ForbiddenError("You are not an eligible approver for this request.")
    assert approval_request.joint_id is not None
    requests = lock_for_decision(approval_request.joint_id)
    now = database_now()
    scope = get_vote_scope(by, requests, now=now, role=ballot.role)  # the requests that this person can still decide
    if not scope.permission:
        # The person has nothing left to decide, which is not an error if they are repeating an earlier decision.
        require_participant(by, requests)  # first, because the errors below disclose details of the requests
        _require_joint_hash(requests, ballot.content_hash)
        return _require_repeated_decision(requests, by, ballot.decision, scope, now)

    _require_joint_hash(requests, ballot.content_hash)
    if ballot.is_rejection:
        return _reject(requests, scope, ballot, by=by)
    return _approve(requests, scope, ballot, by=by)


def _approve(requests: Sequence[ApprovalRequest], scope: VoteScope, ballot: Ballot, *, by: Person) -> Vote | None:
    """Approve requests that are decided together, and return the first vote cast, if any.

    The person votes on the requests in `scope.assignments`, and confirms those that need no approver. All requests are
    granted once each has what it needs.
    """
    votes.require_acceptance(scope, ballot.accepts, ballot.confirm)
    cast_votes = []
    for voted_request, assignment in scope.assignments:
        # Each vote records only the losses and risks of its own request.
        request_ballot = replace(ballot, accepts=votes.list_statements(voted_request))
        vote = votes.store_vote(voted_request, assignment, request_ballot, by=by)
        cast_votes.append(vote)
    for confirmed_request in scope.confirmations:
        _confirm(confirmed_request, by)
    if all(map(is_request_satisfied, requests)):
        _grant(requests, by)
    return cast_votes[0] if cast_votes else None


def _require_joint_hash(requests: Sequence[ApprovalRequest], content_hash: str) -> None:
    """Raise StaleRequestError unless `content_hash` is the hash of the joint approval as a whole."""
    any_request = requests[0]  # they all share the joint approval's title and hash
    is_single_plan_hash = any(content_hash == candidate.content_hash for candidate in requests)
    if is_single_plan_hash:
        raise votes.StaleRequestError(
            f"This plan is part of “{any_request.decision_title}”, which is approved as a whole. Nothing was approved. "
            "Review all of its plans, and send its hash with your decision.",
            plan_hash=any_request.decision_hash,
        )
    votes.require_current_content(any_request, content_hash)


def _get_joint_state(requests: Sequence[ApprovalRequest]) -> str:
    """Return the state of the first closed request, or OPEN if all are open."""
    for approval_request in requests:
        if approval_request.state != ApprovalState.OPEN:
            return approval_request.state
    return ApprovalState.OPEN


def _get_closed_reason(requests: Sequence[ApprovalRequest], now: datetime) -> str:
    """Return why the joint approval can no longer be decided, or "". One closed request is enough."""
    state = _get_joint_state(requests)
    if state != ApprovalState.OPEN:
        return f"This request is closed ({ApprovalState(state).label})."
    if now >= min(candidate.expires_at for candidate in requests):
        return "This request has expired. Submit a new request."
    return ""


def _require_repeated_decision(
    requests: Sequence[ApprovalRequest], by: Person, decision: str, scope: VoteScope, now: datetime
) -> Vote | None:
    """Raise the denial in `scope` unless the person has already made this same decision, as with a double submit.

    Return their earlier vote, or None if they only confirmed a request that needs no approvers.
    """
    for approval_request in requests:
        for earlier_vote in approval_request.votes.all():
            if earlier_vote.person_id == by.pk and earlier_vote.decision == decision:
                return earlier_vote

    state = _get_joint_state(requests)
    has_confirmed = any(candidate.confirmed_by_id == by.pk for candidate in requests)
    repeats_confirmation = decision == "approve" and has_confirmed
    if repeats_confirmation and state in {ApprovalState.OPEN, ApprovalState.GRANTED}:
        return None

    if _get_closed_reason(requests, now):
        has_expired = state in {ApprovalState.OPEN, ApprovalState.EXPIRED}  # OPEN until a periodic task closes it
        code = "expired" if has_expired else "decided"
        raise ApplicationError(scope.permission.reason, code=code, state=state)
    raise ForbiddenError(scope.permission.reason)


def _reject(requests: Sequence[ApprovalRequest], scope: VoteScope, ballot: Ballot, *, by: Person) -> Vote:
    """Reject a group of jointly approved requests. Store each vote that the person can cast, and return the first."""
    if not scope.assignments:  # the person can cast no vote, and could only confirm requests that need no approvers
        raise ForbiddenError("Only an approver can reject this request. Cancel the rollback instead.")
    rejection = replace(ballot, accepts=())  # a rejection accepts no data loss or risk
    cast_votes = [
        votes.store_vote(voted_request, assignment, rejection, by=by) for voted_request, assignment in scope.assignments
    ]
    for approval_request in requests:
        votes.mark_rejected(approval_request, by)
    return cast_votes[0]


def _confirm(approval_request: ApprovalRequest, by: Person) -> None:
    """Record the go-ahead for a request that needs no approvers, with the losses and risks that the person accepts."""
    approval_request.confirmed_by = by
    approval_request.save(update_fields=["confirmed_by"])
    record_request_event(
        events.CONFIRMED,
        approval_request,
        by=by,
        content_hash=approval_request.content_hash,
        accepts=votes.list_statements(approval_request),
    )


def _withdraw_lapsed_confirmation(approval_request: ApprovalRequest) -> None:
    """Withdraw an open request's confirmation if the person who gave it has lost the permission to propose.

    A confirmation takes the place of votes on a request that needs no approvers.
    """
    person = approval_request.confirmed_by
    if person is None or approval_request.state != ApprovalState.OPEN:
        return
    if may(person, PROPOSE, approval_request.environment):
        return
    approval_request.confirmed_by = None
    approval_request.save(update_fields=["confirmed_by"])
    record_request_event(
        events.VOTE_LAPSED,
        approval_request,
        by=SYSTEM,
        name=person.name,
        role="proposer",
        because=f"{person.name} may no longer propose rollbacks here",
    )


def _grant(requests: Sequence[ApprovalRequest], by: Person) -> None:
    """Grant the jointly approved requests, and start what they are for."""
    for approval_request in requests:
        mark_member_granted(approval_request, by)
    # A separate loop, because Postgres rejects starting any rollback until all of the requests are granted.
    for approval_request in requests:
        votes.run_granted_handler(approval_request, by)


def mark_member_granted(approval_request: ApprovalRequest, by: Person) -> None:
    votes.mark_granted(approval_request, by)
    if self_approval.needs_no_approvers(approval_request):
        self_approval.require_acknowledgements(approval_request)  # asks the rule's roles to review it afterwards

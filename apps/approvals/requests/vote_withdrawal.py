"""Withdrawal of a person's own vote while the request is undecided."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals import events, permissions
from apps.approvals.models import ApprovalRequest, ApprovalState, Vote
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.joint_votes import lock_requests
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, ForbiddenError, NotFoundError, PermissionResult, deny


@transaction.atomic
def withdraw_vote(vote: Vote, *, by: Person) -> Vote:
    """Withdraw an unused vote, so that the person can vote again. Idempotent.

    In a joint approval, all of the person's votes are withdrawn. Raises ForbiddenError for another person's vote, and
    ApplicationError if the request is closed.
    """
    if joint_id := vote.approval_request.joint_id:
        joint_requests = lock_requests(joint_id)
        other_votes = Vote.objects.filter(approval_request__in=joint_requests, person=by).exclude(pk=vote.pk)
        for other_vote in other_votes:
            _withdraw_single_vote(other_vote, by=by)
    return _withdraw_single_vote(vote, by=by)


def _withdraw_single_vote(vote: Vote, *, by: Person) -> Vote:
    approval_request = ApprovalRequest.objects.select_for_update().get(
        pk=vote.approval_request_id, organisation_id=vote.organisation_id
    )
    vote = Vote.all_objects.get(pk=vote.pk, approval_request=approval_request)  # reload under the request's lock
    if vote.person_id != by.pk:
        raise ForbiddenError("You can only withdraw your own decision.")
    if vote.withdrawn_at:
        return vote
    permission = may_withdraw(vote, approval_request)
    if not permission:
        raise ApplicationError(permission.reason, code="decided", state=approval_request.state)
    vote.withdrawn_at = database_now()
    vote.save(update_fields=["withdrawn_at"])
    names_by_role = permissions.get_role_names(approval_request.organisation_id)
    record_request_event(
        events.VOTE_WITHDRAWN,
        approval_request,
        by=by,
        role=names_by_role.get(vote.role, vote.role),
        decision=vote.decision,
        content_hash=vote.content_hash,
    )
    return vote


def may_withdraw(vote: Vote, approval_request: ApprovalRequest) -> PermissionResult:
    """Check that the request is still open and the vote has not been consumed."""
    if approval_request.state == ApprovalState.OPEN and vote.consumed_at is None:
        return ALLOWED
    return deny(
        "You cannot withdraw your decision because this request is already "
        f"{ApprovalState(approval_request.state).label}. Nothing was changed."
    )


def get_own_vote(approval_request: ApprovalRequest, person: Person) -> Vote:
    """Return the person's active vote, or else their last withdrawn one. Raises NotFoundError if there is none.

    For a joint request, the vote may be on any request of its joint approval.
    """
    decided_together = approval_request.joint.requests.all() if approval_request.joint else [approval_request]
    votes = Vote.all_objects.filter(approval_request__in=decided_together, person=person)
    vote = votes.filter(withdrawn_at=None).first() or votes.order_by("-withdrawn_at").first()
    if vote is None:
        raise NotFoundError("You have not approved or rejected this request.")
    return vote

"""Self-approval of requests that need no other approver. The person who starts one must accept any data loss."""

from __future__ import annotations

from datetime import datetime

from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import get_visibility, may
from apps.approvals.break_glass.rule import may_reach
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests.acknowledgements import require_from_roles
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.confirmation import confirm_request
from apps.approvals.requests.handlers import DECISION_HANDLERS, close_request
from apps.approvals.requests.queries import lock_request
from apps.approvals.requests.votes import require_acceptance, require_current_content
from apps.approvals.rules.self_approval import may_self_approve_request
from apps.approvals.rules.vocabulary import START_KIND
from apps.approvals.voters.involvement import describe_missing_confirmation
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, PermissionResult, deny


def needs_no_approvers(approval_request: ApprovalRequest) -> bool:
    """Return whether the request requires no votes. No query if its slots were prefetched."""
    return not approval_request.slots.all()


def may_start_without_approvers(
    person: Person, approval_request: ApprovalRequest, *, now: datetime
) -> PermissionResult:
    """Check whether `person` may start the requested action without other approvers."""
    if not needs_no_approvers(approval_request):
        return deny("This request requires approval from other users.")
    if not approval_request.is_open_at(now):
        return deny("This plan is outdated or has expired. Update the plan to continue.")
    is_self_approved_start = approval_request.is_self_approval and approval_request.kind == START_KIND
    if is_self_approved_start and not may_self_approve_request(approval_request):
        return deny("Self-approval has ended since this plan was created. Update the plan to continue.")
    # A request made in chat must first be confirmed by its requester.
    if approval_request.needs_confirmation and person.pk != approval_request.requester_id:
        return deny(describe_missing_confirmation(approval_request))
    return _may_propose(person, approval_request)


def _may_propose(person: Person, approval_request: ApprovalRequest) -> PermissionResult:
    """Check the permission in the request's environment and, under self-approval, wherever its plan reaches."""
    permission = may(person, PROPOSE, approval_request.environment)
    # An organisation-wide permission covers any reach, so the plan need not be loaded.
    if not permission or not approval_request.is_self_approval or get_visibility(person, PROPOSE).unrestricted:
        return permission
    describe_action = DECISION_HANDLERS[approval_request.kind].emergency
    return may_reach(person, describe_action(approval_request, person).reach) if describe_action else ALLOWED


@transaction.atomic
def start_without_approvers(approval_request: ApprovalRequest, ballot: Ballot, *, by: Person) -> bool:
    """Grant a request that needs no approvers and run its action. Return False if it was already granted.

    The caller must have checked for a recent sign-in or a token with the `approve` scope. Raises the same errors as a
    vote: StaleRequestError, ForbiddenError, ApplicationError or InvalidInputError.
    """
    approval_request = lock_request(approval_request)
    # `may_start_without_approvers` checks this too, but ForbiddenError must come before any other result.
    _may_propose(by, approval_request).raise_if_denied()
    if approval_request.joint_id:
        raise ApplicationError("This request is part of a joint approval and cannot be started separately.")
    require_current_content(approval_request, ballot.content_hash)
    if approval_request.state == ApprovalState.GRANTED and needs_no_approvers(approval_request):
        return False
    permission = may_start_without_approvers(by, approval_request, now=database_now())
    if not permission:
        raise ApplicationError(permission.reason, code="decided", state=approval_request.state)

    require_acceptance(approval_request, ballot.accepts, ballot.confirm)  # of the plan's data losses and risks
    # The author of a request made in chat must confirm it. The permission check ensured that `by` is that author.
    if approval_request.needs_confirmation:
        approval_request = confirm_request(approval_request, by=by)
    if approval_request.via_assistant or approval_request.is_self_approval:  # Postgres requires a record of who did
        approval_request.confirmed_by = by
        approval_request.save(update_fields=["confirmed_by"])
    close_request(approval_request, ApprovalState.GRANTED)
    require_acknowledgements(approval_request)  # from the roles that are notified instead of asked to approve
    DECISION_HANDLERS[approval_request.kind].granted(approval_request, by)
    return True


def require_acknowledgements(approval_request: ApprovalRequest) -> None:
    """Ask the roles that the rule names, if any, to acknowledge an action that started without approval."""
    rule = approval_request.rule
    acknowledging_roles = rule.get("told_after")
    if not acknowledging_roles:
        return
    deadline_minutes = rule["told_within_minutes"]
    explanation = str(rule["because"])
    require_from_roles(approval_request, acknowledging_roles, within_minutes=deadline_minutes, reason=explanation)

"""Starts the requester's own action under break-glass, and notifies the approvers who were bypassed."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from django.db import transaction

from apps.accounts.models import Person, RoleAssignment
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.approvals import events
from apps.approvals.break_glass import lifecycle as break_glass
from apps.approvals.models import ApprovalRequest, ApprovalState, BreakGlass
from apps.approvals.requests import acknowledgements
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.handlers import DECISION_HANDLERS, close_request
from apps.approvals.requests.queries import lock_request
from apps.approvals.requests.votes import require_acceptance, require_current_content, run_granted_handler
from apps.approvals.voters.voters import get_eligible_assignments, list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ALLOWED, ApplicationError, ForbiddenError, PermissionResult, deny
from rollback_portal.text import join_names

ACKNOWLEDGE_WITHIN_MINUTES = 60


def may_bypass_approval(person: Person, approval_request: ApprovalRequest, *, now: datetime) -> PermissionResult:
    """Check whether `person` could start the request at `now`, under an open or a new break-glass session."""
    handlers = DECISION_HANDLERS.get(approval_request.kind)
    supports_break_glass = handlers is not None and handlers.allows_break_glass
    if not supports_break_glass or approval_request.environment_id is None:
        return deny("Break-glass can only be used to start a rollback.")
    if approval_request.joint_id:  # part of a request that covers several environments
        return deny("Break-glass covers one environment. Cancel this rollback and propose each environment separately.")
    if person.pk != approval_request.requester_id:
        return deny("Only the requester can start this rollback with break-glass.")
    if not approval_request.is_open_at(now):
        return deny("This request is closed. Submit a new request.")
    if not person.organisation.break_glass_allowed:
        return deny(break_glass.DISABLED_MESSAGE)
    if break_glass.get_active_session(person, approval_request.environment_id):
        return ALLOWED
    return break_glass.may_open(person, approval_request.environment)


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
    """Grant the request without the missing approvals. The bypassed approvers must acknowledge it afterwards.

    Opens a break-glass session with `reason` if none is open. As with a vote, `content_hash` must match the current
    plan, and `accepts` and `confirm` must acknowledge any data loss. The caller must have reauthenticated the person in
    a browser.
    """
    approval_request = lock_request(approval_request)
    if by.organisation_id != approval_request.organisation_id or by.pk != approval_request.requester_id:
        raise ForbiddenError("Only the requester can start this rollback with break-glass.")
    require_current_content(approval_request, content_hash)
    now = database_now()
    permission = may_bypass_approval(by, approval_request, now=now)
    if not permission:
        if not approval_request.is_open_at(now):  # a closed request is a state conflict, not a lack of permission
            raise ApplicationError(permission.reason, code="decided", state=approval_request.state)
        raise ForbiddenError(permission.reason, code="break_glass_refused")
    may(by, PROPOSE, approval_request.environment).raise_if_denied()  # it may have been revoked since the proposal
    require_acceptance(approval_request, accepts, confirm)

    session = break_glass.get_active_session(by, approval_request.environment_id)
    if session is None:
        session = break_glass.open_session(
            approval_request.environment, by=by, reason=reason, incident=approval_request.incident_id
        )
    approval_request.break_glass = session
    approval_request.save(update_fields=["break_glass"])
    close_request(approval_request, ApprovalState.GRANTED)
    _record_bypass(approval_request, session, by)
    run_granted_handler(approval_request, by)
    return session


def _record_bypass(approval_request: ApprovalRequest, session: BreakGlass, by: Person) -> None:
    """Audit the use of break-glass, and require each bypassed approver to acknowledge it."""
    bypassed_holders = _list_bypassed_holders(approval_request)
    unique_names = sorted({holder.person.name for holder in bypassed_holders})
    names = join_names(unique_names, "and") or "none"
    record_request_event(
        events.BREAK_GLASS_USED,
        approval_request,
        by=by,
        names=names,
        reason=session.reason,
        people=sorted({str(holder.person_id) for holder in bypassed_holders}),
        url=approval_request.url,
        content_hash=approval_request.content_hash,
    )
    explanation = f"{by.name} used break-glass: {session.reason}"
    acknowledgements.require_from_holders(
        approval_request, bypassed_holders, within_minutes=ACKNOWLEDGE_WITHIN_MINUTES, reason=explanation
    )


def _list_bypassed_holders(approval_request: ApprovalRequest) -> list[RoleAssignment]:
    """Return the role assignments of the people who could have cast a missing vote and have not voted."""
    voter_ids = {vote.person_id for vote in approval_request.votes.all()}
    assignments: list[RoleAssignment] = []
    for missing_vote in list_open_slots(approval_request):
        eligible_assignments = get_eligible_assignments(approval_request, missing_vote.roles)
        assignments.extend(eligible_assignments.select_related("person", "role"))
    return [assignment for assignment in assignments if assignment.person_id not in voter_ids]

"""Confirmation of requests that were made in chat or through an assistant.

A chat request is authenticated only by the chat app's secret, which others may know. Its requester therefore counts as
a participant only after confirming it with their own session or token. Postgres enforces this
(`require_independent_approver`). The same applies to an assistant, which text from others can direct.
"""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals import events
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests.audit import record_request_event
from apps.approvals.requests.reminders import record_reminder
from apps.approvals.voters.voters import list_open_slots
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.timeline.audit_log import SYSTEM


def require_confirmation(approval_request: ApprovalRequest) -> None:
    """Prevent an open request from being granted until its requester confirms it."""
    ApprovalRequest.objects.filter(pk=approval_request.pk, state=ApprovalState.OPEN).update(needs_confirmation=True)


@transaction.atomic
def confirm_request(approval_request: ApprovalRequest, *, by: Person) -> ApprovalRequest:
    """Confirm that `by` made the request, and remind its approvers. Does nothing if it needs no confirmation.

    A request made in chat needs this, because it was authenticated by the chat app's shared secret, not by the user.
    Raises ForbiddenError for anyone but the requester, and ApplicationError if the request is closed.
    """
    approval_request = ApprovalRequest.objects.select_for_update().get(pk=approval_request.pk)
    if approval_request.requester_id != by.pk:
        raise ForbiddenError("Only the requester can confirm this request.")
    if not approval_request.needs_confirmation:
        return approval_request
    if not approval_request.is_open_at(database_now()):
        raise ApplicationError(
            "This request is no longer open. Nothing was changed. Submit a new request.", state=approval_request.state
        )
    approval_request.needs_confirmation = False
    approval_request.save(update_fields=["needs_confirmation"])
    record_request_event(events.REQUEST_CONFIRMED, approval_request, by=by)
    if missing_votes := list_open_slots(approval_request):
        record_reminder(approval_request, missing_votes, by=SYSTEM)
    return approval_request

"""The view that reminds pending approvers and reports how they are notified."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from apps.approvals.requests import remind_approvers
from apps.approvals.views import ReminderForm, get_approval_request
from apps.communications.approvals.approval_notifications import describe_reminder_channels
from apps.communications.approvals.reachability import find_unreachable_approvers
from apps.communications.approvals.stale_requests import reject_stale_reminder
from apps.web.requests import Request


@require_POST
def send_reminder(request: Request, pk: UUID) -> HttpResponse:
    """Remind the approvers who have not voted. The form may limit this to one required vote, by its position."""
    approval_request = get_approval_request(request, pk)
    vote_position = ReminderForm(request.POST).get_position()
    reject_stale_reminder(approval_request)
    channels = describe_reminder_channels(approval_request, vote_position)
    role_names = remind_approvers(
        approval_request, by=request.person, slot_position=vote_position, has_channel=bool(channels)
    )
    if channels:
        messages.info(request, f"Sending a reminder to {role_names}: {'; '.join(channels)}.")
    else:
        warning = find_unreachable_approvers(approval_request, viewer=request.person)
        advice = warning.text if warning else f"Call {role_names}."
        messages.error(request, f"No reminder was sent. {advice}")
    return redirect(approval_request.url)

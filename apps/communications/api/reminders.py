"""REST API for reminding pending approvers."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpRequest
from ninja import Field, Router, Status

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import remind_approvers
from apps.communications.approvals.approval_notifications import describe_reminder_channels
from apps.communications.approvals.stale_requests import reject_stale_reminder
from apps.web import rest_api

router = Router(tags=["approvals"])


class NewApprovalReminder(rest_api.Body):
    """The approvers to remind."""

    approver_slot: int | None = Field(
        None, description="Position of the required approver to remind. Omit to remind all pending approvers."
    )


class ApprovalReminderResponse(rest_api.ResponseSchema):
    """The result of a reminder."""

    missing: str = Field(description="The names of the roles whose approval is still required.")
    channels: list[str] = Field(description="The notification channels that were used.")
    approval: UUID


@router.post("/approvals/{id}/reminders", response={201: ApprovalReminderResponse}, summary="Remind pending approvers")
@rest_api.idempotent
def create_reminder(request: HttpRequest, id: str, body: NewApprovalReminder) -> Status[ApprovalReminderResponse]:
    """Limited to once a minute and recorded in the audit log.

    `channels` lists the notification channels used. If it is empty, no reminder was sent or recorded, and you should
    call the approvers.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    approval_request = rest_api.get_or_404(ApprovalRequest, request, pk=id)
    reject_stale_reminder(approval_request)
    channels = describe_reminder_channels(approval_request, body.approver_slot)
    missing_roles = remind_approvers(
        approval_request, by=person, slot_position=body.approver_slot, has_channel=bool(channels)
    )
    return Status(201, ApprovalReminderResponse(missing=missing_roles, channels=channels, approval=approval_request.pk))

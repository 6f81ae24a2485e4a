"""REST API for acknowledging actions that were taken without approval."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.http import HttpRequest
from ninja import Field, Query, Router, Status

from apps.approvals.api.schemas import ApprovalAcknowledgement
from apps.approvals.models import PendingAcknowledgement
from apps.approvals.requests import acknowledgements
from apps.web import rest_api

router = Router(tags=["approvals"])


class PendingAcknowledgementResponse(ApprovalAcknowledgement):
    """Who must acknowledge which action, and by when."""

    id: UUID
    approval: UUID = Field(description="The approval request of the action.")
    title: str
    reason: str = Field(description="Why the acknowledgement is required.")
    created_at: datetime = Field(description="When it was created.")
    html_url: str

    @classmethod
    def from_model(cls, acknowledgement: PendingAcknowledgement) -> Self:
        return cls.from_row(
            acknowledgement,
            **dict(ApprovalAcknowledgement.from_model(acknowledgement)),
            approval=acknowledgement.approval_request_id,
            title=acknowledgement.approval_request.title,
            html_url=settings.BASE_URL + acknowledgement.approval_request.url,
        )


@router.get(
    "/pending-acknowledgements",
    response=rest_api.Page[PendingAcknowledgementResponse],
    summary="List your pending acknowledgements",
)
def list_pending_acknowledgements(
    request: HttpRequest, listing: Query[rest_api.Listing]
) -> rest_api.Page[PendingAcknowledgementResponse]:
    """Lists actions taken without your approval that you have not yet acknowledged, most urgent first."""
    pending_acknowledgements = list(acknowledgements.get_pending_for_person(rest_api.require_person(request)))
    return rest_api.paginate_list(request, pending_acknowledgements, render=PendingAcknowledgementResponse.from_model)


@router.post(
    "/pending-acknowledgements/{id}/acknowledgement",
    response={201: PendingAcknowledgementResponse},
    summary="Acknowledge an action",
)
@rest_api.idempotent
def acknowledge_action(request: HttpRequest, id: str) -> Status[PendingAcknowledgementResponse]:
    """You can only acknowledge on your own behalf. Repeating the request has no effect."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    acknowledgement = acknowledgements.get_acknowledgement_or_404(request, person, id)
    acknowledgements.acknowledge(acknowledgement, by=person)
    reloaded = PendingAcknowledgement.objects.select_related("approval_request", "person").get(pk=acknowledgement.pk)
    return Status(201, PendingAcknowledgementResponse.from_model(reloaded))

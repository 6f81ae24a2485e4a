"""REST API for listing, approving and rejecting approval requests."""

from __future__ import annotations

from functools import partial
from typing import Annotated

from django.http import HttpRequest
from ninja import Field, Query, Router, Status

from apps.approvals.api.schemas import ApprovalRequestResponse
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as approval_requests
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.confirmation import confirm_request
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.requests.vote_withdrawal import get_own_vote, withdraw_vote
from apps.approvals.rules.vocabulary import DECISIONS
from apps.core.exceptions import InvalidInputError
from apps.web import rest_api

router = Router(tags=["approvals"])


class ApprovalRequestVote(rest_api.Body):
    """An approval or rejection. `plan_hash` is the hash of the content that the approver reviewed."""

    decision: Annotated[str, rest_api.OneOf(DECISIONS)]
    plan_hash: str | None = Field(
        None, description="SHA-256 hash of the reviewed content. Required for rollback plans."
    )
    role: str | None = None
    note: str = Field("", max_length=2000)
    accepts: list[str] = Field([], description="The data loss and risks you accept, exactly as the plan lists them.")
    confirm: str = ""

    def to_ballot(self, default_hash: str) -> Ballot:
        """Convert the request body to a ballot. `default_hash` identifies the reviewed content if no hash was sent."""
        content_hash = self.plan_hash or default_hash
        return Ballot(
            self.decision,
            content_hash,
            role=self.role or "",
            note=self.note,
            accepts=self.accepts,
            confirm=self.confirm,
        )


class ApprovalRequestListing(rest_api.Listing):
    """Pagination of open approval requests."""


@router.get(
    "/approvals", response=rest_api.Page[ApprovalRequestResponse], summary="List your pending approval requests"
)
def list_approvals(
    request: HttpRequest, listing: Query[ApprovalRequestListing]
) -> rest_api.Page[ApprovalRequestResponse]:
    """Lists the requests that you can currently approve or reject, most urgent first."""
    person = rest_api.require_person(request)
    render = partial(ApprovalRequestResponse.from_model, viewer=person)
    return rest_api.paginate_list(request, list_awaiting_vote(person), render=render)


@router.post("/approvals/{id}/votes", response={201: ApprovalRequestResponse}, summary="Approve or reject a request")
@rest_api.idempotent
def create_vote(request: HttpRequest, id: str, body: ApprovalRequestVote) -> Status[ApprovalRequestResponse]:
    """The last required approval triggers the requested action."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.require_person(request)
    approval_request = rest_api.get_or_404(ApprovalRequest, request, pk=id)
    # The hash ties a vote to the content that was reviewed. Only rollbacks require the client to send it.
    if body.plan_hash is None and approval_request.kind == "rollback.start":
        raise InvalidInputError("plan_hash: required. Provide the hash of the plan you reviewed.", field="plan_hash")
    ballot = body.to_ballot(default_hash=approval_request.content_hash)
    approval_requests.cast_vote(approval_request, ballot, by=person)
    return Status(201, ApprovalRequestResponse.from_model(ApprovalRequest.objects.get(pk=approval_request.pk), person))


@router.post(
    "/approvals/{id}/confirmation",
    response={201: ApprovalRequestResponse},
    summary="Confirm a request made in your name",
)
@rest_api.idempotent
def confirm_approval_request(request: HttpRequest, id: str) -> Status[ApprovalRequestResponse]:
    """A request with `needs_confirmation` cannot receive its last approval until its requester confirms it.

    A request with `via_assistant` also needs the `approve` scope, because an assistant may be able to read its token.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    approval_request = rest_api.get_or_404(ApprovalRequest, request, pk=id)
    if approval_request.via_assistant:
        rest_api.require_scope(request, rest_api.APPROVE)
    confirmed_request = confirm_request(approval_request, by=person)
    return Status(201, ApprovalRequestResponse.from_model(confirmed_request, person))


@router.delete("/approvals/{id}/votes/mine", response=ApprovalRequestResponse, summary="Withdraw your decision")
def delete_vote(request: HttpRequest, id: str) -> ApprovalRequestResponse:
    """You can withdraw a decision until it takes effect, then submit a new one. Repeating the request has no effect."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.require_person(request)
    approval_request = rest_api.get_or_404(ApprovalRequest, request, pk=id)
    withdraw_vote(get_own_vote(approval_request, person), by=person)
    return ApprovalRequestResponse.from_model(ApprovalRequest.objects.get(pk=approval_request.pk), person)

"""REST API for access reviews and the MFA requirement."""

from __future__ import annotations

from datetime import datetime

from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts.authentication import set_mfa_required
from apps.accounts.models import AccessReview
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.people.access_review import confirmation
from apps.people.access_review.listing import compute_digest, list_access_entries
from apps.people.access_review.schemas import (
    AccessConfirmationDetailResponse,
    AccessConfirmationResponse,
    AccessReviewPerson,
    AccessReviewResponse,
)
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["people"])


class NewAccessConfirmation(rest_api.Body):
    """Identifies the version of the access list that was reviewed."""

    content_hash: str = Field(
        min_length=64, max_length=64, description="The `content_hash` value from GET /access-review."
    )


class TwoFactorPolicyChange(rest_api.Body):
    """Whether administrators and approvers must use two-factor authentication."""

    required: bool


class TwoFactorPolicyResponse(rest_api.ResponseSchema):
    """The two-factor authentication requirement for administrators and approvers."""

    required: bool = Field(description="Whether it is required.")
    since: datetime | None
    waits_for: list[rest_api.PendingChangeSummary]


@router.get("/access-review", response=AccessReviewResponse, summary="Get the current access review")
def get_access_review(request: Request, listing: Query[rest_api.Listing]) -> AccessReviewResponse:
    """Lists active users with their roles, permissions, last sign-in, 2FA methods and tokens. Administrators only.

    `people` is one page and `next` points to the following page. `content_hash` is a hash of the whole list.
    """
    may(rest_api.get_actor(request), ADMINISTER, request.organisation).raise_if_denied()
    entries = list_access_entries(request.organisation)
    status = confirmation.get_review_status(request.organisation)
    # `listing` declares the pagination parameters; paginate_list() reads them from the request.
    page = rest_api.paginate_list(request, entries, render=AccessReviewPerson.from_entry)
    return AccessReviewResponse(
        quarter=status.quarter,
        confirmed=status.is_confirmed,
        overdue=status.overdue_quarter or None,
        newest=AccessConfirmationResponse.from_model(status.latest_review) if status.latest_review else None,
        content_hash=compute_digest(entries),
        people=page.items,
        next=page.next,
    )


@router.post(
    "/access-review/confirmations",
    response={201: AccessConfirmationResponse},
    summary="Confirm this quarter's access review",
)
@rest_api.idempotent
def create_access_confirmation(request: Request, body: NewAccessConfirmation) -> Status[AccessConfirmationResponse]:
    """Returns 409 if any access has changed since the list was read. Requires the `admin` scope."""
    rest_api.require_scope(request, rest_api.ADMIN)
    review = confirmation.confirm(
        request.organisation, reviewed_digest=body.content_hash, by=rest_api.require_person(request)
    )
    return Status(201, AccessConfirmationResponse.from_model(review))


@router.get(
    "/access-review/confirmations",
    response=rest_api.Page[AccessConfirmationDetailResponse],
    summary="List completed access reviews",
)
def list_access_confirmations(
    request: Request, listing: Query[rest_api.Listing]
) -> rest_api.Page[AccessConfirmationDetailResponse]:
    """Oldest first. Administrators only."""
    may(rest_api.get_actor(request), ADMINISTER, request.organisation).raise_if_denied()
    reviews = AccessReview.objects.filter(organisation=request.organisation).select_related("person")
    return rest_api.paginate(request, reviews, render=AccessConfirmationDetailResponse.from_model)


@router.put(
    "/two-factor-policy",
    response=TwoFactorPolicyResponse,
    summary="Set the 2FA requirement for administrators and approvers",
)
def set_two_factor_policy(request: Request, body: TwoFactorPolicyChange) -> TwoFactorPolicyResponse:
    """You must enable 2FA on your own account before you can require it. Requires the `admin` scope."""
    rest_api.require_scope(request, rest_api.ADMIN)
    organisation = set_mfa_required(request.organisation, body.required, by=rest_api.require_person(request))
    required_since = organisation.mfa_required_since
    return TwoFactorPolicyResponse(
        required=required_since is not None,
        since=required_since,
        waits_for=rest_api.PendingChangeSummary.list_for(organisation),
    )

"""REST API for the changes that are not in the approval baseline, and their review."""

from __future__ import annotations

from ninja import Router, Status
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals.baseline import review
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["rules"])


class UnreviewedChange(rest_api.ResponseSchema):
    """The unreviewed changes to one subject."""

    subject_type: str = Field(description="`connection`, `environment`, `playbook`, `role`, `rule` or `setting`.")
    subject_id: str
    name: str
    description: str
    effect: str = Field(description="What it affects until it is reviewed. Empty if nothing.")
    is_unconfirmed_waiver: bool = Field(description="Whether it is a waiver in force that only one user saw.")


class UnreviewedChangesResponse(rest_api.ResponseSchema):
    """Everything that a review would cover."""

    changes: list[UnreviewedChange]
    changes_hash: str = Field(description="Send this to request a review of exactly these changes.")
    baseline_number: int | None
    baseline_hash: str | None

    @classmethod
    def from_summary(cls, summary: review.ReviewSummary) -> UnreviewedChangesResponse:
        changes = [
            UnreviewedChange(
                subject_type=item.group.subject_type,
                subject_id=item.group.subject_id,
                name=item.group.name,
                description=item.group.description,
                effect=item.effect,
                is_unconfirmed_waiver=item.is_unconfirmed_waiver,
            )
            for item in summary.items
        ]
        return cls(
            changes=changes,
            changes_hash=summary.changes_hash,
            baseline_number=summary.baseline.number if summary.baseline else None,
            baseline_hash=summary.baseline.hash if summary.baseline else None,
        )


class NewChangeReview(rest_api.Body):
    """A request to review the unreviewed changes."""

    changes_hash: str = Field(max_length=100, description="From `GET /unreviewed-changes`.")


@router.get("/unreviewed-changes", response=UnreviewedChangesResponse, summary="Get the unreviewed changes")
def get_unreviewed_changes(request: Request) -> UnreviewedChangesResponse:
    """Compares the configuration with the approval baseline. Requires organisation-wide access to internal details."""
    may(rest_api.get_actor(request), SEE_INTERNAL).raise_if_denied()
    return UnreviewedChangesResponse.from_summary(review.build_summary(request.organisation))


@router.post(
    "/unreviewed-changes/reviews",
    response={201: UnreviewedChangesResponse, 202: rest_api.PendingChangesResponse},
    summary="Request a review of the unreviewed changes",
)
@rest_api.idempotent
def create_change_review(
    request: Request, body: NewChangeReview
) -> Status[UnreviewedChangesResponse | rest_api.PendingChangesResponse]:
    """Returns 202, because another user must approve. In a team of one, approves the changes and returns 201.

    Returns 409 if the changes no longer match `changes_hash`.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    person = rest_api.require_person(request)
    pending = review.request_review(request.organisation, by=person, changes_hash=body.changes_hash)
    if pending is None:
        return Status(201, UnreviewedChangesResponse.from_summary(review.build_summary(request.organisation)))
    summary = rest_api.PendingChangeSummary(title=pending.title, approvers=pending.approvers, html_url=pending.url)
    return Status(202, rest_api.PendingChangesResponse(waits_for=[summary]))

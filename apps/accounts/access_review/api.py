"""REST API of the access review, and of the second factor that is demanded."""

from __future__ import annotations

from typing import Any

from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import mfa_policy, rest_api
from apps.accounts.access_review import confirmation
from apps.accounts.access_review.listing import as_json, everybody, seal_of
from apps.accounts.dual_control import waits_as_json
from apps.accounts.models import AccessReview
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request

router = Router(tags=["people"])


class Seen(rest_api.Body):
    """Which list was looked at."""

    seal: str = Field(min_length=64, max_length=64, description="The `seal` of GET /access-review.")


class Demand(rest_api.Body):
    """Whether people who administer or approve need a second factor."""

    demanded: bool


@router.get("/access-review", response=dict, summary="Who has which access, and whether it was confirmed this quarter")
def get_access_review(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """The active people with roles, rights, last sign-in, second factors and tokens. Only for administrators.

    `people` is one page of them, and `next` leads on; `seal` stands for all.
    """
    may(rest_api.actor_of(request), ADMINISTER, request.organisation).or_refuse()
    found, standing = everybody(request.organisation), confirmation.standing(request.organisation)
    page = rest_api.page_of_list(request, found, render=as_json)
    return {
        "quarter": standing.quarter,
        "confirmed": standing.confirmed,
        "overdue": standing.overdue or None,
        "newest": _review(standing.newest) if standing.newest else None,
        "seal": seal_of(found),
        "people": page["items"],
        "next": page["next"],
    }


@router.post("/access-review/confirmations", response={201: dict}, summary="Confirm who has access, for this quarter")
@rest_api.idempotent
def create_access_confirmation(request: Request, body: Seen) -> Status:
    """409 when somebody's access was changed since the list was read. Needs the scope `admin`."""
    rest_api.require_scope(request, rest_api.ADMIN)
    review = confirmation.confirm(request.organisation, seen=body.seal, by=rest_api.person_of(request))
    return Status(201, _review(review))


@router.get("/access-review/confirmations", response=dict, summary="Every confirmation, with what was confirmed")
def list_access_confirmations(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first. Only for administrators."""
    may(rest_api.actor_of(request), ADMINISTER, request.organisation).or_refuse()
    rows = AccessReview.objects.filter(organisation=request.organisation).select_related("person")
    return rest_api.page(request, rows, render=lambda review: {**_review(review), "people": review.people})


@router.put("/second-factor", response=dict, summary="Require a second factor of everybody who administers or approves")
def set_second_factor(request: Request, body: Demand) -> dict[str, Any]:
    """The person who requires it must have one. Needs the scope `admin`."""
    rest_api.require_scope(request, rest_api.ADMIN)
    organisation = mfa_policy.demand(request.organisation, body.demanded, by=rest_api.person_of(request))
    since = organisation.second_factor_since
    return {"demanded": since is not None, "since": since, "waits_for": waits_as_json(organisation)}


def _review(review: AccessReview) -> dict[str, Any]:
    return {
        "id": str(review.pk),
        "quarter": review.quarter,
        "confirmed_at": review.confirmed_at,
        "confirmed_by": review.person.name,
    }

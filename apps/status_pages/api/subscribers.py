"""REST API for administering subscribers. It cannot create them, because subscribers must opt in themselves."""

from __future__ import annotations

from ninja import Query, Router, Status

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.status_pages.api.schemas import SubscriberResponse
from apps.status_pages.models import Subscription
from apps.status_pages.subscribers import subscriptions
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["communications"])


@router.get("/subscribers", response=rest_api.Page[SubscriberResponse], summary="List status page subscribers")
def list_subscribers(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[SubscriberResponse]:
    """Sorted by email address. Includes unconfirmed subscribers and those paused because emails bounced."""
    may(request.actor, ADMINISTER).raise_if_denied()
    return rest_api.paginate(
        request,
        subscriptions.list_for_organisation(request.organisation),
        order="email",
        render=SubscriberResponse.from_model,
    )


@router.delete("/subscribers/{id}", response={204: None}, summary="Delete a subscriber")
def delete_subscriber(request: Request, id: str) -> Status:
    """Also deletes all other subscriptions of this email address."""
    rest_api.require_scope(request, rest_api.ADMIN)
    subscriptions.erase(rest_api.get_or_404(Subscription, request, pk=id), by=request.actor)
    return Status(204, None)

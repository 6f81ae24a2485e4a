"""Who is mailed, for programs of administrators. Nobody is subscribed by a program: an address agrees for itself."""

from __future__ import annotations

from typing import Any

from ninja import Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.communications.models import Subscription
from apps.communications.subscribers import subscriptions
from apps.timeline.entries import moment

router = Router(tags=["communications"])


@router.get("/subscribers", response=dict, summary="Status page subscribers")
def list_subscribers(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """By address; also who has not confirmed yet, and who is paused because mails did not arrive."""
    may(request.actor, ADMINISTER).or_refuse()
    return rest_api.page(request, subscriptions.of_organisation(request.organisation), order="address", render=as_json)


@router.delete("/subscribers/{id}", response={204: None}, summary="Erase a mail address")
def delete_subscriber(request: Request, id: str) -> Status:
    """With everything it had subscribed to."""
    rest_api.require_scope(request, rest_api.ADMIN)
    subscriptions.erase(rest_api.find(Subscription, request, pk=id), by=request.actor)
    return Status(204, None)


def as_json(subscription: Subscription) -> dict[str, Any]:
    """Return a subscription for programs."""
    return {
        "id": str(subscription.pk),
        "address": subscription.address,
        "incident": str(subscription.incident_id) if subscription.incident_id else None,
        "parts": [one.component.name for one in subscription.parts.all()],
        "state": subscription.state,
        "asked_at": moment(subscription.asked_at),
        "confirmed_at": moment(subscription.confirmed_at),
        "paused_because": subscription.paused_because,
    }

"""V3 webhook subscriptions. The secret is returned only on creation, and nothing is delivered automatically."""

import hashlib
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import PagerDutyApiError, get_account

ROUTES = Routes()
REQUIRED_FIELDS = ("delivery_method", "events", "filter")


@ROUTES.add("GET", "/webhook_subscriptions")
def list_subscriptions(world: World, request: Request) -> Response:
    subscriptions = [
        _serialize_subscription(subscription) for subscription in _get_subscriptions(world, request).values()
    ]
    return json_response(
        200, {"webhook_subscriptions": subscriptions, "limit": 25, "offset": 0, "more": False, "total": None}
    )


@ROUTES.add("POST", "/webhook_subscriptions")
def create_subscription(world: World, request: Request) -> Response:
    """Create a subscription. Only this response includes the secret."""
    fields = request.json_object().get("webhook_subscription") or {}
    errors = [f"{field} is required." for field in REQUIRED_FIELDS if not fields.get(field)]
    if errors:
        raise PagerDutyApiError(400, 2001, "Invalid Input Provided", *errors)

    subscriptions = _get_subscriptions(world, request)
    subscription_id = f"PWEBHOOK{len(subscriptions) + 1}"
    secret = hashlib.sha256(f"{subscription_id}{world.now_ms()}".encode()).hexdigest()
    subscriptions[subscription_id] = {
        **fields,
        "id": subscription_id,
        "type": "webhook_subscription",
        "active": True,
        "secret": secret,
    }
    request.record_effect("subscribe", subscription=subscription_id)
    payload = _serialize_subscription(subscriptions[subscription_id])
    payload["delivery_method"] = {**payload["delivery_method"], "secret": secret}
    return json_response(200, {"webhook_subscription": payload})


@ROUTES.add("GET", "/webhook_subscriptions/{name}")
def get_subscription(world: World, request: Request, name: str) -> Response:
    """Return a subscription without its secret."""
    return json_response(
        200, {"webhook_subscription": _serialize_subscription(_get_subscription_or_404(world, request, name))}
    )


@ROUTES.add("DELETE", "/webhook_subscriptions/{name}")
def delete_subscription(world: World, request: Request, name: str) -> Response:
    _get_subscription_or_404(world, request, name)
    del _get_subscriptions(world, request)[name]
    request.record_effect("unsubscribe", subscription=name)
    return empty_response(204)


@ROUTES.add("POST", "/webhook_subscriptions/{name}/enable")
def enable_subscription(world: World, request: Request, name: str) -> Response:
    """Re-enable a subscription that was disabled after repeated failures."""
    subscription = _get_subscription_or_404(world, request, name)
    subscription["active"] = True
    request.record_effect("enable_subscription", subscription=name)
    return json_response(200, {"webhook_subscription": _serialize_subscription(subscription)})


@ROUTES.add("POST", "/webhook_subscriptions/{name}/ping")
def ping_subscription(world: World, request: Request, name: str) -> Response:
    """Accept a request for a test event."""
    _get_subscription_or_404(world, request, name)
    request.record_effect("ping_subscription", subscription=name)
    return empty_response(202)


def _get_subscriptions(world: World, request: Request) -> dict[str, Any]:
    return get_account(world, request).setdefault("subscriptions", {})


def _get_subscription_or_404(world: World, request: Request, subscription_id: str) -> dict[str, Any]:
    subscription: dict[str, Any] | None = _get_subscriptions(world, request).get(subscription_id)
    if subscription is None:
        raise PagerDutyApiError(404, 2100, "Not Found")
    return subscription


def _serialize_subscription(subscription: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in subscription.items() if name != "secret"}

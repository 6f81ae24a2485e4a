"""Whose Stripe account a request speaks for, its balance, and how a request is refused."""

import base64
import binascii
from typing import Any

from apps.providers.simulation.messages import Refused, Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import Refusal, World

ROUTES = Routes()
TYPES = {429: "invalid_request_error", 500: "api_error"}
CODES = {429: "rate_limit", 403: "more_permissions_required"}


def refuse(refusal: Refusal) -> Response:
    """An error in Stripe's shape."""
    kind = TYPES.get(refusal.status, "api_error" if refusal.status >= 500 else "invalid_request_error")
    error: dict[str, Any] = {"message": refusal.message, "type": kind}
    if code := CODES.get(refusal.status):
        error["code"] = code
    extra = {"retry_after": refusal.retry_after} if refusal.retry_after else {}
    return answer(refusal.status, {"error": error}, **extra)


def guard(world: World, request: Request) -> Response | None:
    """401 for anything but a known key."""
    given = _key(request)
    if not given:
        text = "You did not provide an API key. You need to provide your API key in the Authorization header."
        return refuse(Refusal(401, text))
    if given not in world.state("stripe")["keys"]:
        return refuse(Refusal(401, f"Invalid API Key provided: {given[:8]}{'*' * 12}{given[-4:]}"))
    return None


@ROUTES.add("GET", "/v1/balance")
def balance(world: World, request: Request) -> Response:
    """The account's balance; a restricted key needs the right to read it."""
    state = world.state("stripe")
    given = _key(request)
    account = state["accounts"][state["keys"][given]]
    if given.startswith("rk_") and not state["simulation"]["balance_right"]:
        text = (
            f"The provided key '{given[:8]}{'*' * 12}{given[-4:]}' does not have the required permissions for this "
            f"endpoint on account '{account['id']}'. Having the 'rak_balance_read' permission would allow this request "
            "to continue."
        )
        raise Refused(refuse(Refusal(403, text)))
    funds = {
        name: [{**fund, "source_types": {"card": fund["amount"]}} for fund in account[name]]
        for name in ("available", "pending")
    }
    body = {"object": "balance", **funds, "connect_reserved": [{"amount": 0, "currency": "eur"}]}
    return answer(200, {**body, "livemode": state["simulation"]["livemode"]})


@ROUTES.add("GET", "/v1/charges")
def charges(world: World, request: Request) -> Response:
    """Twenty payments, one each ten seconds up to now; so many percent of them have failed."""
    habits = world.state("stripe")["simulation"]
    now, since = world.now_ms() // 1000, request.number("created[gte]", 0)
    rows = [
        _charge(f"ch_sim{number}", now - 10 * number, number * 5 >= habits["failing_payments_percent"])
        for number in range(20)
    ]
    found = [{**row, "livemode": habits["livemode"]} for row in rows if row["created"] >= since]
    return answer(200, {"object": "list", "url": "/v1/charges", "has_more": False, "data": found})


def _charge(name: str, created: int, is_paid: bool) -> dict[str, Any]:
    """A payment by card, of which nothing was given back."""
    return {
        "id": name, "object": "charge", "created": created, "amount": 4900, "currency": "eur", "paid": is_paid,
        "captured": is_paid, "amount_captured": 4900 if is_paid else 0, "amount_refunded": 0, "refunded": False,
        "disputed": False, "status": "succeeded" if is_paid else "failed", "billing_details": {}, "metadata": {},
        "failure_code": None if is_paid else "card_declined",
    }  # fmt: skip


def _key(request: Request) -> str:
    """The key, sent as bearer token or as the user name of Basic sign-in."""
    scheme, _, rest = request.headers.get("authorization", "").partition(" ")
    if scheme.lower() != "basic":
        return request.bearer()
    try:
        return base64.b64decode(rest, validate=True).decode().partition(":")[0]
    except (binascii.Error, UnicodeDecodeError):
        return ""

"""Authentication, balance and charge endpoints, and error responses for the Stripe simulator."""

import base64
import binascii
from typing import Any

from apps.providers.simulation.messages import HttpError, Request, Response, json_response
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import ErrorDetails, World

ROUTES = Routes()
ERROR_TYPES = {429: "invalid_request_error", 500: "api_error"}
ERROR_CODES = {429: "rate_limit", 403: "more_permissions_required"}


def error_response(details: ErrorDetails) -> Response:
    """Build an error response in Stripe's format."""
    error_type = ERROR_TYPES.get(details.status, "api_error" if details.status >= 500 else "invalid_request_error")
    error: dict[str, object] = {"message": details.message, "type": error_type}
    if code := ERROR_CODES.get(details.status):
        error["code"] = code
    return details.to_response({"error": error})


def check_request(world: World, request: Request) -> Response | None:
    """Return 401 unless the request has a known API key."""
    api_key = _get_api_key(request)
    if not api_key:
        text = "You did not provide an API key. You need to provide your API key in the Authorization header."
        return error_response(ErrorDetails(401, text))
    if api_key not in world.state("stripe")["keys"]:
        return error_response(ErrorDetails(401, f"Invalid API Key provided: {api_key[:8]}{'*' * 12}{api_key[-4:]}"))
    return None


@ROUTES.add("GET", "/v1/balance")
def get_balance(world: World, request: Request) -> Response:
    """Return the account's balance. A restricted key needs the balance read permission."""
    state = world.state("stripe")
    api_key = _get_api_key(request)
    account = state["accounts"][state["keys"][api_key]]
    if api_key.startswith("rk_") and not state["simulation"]["balance_right"]:
        text = (
            f"The provided key '{api_key[:8]}{'*' * 12}{api_key[-4:]}' does not have the required permissions for this "
            f"endpoint on account '{account['id']}'. Having the 'rak_balance_read' permission would allow this request "
            "to continue."
        )
        raise HttpError(error_response(ErrorDetails(403, text)))
    funds = {
        name: [{**fund, "source_types": {"card": fund["amount"]}} for fund in account[name]]
        for name in ("available", "pending")
    }
    body = {"object": "balance", **funds, "connect_reserved": [{"amount": 0, "currency": "eur"}]}
    return json_response(200, {**body, "livemode": state["simulation"]["livemode"]})


@ROUTES.add("GET", "/v1/charges")
def list_charges(world: World, request: Request) -> Response:
    """List 20 charges at 10-second intervals up to now, of which `failing_payments_percent` failed."""
    settings = world.state("stripe")["simulation"]
    now, since = world.now_ms() // 1000, request.int_query_param("created[gte]", 0)
    rows = [
        _build_charge(f"ch_sim{number}", now - 10 * number, number * 5 >= settings["failing_payments_percent"])
        for number in range(20)
    ]
    matches = [{**row, "livemode": settings["livemode"]} for row in rows if row["created"] >= since]
    return json_response(200, {"object": "list", "url": "/v1/charges", "has_more": False, "data": matches})


def _build_charge(charge_id: str, created: int, is_paid: bool) -> dict[str, Any]:
    """Build a card charge with no refunds."""
    return {
        "id": charge_id,
        "object": "charge",
        "created": created,
        "amount": 4900,
        "currency": "eur",
        "paid": is_paid,
        "captured": is_paid,
        "amount_captured": 4900 if is_paid else 0,
        "amount_refunded": 0,
        "refunded": False,
        "disputed": False,
        "status": "succeeded" if is_paid else "failed",
        "billing_details": {},
        "metadata": {},
        "failure_code": None if is_paid else "card_declined",
    }


def _get_api_key(request: Request) -> str:
    """Return the API key from the bearer token or the Basic auth username."""
    scheme, _, encoded_credentials = request.headers.get("authorization", "").partition(" ")
    if scheme.lower() != "basic":
        return request.bearer_token()
    try:
        return base64.b64decode(encoded_credentials, validate=True).decode().partition(":")[0]
    except (binascii.Error, UnicodeDecodeError):
        return ""

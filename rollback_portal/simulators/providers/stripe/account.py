"""Authentication, balance and charge endpoints, and error responses for the Stripe simulator."""

import base64
import binascii
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, World

ROUTES = Routes()
ERROR_CODES = {429: "rate_limit", 403: "more_permissions_required"}


def error_response(details: ErrorDetails) -> Response:
    """Build an error response in Stripe's format."""
    error_type = "api_error" if details.status >= 500 else "invalid_request_error"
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
        return error_response(ErrorDetails(401, f"Invalid API Key provided: {_mask_key(api_key)}"))
    return None


@ROUTES.add("GET", "/v1/balance")
def get_balance(world: World, request: Request) -> Response:
    """Return the account's balance. A restricted key needs the balance read permission."""
    state = world.state("stripe")
    api_key = _get_api_key(request)
    organisation = state["keys"][api_key]
    account = state["accounts"][organisation]
    is_restricted_key = api_key.startswith("rk_")
    has_permission = state["simulation"]["balance_right"]
    if is_restricted_key and not has_permission:
        text = (
            f"The provided key '{_mask_key(api_key)}' does not have the required permissions for this "
            f"endpoint on account '{account['id']}'. Having the 'rak_balance_read' permission would allow this request "
            "to continue."
        )
        raise HttpError(error_response(ErrorDetails(403, text)))

    body: dict[str, object] = {"object": "balance"}
    for name in ("available", "pending"):
        body[name] = [{**fund, "source_types": {"card": fund["amount"]}} for fund in account[name]]
    body["connect_reserved"] = [{"amount": 0, "currency": "eur"}]
    body["livemode"] = state["simulation"]["livemode"]
    return json_response(200, body)


@ROUTES.add("GET", "/v1/charges")
def list_charges(world: World, request: Request) -> Response:
    """List 20 charges at 10-second intervals up to now, of which `failing_payments_percent` failed."""
    settings = world.state("stripe")["simulation"]
    now = world.now_ms() // 1000
    min_created = request.int_query_param("created[gte]", 0)
    matches = []
    for number in range(20):
        created = now - 10 * number
        is_paid = number * 5 >= settings["failing_payments_percent"]  # each charge is 5% of the total
        if created >= min_created:
            charge = _build_charge(f"ch_sim{number}", created, is_paid)
            matches.append({**charge, "livemode": settings["livemode"]})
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
        credentials = base64.b64decode(encoded_credentials, validate=True).decode()
    except binascii.Error, UnicodeDecodeError:
        return ""
    username, _, _password = credentials.partition(":")
    return username


def _mask_key(api_key: str) -> str:
    return api_key[:8] + "*" * 12 + api_key[-4:]

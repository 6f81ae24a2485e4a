"""The Stripe simulator authenticates requests and reports errors."""

import base64

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import send_request

KEY = "rk_live_simulated_motion_mavericks"


def build_bearer_auth(key: str = KEY) -> dict[str, str]:
    return {"Authorization": f"Bearer {key}"}


def test_key_is_accepted_as_basic_auth_username(simulators: Simulators) -> None:
    credentials = base64.b64encode(f"{KEY}:".encode()).decode()
    url = f"{simulators.get_url('stripe')}/v1/balance"
    assert send_request(url, headers={"Authorization": f"Basic {credentials}"}).status == 200
    assert send_request(url, headers={"Authorization": "Basic ???"}).status == 401


def test_errors_use_stripe_format(simulators: Simulators) -> None:
    url = f"{simulators.get_url('stripe')}/v1/balance"
    assert send_request(url).json()["error"]["type"] == "invalid_request_error"
    unknown = send_request(url, headers=build_bearer_auth("rk_live_nobody_knows_this"))
    assert (unknown.status, unknown.json()["error"]["message"]) == (
        401,
        "Invalid API Key provided: rk_live_************this",
    )
    simulators.update_settings("stripe", balance_right=False)
    missing = send_request(url, headers=build_bearer_auth())
    assert (missing.status, missing.json()["error"]["code"]) == (403, "more_permissions_required")
    assert send_request(f"{simulators.get_url('stripe')}/v1/nothing", headers=build_bearer_auth()).status == 404


def test_rate_limit_returns_429_with_error_code(simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="stripe", status=429, reads=True)
    response = send_request(f"{simulators.get_url('stripe')}/v1/balance", headers=build_bearer_auth())
    assert (response.status, response.json()["error"]["code"]) == (429, "rate_limit")

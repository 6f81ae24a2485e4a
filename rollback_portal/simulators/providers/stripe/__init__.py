"""Stripe simulator: one account with a readable balance per organisation.

The key is sent as a bearer token or as the Basic auth username. Settings: `livemode` (true), `balance_right` (true:
whether restricted keys can read the balance), `failing_payments_percent` (5). A rate-limited request gets a 429 with
the code `rate_limit`.
"""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.world import Simulator, World

from .account import ROUTES, check_request, error_response
from .seed import build_initial_state, describe_connection


def add_response_headers(world: World, request: Request, response: Response) -> Response:
    """Add the request ID and API version headers to every response."""
    response.headers.update({"request-id": f"req_sim{world.now_ms()}", "stripe-version": "2026-01-28.clover"})
    return response


SIMULATOR = Simulator(
    slug="stripe",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    authorize=check_request,
    finalize_response=add_response_headers,
)

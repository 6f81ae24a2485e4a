"""Sentry simulator: metrics that follow the simulated sites, releases and deploys, one token per organisation.

Settings (with defaults):

- `dropped_percent` (0): errors dropped by a quota, which are not counted and are reported as `rate_limited`.
- `dropped_span_percent` (0): the same for spans.
- `client_error_percent` (3): requests with a 4xx response. Sentry's SDKs give their spans an error status.
- `sample_rate` (1): the share of traces that are stored. Counts are extrapolated from them.
- `incomplete_minutes` (1): how many of the latest minutes are incomplete.
- `traces` (true): projects send spans.
- `statuses` (true): spans have a status.
- `scopes`: the tokens' scopes.
- `page` (100): maximum page size.

Metrics come from the shared traffic model: the release that hosting serves, and the site's control actions `rise`,
`fall` and `silence`. Errors sent with the public key to `/api/<project number>/envelope/` are added.
"""

import time

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, Simulator, World

from . import envelopes, metrics, releases, sessions
from .account import ROUTES as ACCOUNT_ROUTES
from .account import authorize_request
from .seed import build_initial_state, describe_connection

RATE_LIMIT_WINDOW_SECONDS = 1
ROUTES = ACCOUNT_ROUTES.merge(metrics.ROUTES, sessions.ROUTES, releases.ROUTES, envelopes.ROUTES)


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Sentry's format. A 429 has a reset time in epoch seconds, no Retry-After."""
    if error.status != 429:
        return json_response(error.status, {"detail": error.message})
    retry_seconds = float(error.retry_after or RATE_LIMIT_WINDOW_SECONDS)
    detail = (
        "You are attempting to use this endpoint too frequently. "
        f"Limit is 40 requests in {RATE_LIMIT_WINDOW_SECONDS} seconds"
    )
    headers = {"x_sentry_rate_limit_remaining": "0", "x_sentry_rate_limit_reset": str(int(time.time() + retry_seconds))}
    return json_response(429, {"detail": detail}, **headers)


def add_rate_limit_headers(world: World, request: Request, response: Response) -> Response:
    """Add the endpoint's rate limit headers to every response."""
    limits = {
        "limit": "40",
        "remaining": "39",
        "reset": str(int(time.time()) + RATE_LIMIT_WINDOW_SECONDS),
        "concurrentlimit": "25",
        "concurrentremaining": "24",
    }
    for name, value in limits.items():
        response.headers.setdefault(f"x-sentry-rate-limit-{name}", value)
    return response


SIMULATOR = Simulator(
    slug="sentry",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    authorize=authorize_request,
    finalize_response=add_rate_limit_headers,
)

"""PostHog simulator: a HogQL subset over each site's events, annotations, feature flags and event capture.

Settings (with defaults):

- `async_queries` (false): queries return a status to poll.
- `cached` (false): responses are marked as cached regardless of the request.
- `scopes`: the scopes of personal API keys.
- `page` (100): maximum page size.

The control action `add_dependency` {project, flag, depends_on} makes one flag depend on another.

Metrics come from the shared traffic model: the release that hosting serves, and the site's control actions `rise`,
`fall` and `silence`.
"""

from rollback_portal.simulators.server.messages import Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, Simulator

from . import annotations, capture, flags, queries
from .account import ROUTES as ACCOUNT_ROUTES
from .account import authorize_request, build_error_body
from .seed import build_initial_state, describe_connection

ROUTES = ACCOUNT_ROUTES.merge(queries.ROUTES, annotations.ROUTES, flags.ROUTES, capture.ROUTES)
ERROR_TYPE_BY_STATUS = {
    400: ("validation_error", "invalid_input"),
    401: ("authentication_error", "authentication_failed"),
    403: ("authentication_error", "permission_denied"),
    404: ("invalid_request", "not_found"),
    429: ("throttled_error", "throttled"),
}


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in PostHog's format: type, code, detail and attr."""
    error_type, code = ERROR_TYPE_BY_STATUS.get(error.status, ("server_error", "error"))
    if error.status != 429:
        return error.to_response(build_error_body(error_type, code, error.message))
    retry_seconds = error.retry_after or "59"
    detail = f"Request was throttled. Expected available in {retry_seconds} seconds."
    return json_response(429, build_error_body(error_type, code, detail), retry_after=retry_seconds)


SIMULATOR = Simulator(
    slug="posthog",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    authorize=authorize_request,
    control_actions={"add_dependency": flags.add_dependency},
)

"""Datadog simulator: trace metrics for each customer's requests, events by tag, and one monitor.

Settings: `appear_seconds` (3: delay until an accepted event is visible), `error_with_200` ("": an error that queries
return), `rights` ("full", "no_query" or "no_events": what application keys may read), `page` (1000: events per page),
`server_operation` ("http.request": with any other name, that one measures outgoing calls, as in Node.js).

Metrics follow the shared traffic simulation: the live release, and the site's control actions `rise`, `fall` and
`silence`.
"""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

from . import events, metrics

RATE_LIMIT_RESET_SECONDS = "30"
FORBIDDEN_PATHS = {"no_query": ["/api/v1/query", "/api/v2/query/timeseries"], "no_events": ["/api/v1/events"]}


def get_keys(organisation: Organisation) -> dict[str, str]:
    """Return the organisation's API key and application key."""
    return {"api_key": f"dd-api-simulated-{organisation.slug}", "app_key": f"dd-app-simulated-{organisation.slug}"}


def build_initial_state(epoch: float) -> State:
    """Seed each organisation's keys and an empty event list."""
    return {
        "simulation": default_settings(
            appear_seconds=3,  # the delay before a new event can be read
            error_with_200="",  # if set, metric queries return this error with HTTP 200
            rights="full",  # the application key's permissions
            server_operation="http.request",
            page=1000,  # the page size of the event list
        ),
        "api_keys": {get_keys(organisation)["api_key"]: organisation.slug for organisation in ORGANISATIONS},
        "app_keys": {get_keys(organisation)["app_key"]: organisation.slug for organisation in ORGANISATIONS},
        "events": {organisation.slug: [] for organisation in ORGANISATIONS},
    }


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"service": organisation.project_name, "env": "production", "operation": "http.request"},
        "credentials": get_keys(organisation),
        "objects": {"monitor": metrics.MONITOR_ID, "metrics": list(metrics.METRICS)},
    }


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error in Datadog's format. A 429 has X-RateLimit-Reset instead of Retry-After."""
    if error.status != 429:
        return json_response(error.status, {"errors": [error.message]})
    limit_headers = {"x_ratelimit_limit": "600", "x_ratelimit_period": "60", "x_ratelimit_remaining": "0"}
    reset_seconds = error.retry_after or RATE_LIMIT_RESET_SECONDS
    return json_response(429, {"errors": ["Rate limit exceeded"]}, **limit_headers, x_ratelimit_reset=reset_seconds)


def authenticate(world: World, request: Request) -> Response | None:
    """Return 403 for an unknown API key, or for a read without the matching application key."""
    state = world.state("datadog")
    slug = state["api_keys"].get(request.headers.get("dd-api-key", ""))
    if slug is None:
        return json_response(403, {"errors": ["Forbidden"]})
    is_event_post = request.method == "POST" and request.path == "/api/v1/events"
    if is_event_post or request.path == "/api/v1/validate":
        return None  # these need only the API key

    application_key = request.headers.get("dd-application-key", "")
    if state["app_keys"].get(application_key) != slug:
        return json_response(403, {"errors": ["Forbidden"]})
    key_permissions = state["simulation"]["rights"]
    if request.path in FORBIDDEN_PATHS.get(key_permissions, ()):
        return json_response(403, {"errors": ["Failed permission authorization checks"]})
    return None


SIMULATOR = Simulator(
    slug="datadog",
    routes=metrics.ROUTES.merge(events.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    authorize=authenticate,
)

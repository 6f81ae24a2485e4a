"""Prometheus simulator: a PromQL subset over request counters and a duration histogram per organisation.

The bearer token selects the organisation; the default is the first one. Settings: `warnings` ([]: included in every
response), `status_label` ("code"), `scrape_seconds` (15) and `restarted_at` (0: the time at which the site's counters
restart from zero; a series is then absent until it first grows).

Metrics come from the shared traffic model: the release that hosting serves, and the site's control actions `rise`,
`fall` and `silence`. A silenced site fails its scrapes.
"""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    build_join_action,
    default_settings,
)
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation

from .metadata_routes import ROUTES


def get_token(organisation: Organisation) -> str:
    """Return the organisation's bearer token for the simulated proxy."""
    return f"prometheus-simulated-{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed the settings and tokens. Metrics are computed on demand."""
    return {
        "simulation": default_settings(warnings=[], status_label="code", scrape_seconds=15, restarted_at=0),
        "tokens": {get_token(organisation): organisation.slug for organisation in ORGANISATIONS},
    }


def add_organisation(state: State, organisation: Organisation, epoch: float) -> None:
    state["tokens"][get_token(organisation)] = organisation.slug


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {"selector": f'service="{organisation.project_name}"'},
        "credentials": {"token": get_token(organisation)},
        "objects": {"metrics": ["http_requests_total", "http_request_duration_seconds"]},
    }


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Prometheus' format."""
    error_type = {400: "bad_data", 422: "execution", 503: "timeout"}.get(error.status, "internal")
    return error.to_response({"status": "error", "errorType": error_type, "error": error.message})


def authorize_request(world: World, request: Request) -> Response | None:
    """Return the proxy's 401 for an unknown token. Anonymous requests are allowed."""
    if request.headers.get("authorization") and request.bearer_token() not in world.state("prometheus")["tokens"]:
        return Response(401, b"Unauthorized", {"content-type": "text/plain"})
    return None


SIMULATOR = Simulator(
    slug="prometheus",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    control_actions={"join": build_join_action("prometheus", add_organisation)},
    authorize=authorize_request,
)

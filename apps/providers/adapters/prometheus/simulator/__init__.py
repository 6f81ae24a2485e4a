"""Prometheus simulator: a PromQL subset over request counters and a duration histogram per organisation.

The bearer token selects the organisation; the default is the first one. Settings: `warnings` ([]: included in every
response), `status_label` ("code") and `scrape_seconds` (15).

Metrics come from the shared traffic model: the release that hosting serves, and the site's control actions `rise`,
`fall` and `silence`.
"""

from apps.providers.simulation.messages import Request, Response, json_response
from apps.providers.simulation.organisations import ORGANISATIONS, Organisation
from apps.providers.simulation.world import ErrorDetails, Simulator, State, World, default_settings

from .metadata_routes import ROUTES


def get_token(organisation: Organisation) -> str:
    """Return the organisation's bearer token for the simulated proxy."""
    return f"prometheus-simulated-{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed the settings and tokens. Metrics are computed on demand."""
    return {
        "simulation": default_settings(warnings=[], status_label="code", scrape_seconds=15),
        "tokens": {get_token(organisation): organisation.slug for organisation in ORGANISATIONS},
    }


def describe_connections(state: State) -> dict[str, object]:
    """Return settings, credentials and objects per organisation, with the first one's at the top level."""
    by_organisation = {
        organisation.slug: {
            "settings": {"selector": f'service="{organisation.project_name}"'},
            "credentials": {"token": get_token(organisation)},
            "objects": {"metrics": ["http_requests_total", "http_request_duration_seconds"]},
        }
        for organisation in ORGANISATIONS
    }
    return {**by_organisation[ORGANISATIONS[0].slug], "organisations": by_organisation}


def error_response(refusal: ErrorDetails) -> Response:
    """Build an error response in Prometheus' format."""
    headers = {"retry_after": refusal.retry_after} if refusal.retry_after else {}
    error_type = {400: "bad_data", 422: "execution", 503: "timeout"}.get(refusal.status, "internal")
    return json_response(
        refusal.status, {"status": "error", "errorType": error_type, "error": refusal.message}, **headers
    )


def authorize_request(world: World, request: Request) -> Response | None:
    """Return the proxy's 401 for an unknown token. Anonymous requests are allowed."""
    if request.headers.get("authorization") and request.bearer_token() not in world.state("prometheus")["tokens"]:
        return Response(401, b"Unauthorized", {"content-type": "text/plain"})
    return None


SIMULATOR = Simulator(
    slug="prometheus",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe=describe_connections,
    error_response=error_response,
    authorize=authorize_request,
)

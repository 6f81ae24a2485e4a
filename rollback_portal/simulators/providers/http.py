"""Simulates a customer's own feature flag API, with bearer authentication, for the generic HTTP provider.

`PATCH /admin/feature-flags` with `{"name": {"enabled": false}, …}` sets flags atomically, and `GET` reads them. `GET
/health` needs no token and reports the version. `/echo` returns the request. Setting: `create_unknown` (false).
"""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared.organisations import ORGANISATIONS, Organisation, organisation_from_params

ROUTES = Routes()
PUBLIC_PATHS = frozenset({"/health", "/"})
DEFAULT_FLAGS = {"splitViewLayout": True, "aiSummarization": True, "smartReplies": False}


def error_response(error: ErrorDetails) -> Response:
    """Build a plain JSON error response."""
    return error.to_response({"error": error.message})


def get_admin_token(organisation: Organisation) -> str:
    return f"admin-simulated-{organisation.slug}"


def build_initial_state(epoch: float) -> State:
    """Seed the same three flags for every organisation."""
    return {
        "simulation": default_settings(create_unknown=False),
        "tokens": {get_admin_token(organisation): organisation.slug for organisation in ORGANISATIONS},
        "flags": {
            organisation.slug: {name: {"enabled": enabled} for name, enabled in DEFAULT_FLAGS.items()}
            for organisation in ORGANISATIONS
        },
    }


def add_organisation(world: World, params: dict[str, object]) -> ConnectionDetails:
    """Control action: add an organisation with default flags and return its connection details."""
    state = world.state("http")
    organisation = organisation_from_params(params)
    state["tokens"][get_admin_token(organisation)] = organisation.slug
    state["flags"][organisation.slug] = {name: {"enabled": enabled} for name, enabled in DEFAULT_FLAGS.items()}
    return describe_connection(state, organisation)


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    return {
        "settings": {},
        "credentials": {"headers": {"Authorization": f"Bearer {get_admin_token(organisation)}"}},
        "objects": {"flags": state["flags"][organisation.slug], "path": "/admin/feature-flags"},
    }


def authorize_request(world: World, request: Request) -> Response | None:
    """Return 401 without a known token, except on public paths."""
    if request.path in PUBLIC_PATHS or request.bearer_token() in world.state("http")["tokens"]:
        return None
    return json_response(401, {"error": "Unauthorized"}, www_authenticate="Bearer")


@ROUTES.add("GET", "/health", "/")
def health_check(world: World, request: Request) -> Response:
    """Report a healthy status, with the version in the X-Version header."""
    return json_response(200, {"status": "ok"}, x_version="v1.2.4")


@ROUTES.add("GET", "/admin/feature-flags")
def list_flags(world: World, request: Request) -> Response:
    return json_response(200, _get_organisation_flags(world, request))


@ROUTES.add("PATCH", "/admin/feature-flags")
def update_flags(world: World, request: Request) -> Response:
    """Set flags atomically: one invalid entry rejects the whole request."""
    flags = _get_organisation_flags(world, request)
    updates = request.json_object()
    may_create = world.settings("http")["create_unknown"]
    for name, flag_state in updates.items():
        if name not in flags and not may_create:
            return json_response(422, {"error": f"Unknown feature flag {name}"})
        if not isinstance(flag_state, dict) or not isinstance(flag_state.get("enabled"), bool):
            return json_response(422, {"error": f"{name} requires {{'enabled': true or false}}"})
    flags.update({name: {"enabled": flag_state["enabled"]} for name, flag_state in updates.items()})
    request.record_effect("flags", set={name: flag_state["enabled"] for name, flag_state in updates.items()})
    return json_response(200, flags)


@ROUTES.add("GET", "/echo")
@ROUTES.add("POST", "/echo")
@ROUTES.add("PUT", "/echo")
@ROUTES.add("PATCH", "/echo")
@ROUTES.add("DELETE", "/echo")
def echo(world: World, request: Request) -> Response:
    """Return the request's method, path, query and body."""
    if request.method != "GET":
        request.record_effect("echo", digest=request.digest)
    request_fields = {"method": request.method, "path": request.path, "query": request.query}
    return json_response(200, {**request_fields, "body": request.body.decode("utf-8", "replace")})


def _get_organisation_flags(world: World, request: Request) -> dict[str, object]:
    state = world.state("http")
    return state["flags"][state["tokens"][request.bearer_token()]]


SIMULATOR = Simulator(
    "http",
    ROUTES,
    build_initial_state,
    describe_connection,
    error_response,
    control_actions={"join": add_organisation},
    authorize=authorize_request,
)

"""Control API of the simulators, for tests and demo scenarios.

All routes are under `/_control` on the main port and use JSON. POST requires `Content-Type: application/json`.

- `GET /journal?slug=&after=&limit=`: every mutating request, with its effects and response.
- `GET /requests?slug=`: this process's last 2000 requests, including reads.
- `GET /state/<slug>`: a provider's stored state.
- `GET /describe?slug=`: the `--describe` output, optionally for one provider.
- `POST /reset`: restore the initial state and the real clock, and clear the journal and faults.
- `POST /clock {"advance_seconds"}`: advance the clock, so that jobs and delayed events become due.
- `GET|POST|DELETE /faults?mark=`: fault rules. POST one rule or `{"faults": [rule, …]}`.
- `POST /settings/<slug> {...}`: update settings (delays, plan, quirks) and return all of them.
- `POST /do/<slug>/<action> {...}`: run a control action, which simulates a third-party change.

Every provider has the settings `latency_ms` and `require_attempt_id` (respond 428 to writes without `X-Attempt-Id`).
Each simulator's docstring lists its other settings and its control actions.

A fault rule: `{"kind", "slug"?, "method"?, "path"? (regex), "mark"? (regex), "reads"?, "times"?, "skip"?, "status"?,
"retry_after"?, "seconds"?, "location"?, "flapping"?, "body"?}`.
"""

from typing import TYPE_CHECKING

from . import index
from .faults import UnknownFaultError
from .messages import MalformedRequestError, Request, Response, html_response, json_response
from .routing import Routes

if TYPE_CHECKING:
    from .asgi import SimulatorApp

ROUTES = Routes()


class ControlApi:
    """Serves `/_control` and the index page."""

    def __init__(self, app: "SimulatorApp") -> None:
        self.app = app

    def handle(self, slug: str, request: Request) -> Response:
        """Handle a request that is not addressed to a provider."""
        if slug == "":
            return html_response(index.render_index(self.app.world))
        if slug != "_control":
            return json_response(404, {"error": f"Simulator {slug!r} not found."})
        is_post = request.method == "POST"
        if is_post and not request.headers.get("content-type", "").startswith("application/json"):
            return json_response(415, {"error": "Content-Type must be application/json."})
        route_match = ROUTES.find(request.method, request.path)
        if route_match is None:
            return json_response(404, {"error": "Control API endpoint not found."})
        route, path_params = route_match
        try:
            return route.handler(self.app, request, **path_params)
        except (MalformedRequestError, UnknownFaultError, LookupError, ValueError, TypeError) as error:
            return json_response(422, {"error": str(error)})


@ROUTES.add("GET", "/journal")
def get_journal(app: "SimulatorApp", request: Request) -> Response:
    """Return the mutating requests, oldest first."""
    entries = app.world.storage.list_journal(
        slug=request.query_param("slug"),
        after=request.int_query_param("after", 0),
        limit=request.int_query_param("limit", 1000),
    )
    return json_response(200, entries)


@ROUTES.add("GET", "/requests")
def list_recent_requests(app: "SimulatorApp", request: Request) -> Response:
    """Return this process's latest requests, including reads."""
    slug = request.query_param("slug")
    return json_response(200, [entry for entry in app.recent_requests if slug in ("", entry["slug"])])


@ROUTES.add("GET", "/state/{slug}")
def get_state(app: "SimulatorApp", request: Request, slug: str) -> Response:
    return json_response(200, app.world.state(slug))


@ROUTES.add("GET", "/describe")
def describe_world(app: "SimulatorApp", request: Request) -> Response:
    """Return the simulators' connection details and objects."""
    base_url = request.base_url.removesuffix("/_control")
    return json_response(200, index.describe_simulators(app.world, base_url, request.query_param("slug") or None))


@ROUTES.add("POST", "/reset")
def reset_world(app: "SimulatorApp", request: Request) -> Response:
    """Restore the initial state, and clear the faults and the request history."""
    app.faults.clear()
    app.recent_requests.clear()
    app.world.reset()
    return json_response(200, {"reset": True})


@ROUTES.add("POST", "/clock")
def advance_clock(app: "SimulatorApp", request: Request) -> Response:
    app.world.advance(float(request.json_object()["advance_seconds"]))
    return json_response(200, {"now": app.world.now()})


@ROUTES.add("GET", "/faults")
def list_faults(app: "SimulatorApp", request: Request) -> Response:
    """Return the fault rules with their counters."""
    mark = request.query_param("mark")
    return json_response(200, [fault.as_json() for fault in app.faults.rules if mark in fault.mark])


@ROUTES.add("POST", "/faults")
def add_faults(app: "SimulatorApp", request: Request) -> Response:
    """Append one or more fault rules and return all rules."""
    body = request.json_object()
    rules = body.get("faults", [body])  # without "faults", the body is a single rule
    for rule in rules:
        app.faults.add(rule)
    return json_response(200, [fault.as_json() for fault in app.faults.rules])


@ROUTES.add("DELETE", "/faults")
def clear_faults(app: "SimulatorApp", request: Request) -> Response:
    """Remove all fault rules and return [], or with `?mark=`, remove and return only one caller's rules.

    A rule's `mark` is a pattern that identifies the caller's requests, for example by their token.
    """
    mark = request.query_param("mark")
    removed_rules = [fault.as_json() for fault in app.faults.rules if mark in fault.mark]
    app.faults.clear(mark)
    return json_response(200, removed_rules if mark else [])


@ROUTES.add("POST", "/settings/{slug}")
def update_settings(app: "SimulatorApp", request: Request, slug: str) -> Response:
    """Update a provider's settings. Unknown names are rejected."""
    settings = app.world.settings(slug)
    updates = request.json_object()
    if unknown_names := set(updates) - set(settings):
        raise ValueError(
            f"Unknown settings for {slug}: {sorted(unknown_names)}. Available settings: {sorted(settings)}."
        )
    settings.update(updates)
    app.world.save(slug)
    return json_response(200, settings)


@ROUTES.add("POST", "/do/{slug}/{action}")
def run_control_action(app: "SimulatorApp", request: Request, slug: str, action: str) -> Response:
    """Run a control action and persist the provider's state."""
    actions = app.world.simulators[slug].control_actions
    if action not in actions:
        raise ValueError(f"Unknown control action {action!r} for {slug}. Available actions: {sorted(actions)}.")
    payload = actions[action](app.world, request.json_object())
    app.world.save(slug)
    return json_response(200, payload)

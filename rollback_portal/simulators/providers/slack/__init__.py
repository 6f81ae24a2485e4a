"""Slack simulator: the Web API of one workspace per organisation, and an HTML view of each channel.

API errors are HTTP 200 with `ok: false`; only a rate limit is 429. Arguments may be a form, JSON or a query string.
There is no idempotency key, so a message posted twice appears twice. `/view/<organisation>/<channel>` shows a channel
in the browser and refreshes automatically.

Settings: `scopes` (the bot's scopes; a missing one results in `missing_scope`), `trigger_seconds` (the lifetime of a
trigger), `restrict_channel_creation` (the workspace forbids apps to create channels).

Control actions:

- `archive`, `leave` {organisation, channel}.
- `say` {organisation, channel, text, user?, thread?}.
- `deliver` {organisation, envelope}: send an envelope over Socket Mode.
- `refresh` {organisation}: close the Socket Mode connections.
- `lines` {organisation}: inspect the Socket Mode connections.
- `press` {organisation, ts, action, user, over_line?}.
- `command` {organisation, channel, user, command, text?, over_line?}.
- `shortcut` {organisation, ts, user, callback_id, over_line?}.
- `submit` {organisation, view, values?, over_line?}: submit a modal.
- `respond` {organisation, view, response?}: apply the app's HTTP response to a submission, or close the modal.
"""

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, Simulator, World

from . import conversations, interactions, messages, modals, socket_mode, users, view
from .control_actions import CONTROL_ACTIONS
from .seed import build_initial_state, describe_connection
from .workspace import METHODS, WRITE_METHODS, api_error, get_token, parse_arguments

ROUTES = Routes()


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Slack's format: 429 with `Retry-After`, and HTTP 200 for unknown methods."""
    if error.status == 429:
        return json_response(429, {"ok": False, "error": "ratelimited"}, retry_after=error.retry_after or "1")
    if error.status in (404, 405):
        return json_response(200, {"ok": False, "error": "unknown_method"})
    if error.status == 400:
        return json_response(200, {"ok": False, "error": "invalid_json"})
    return error.to_response({"ok": False, "error": "internal_error"})


@ROUTES.add("POST", "/api/{method}")
@ROUTES.add("GET", "/api/{method}")
def dispatch_method(world: World, request: Request, method: str) -> Response:
    """Authenticate a Web API call, check its scopes and run its handler."""
    if method == socket_mode.OPEN_CONNECTION_METHOD:
        return socket_mode.open_connection(world, request)
    if method not in METHODS:
        return json_response(200, {"ok": False, "error": "unknown_method", "req_method": method})
    accepted_scopes, handler = METHODS[method]
    fields = parse_arguments(request)
    token = get_token(request, fields)
    state = world.state("slack")
    if not token:
        raise api_error("not_authed")
    if token not in state["tokens"]:
        raise api_error("invalid_auth")
    granted_scopes = set(state["simulation"]["scopes"])
    if accepted_scopes and granted_scopes.isdisjoint(accepted_scopes):
        raise api_error(
            "missing_scope", needed=",".join(sorted(accepted_scopes)), provided=",".join(sorted(granted_scopes))
        )

    organisation = state["tokens"][token]
    payload = handler(world, request, state["workspaces"][organisation], fields)
    return json_response(200, {"ok": True, **payload})


def is_mutating(request: Request) -> bool:
    """Return True if the API method changes the workspace."""
    return request.path.removeprefix("/api/") in WRITE_METHODS


def add_api_headers(world: World, request: Request, response: Response) -> Response:
    """Add the scope and request id headers to Web API responses."""
    if request.path.startswith("/api/"):
        scopes = ",".join(world.settings("slack")["scopes"])
        response.headers.update({"x-oauth-scopes": scopes, "x-slack-req-id": f"sim-{world.now_ms()}"})
    return response


SIMULATOR = Simulator(
    slug="slack",
    routes=ROUTES.merge(view.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    control_actions=CONTROL_ACTIONS,
    mutates=is_mutating,
    finalize_response=add_api_headers,
    accept_websocket=socket_mode.accept_websocket,
    on_websocket_message=interactions.receive_acknowledgement,
)

__all__ = ["SIMULATOR", "HttpError", "conversations", "messages", "modals", "users"]

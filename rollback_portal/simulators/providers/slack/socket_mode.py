"""Simulated Socket Mode: an app-level token opens a WebSocket over which user interactions are delivered."""

import hashlib
import json
import uuid
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.websocket import WebSocketConnection
from rollback_portal.simulators.server.world import World

from .workspace import Fields, api_error, get_token, parse_arguments

OPEN_CONNECTION_METHOD = "apps.connections.open"
SOCKET_PATH = "/link/"


def get_app_token(slug: str) -> str:
    """Return the organisation's app-level token."""
    return f"xapp-simulated-{slug}"


def open_connection(world: World, request: Request) -> Response:
    """Handle `apps.connections.open`: return the WebSocket URL. Requires an app-level token."""
    token = get_token(request, parse_arguments(request))
    workspaces = world.state("slack")["workspaces"]
    slug = next((candidate_slug for candidate_slug in workspaces if get_app_token(candidate_slug) == token), None)
    if slug is None:
        is_bot_token = token.startswith("xoxb-")
        raise api_error("not_allowed_token_type" if is_bot_token else "invalid_auth")
    socket_base_url = request.base_url.replace("http", "ws", 1)
    app_id = workspaces[slug]["bot"]["app_id"]
    url = f"{socket_base_url}{SOCKET_PATH}?ticket={_compute_ticket(slug)}&app_id={app_id}"
    return json_response(200, {"ok": True, "url": url})


def accept_websocket(world: World, request: Request) -> dict[str, object] | None:
    """Return the ticket's organisation and Slack's hello message, or None for an invalid ticket."""
    workspaces = world.state("slack")["workspaces"]
    ticket = request.query_param("ticket")
    slug = next((candidate for candidate in workspaces if _compute_ticket(candidate) == ticket), None)
    if request.path != SOCKET_PATH or slug is None:
        return None
    connection_info = {"app_id": workspaces[slug]["bot"]["app_id"]}
    debug_info = {"host": "simulated", "approximate_connection_time": 3600}
    hello = {"type": "hello", "num_connections": 1, "connection_info": connection_info, "debug_info": debug_info}
    return {"name": slug, "hello": hello}


def deliver_envelope(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Send `params["envelope"]`, a Socket Mode message, to the app over the workspace's latest connection."""
    envelope = {"envelope_id": str(uuid.uuid4()), "accepts_response_payload": False, **params["envelope"]}
    connections = _list_connections(world, params)
    if not connections:
        raise LookupError("No Socket Mode connection is open.")
    connections[-1].send(json.dumps(envelope))
    return {"envelope_id": envelope["envelope_id"]}


def request_reconnect(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action: ask the app to reconnect, and close its connections."""
    connections = _list_connections(world, params)
    for connection in connections:
        connection.send(json.dumps({"type": "disconnect", "reason": "refresh_requested", "debug_info": {}}))
        connection.close()
    return {"ended": len(connections)}


def inspect_connections(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action: return the number of open connections and the messages received on them."""
    received_messages = list_received_messages(world, params["organisation"])
    return {"open": len(_list_connections(world, params)), "heard": received_messages}


def list_received_messages(world: World, slug: object) -> list[Fields]:
    """Return the messages that the organisation's app sent over Socket Mode, oldest first."""
    return [entry["said"] for entry in world.websocket_messages if entry["slug"] == "slack" and entry["name"] == slug]


def _list_connections(world: World, params: dict[str, object]) -> list[WebSocketConnection]:
    """Return the open WebSockets to the Slack simulator. Each connection is named after its organisation."""
    return [
        connection
        for connection in world.websockets
        if connection.slug == "slack" and connection.name == params["organisation"]
    ]


def _compute_ticket(slug: str) -> str:
    return hashlib.sha256(get_app_token(slug).encode()).hexdigest()[:32]

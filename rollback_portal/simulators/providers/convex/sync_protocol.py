"""Convex's WebSocket sync protocol: clients subscribe to queries and receive every new result.

The CLI uses it to wait for exports and imports. Calls over the socket are handled like the same calls over HTTP; the
socket only stores the identity, the subscriptions and their last results.
"""

import json
from base64 import b64encode
from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.websocket import WebSocketConnection
from rollback_portal.simulators.server.world import World

from .account import authenticate

POLL_SECONDS = 0.2  # how often subscribed queries rerun, because exports and imports finish on a timer
PING_SECONDS = 15.0
VALUE_FORMAT = "convex_encoded_json"


def accept_socket(world: World, request: Request) -> dict[str, object] | None:
    """Accept any WebSocket at `/api/<version>/sync`. Clients authenticate later, over the socket."""
    if not (request.path.startswith("/api/") and request.path.endswith("/sync")):
        return None
    return {"name": "", "hello": None}  # an unnamed connection, with no greeting message


def handle_message(world: World, socket: WebSocketConnection, message: dict[str, Any]) -> None:
    """Handle a message of Convex's WebSocket sync protocol. The first one also starts polling subscribed queries."""
    is_first_message = "version" not in socket.session
    if is_first_message:
        socket.session |= {
            "version": {"querySet": 0, "identity": 0, "ts": 0},  # the state last sent to the client
            "key": "",  # the deploy key, once authenticated
            "queries": {},  # subscriptions by query ID
            "told_at": 0.0,  # when the last update or ping was sent
        }
        socket.call_periodically(POLL_SECONDS, lambda: _poll_queries(world, socket))
    match message.get("type"):
        case "Authenticate":
            _authenticate(world, socket, message)
        case "ModifyQuerySet":
            _modify_query_set(world, socket, message)
        case "Mutation" | "Action":
            _run_mutation(world, socket, message)


def _authenticate(world: World, socket: WebSocketConnection, message: dict[str, Any]) -> None:
    """Store the message's deploy key and advance the session's identity version, or send an error if it is invalid."""
    key = message.get("value", "") if message.get("tokenType") == "Admin" else ""
    # Reuse the HTTP API's authentication by checking a dummy request.
    rejection = authenticate(world, _build_request("/api/query", {}, key))
    if rejection is not None:
        socket.send(json.dumps({"type": "FatalError", "error": "BadDeployKey: The provided deploy key was invalid."}))
        return
    socket.session["key"] = key
    _push_changes(world, socket, identity=message["baseVersion"] + 1)


def _modify_query_set(world: World, socket: WebSocketConnection, message: dict[str, Any]) -> None:
    """Add or remove the client's query subscriptions, then send the results under its new query set version."""
    queries = socket.session["queries"]
    removals = []
    for change in message["modifications"]:
        query_id = change["queryId"]
        if change["type"] == "Add":
            # "last" caches the result that was last sent, so that only changes are pushed.
            queries[query_id] = {"path": change["udfPath"], "args": change["args"], "last": None}
        elif query_id in queries:
            del queries[query_id]
            removals.append({"type": "QueryRemoved", "queryId": query_id})
    _push_changes(world, socket, removals, querySet=message["newVersion"])


def _run_mutation(world: World, socket: WebSocketConnection, message: dict[str, Any]) -> None:
    """Run a mutation or action, send its response, then push the query results that it changed."""
    result = _call_function(socket, "/api/mutation", message["udfPath"], message["args"])
    succeeded = result["status"] == "success"
    reply = {"requestId": message["requestId"], "success": succeeded, "logLines": []}
    reply["result"] = result["value"] if succeeded else result["errorMessage"]
    if message["type"] == "Mutation" and succeeded:
        reply["ts"] = _encode_timestamp(_next_timestamp(world, socket))
    socket.send(json.dumps({"type": f"{message['type']}Response", **reply}))
    _push_changes(world, socket)


def _poll_queries(world: World, socket: WebSocketConnection) -> None:
    """Push changed query results, or send a periodic keep-alive ping."""
    changes = _collect_changes(socket)
    last_sent_at = socket.session["told_at"]
    if changes:
        _send_transition(world, socket, changes)
    elif world.now() - last_sent_at > PING_SECONDS:
        socket.session["told_at"] = world.now()
        socket.send('{"type": "Ping"}')


def _push_changes(
    world: World, socket: WebSocketConnection, changes: Sequence[dict[str, object]] | None = None, **version: int
) -> None:
    _send_transition(world, socket, [*(changes or []), *_collect_changes(socket)], **version)


def _send_transition(
    world: World, socket: WebSocketConnection, changes: Sequence[dict[str, object]], **new_counters: int
) -> None:
    """Send a Convex "Transition" message, which carries changed query results and advances the client's version.

    A version consists of a timestamp (`ts`) and the counters `querySet` and `identity`, which keep their values unless
    they are passed as keywords.
    """
    start_version = socket.session["version"]
    end_version = {**start_version, **new_counters, "ts": _next_timestamp(world, socket)}
    socket.session["version"] = end_version
    socket.session["told_at"] = world.now()  # restarts the keep-alive timer
    versions = {
        "startVersion": {**start_version, "ts": _encode_timestamp(start_version["ts"])},
        "endVersion": {**end_version, "ts": _encode_timestamp(end_version["ts"])},
    }
    socket.send(json.dumps({"type": "Transition", **versions, "modifications": changes}))


def _collect_changes(socket: WebSocketConnection) -> list[dict[str, object]]:
    """Rerun every subscribed query and return a modification for each changed result."""
    changes = []
    for query_id, query in socket.session["queries"].items():
        result = _call_function(socket, "/api/query", query["path"], query["args"])
        if result == query["last"]:
            continue
        query["last"] = result
        change = {"queryId": query_id, "logLines": [], "journal": None}
        if result["status"] == "success":
            changes.append({"type": "QueryUpdated", "value": result["value"], **change})
        else:
            error = {"errorMessage": result["errorMessage"], "errorData": result.get("errorData")}
            changes.append({"type": "QueryFailed", **error, **change})
    return changes


def _call_function(socket: WebSocketConnection, path: str, function: str, args: Sequence[object]) -> dict[str, object]:
    """Call a function through its HTTP endpoint. An HTTP-level error is converted to a failed function result."""
    body: dict[str, object] = {"path": function, "args": args, "format": VALUE_FORMAT}
    response = socket.dispatch_request(_build_request(path, body, socket.session["key"]))
    result: dict[str, Any] = json.loads(response.body)
    if "status" in result:
        return result
    return {"status": "error", "errorMessage": f"{result['code']}: {result['message']}"}


def _build_request(path: str, body: dict[str, object], key: str) -> Request:
    headers = {"authorization": f"Convex {key}"} if key else {}
    return Request("POST", path, {}, headers, json.dumps(body).encode(), original_path=path)


def _next_timestamp(world: World, socket: WebSocketConnection) -> int:
    """Return the time in nanoseconds, strictly after any timestamp already sent on this socket."""
    return max(int(world.now() * 1e9), socket.session["version"]["ts"] + 1)


def _encode_timestamp(timestamp_ns: int) -> str:
    return b64encode(timestamp_ns.to_bytes(8, "little")).decode()

"""The sync protocol of Convex' own clients: over one line they subscribe to queries and hear every new answer.

The command line waits in this way for exports and imports. A call that comes over the line is answered as the same call
over HTTP would be; the line only remembers who asks, for what, and what was answered last.
"""

import json
from base64 import b64encode
from typing import Any, Protocol

from apps.providers.simulation.messages import Request, Response
from apps.providers.simulation.world import World

from .account import guard

LOOK_SECONDS = 0.2  # how often the queries of a line are asked again: exports and imports come due by the clock
PING_SECONDS = 15.0
FORMAT = "convex_encoded_json"


class Line(Protocol):
    """What is needed of an open WebSocket."""

    memory: dict[str, Any]

    def send(self, text: str) -> None:
        """Say something."""

    def ask(self, request: Request) -> Response:
        """Have a call answered as if it had come over HTTP."""

    def every(self, seconds: float, told: Any) -> None:
        """Call `told` again and again until the line ends."""


def link(world: World, request: Request) -> dict[str, Any] | None:
    """Whoever comes to `/api/<version>/sync` may open a line; who it is, is said over it."""
    if not (request.path.startswith("/api/") and request.path.endswith("/sync")):
        return None
    return {"name": "", "hello": None}


def talk(world: World, line: Line, said: dict[str, Any]) -> None:
    """Take one message of a client."""
    if "version" not in line.memory:
        line.memory |= {"version": {"querySet": 0, "identity": 0, "ts": 0}, "key": "", "queries": {}, "told_at": 0.0}
        line.every(LOOK_SECONDS, lambda: _look(world, line))
    match said.get("type"):
        case "Authenticate":
            _authenticate(world, line, said)
        case "ModifyQuerySet":
            _subscribe(world, line, said)
        case "Mutation" | "Action":
            _run(world, line, said)


def _authenticate(world: World, line: Line, said: dict[str, Any]) -> None:
    key = said.get("value", "") if said.get("tokenType") == "Admin" else ""
    if guard(world, _request("/api/query", {}, key)) is not None:
        line.send(json.dumps({"type": "FatalError", "error": "BadDeployKey: The provided deploy key was invalid."}))
        return
    line.memory["key"] = key
    _tell(world, line, identity=said["baseVersion"] + 1)


def _subscribe(world: World, line: Line, said: dict[str, Any]) -> None:
    removed = []
    for change in said["modifications"]:
        if change["type"] == "Add":
            line.memory["queries"][change["queryId"]] = {
                "path": change["udfPath"],
                "args": change["args"],
                "last": None,
            }
        elif line.memory["queries"].pop(change["queryId"], None):
            removed.append({"type": "QueryRemoved", "queryId": change["queryId"]})
    _tell(world, line, removed, querySet=said["newVersion"])


def _run(world: World, line: Line, said: dict[str, Any]) -> None:
    """Run what changes something; the queries it touches are told right after, at a time that is not before it."""
    told = _asked(line, "/api/mutation", said["udfPath"], said["args"])
    well = told["status"] == "success"
    answer = {"requestId": said["requestId"], "success": well, "logLines": []}
    answer |= {"result": told["value"]} if well else {"result": told["errorMessage"]}
    if said["type"] == "Mutation" and well:
        answer["ts"] = _written(_now(world, line))
    line.send(json.dumps({"type": f"{said['type']}Response", **answer}))
    _tell(world, line)


def _look(world: World, line: Line) -> None:
    """Tell what has changed by itself; else show from time to time that the line is alive."""
    changes = _changes(line)
    if changes:
        _transition(world, line, changes)
    elif world.now() - line.memory["told_at"] > PING_SECONDS:
        line.memory["told_at"] = world.now()
        line.send('{"type": "Ping"}')


def _tell(world: World, line: Line, changes: list[dict[str, Any]] | None = None, **version: int) -> None:
    _transition(world, line, [*(changes or []), *_changes(line)], **version)


def _transition(world: World, line: Line, changes: list[dict[str, Any]], **version: int) -> None:
    """Lead the client from the state that it knows to the one of now."""
    before = line.memory["version"]
    after = {**before, **version, "ts": _now(world, line)}
    line.memory |= {"version": after, "told_at": world.now()}
    states = {
        "startVersion": {**before, "ts": _written(before["ts"])},
        "endVersion": {**after, "ts": _written(after["ts"])},
    }
    line.send(json.dumps({"type": "Transition", **states, "modifications": changes}))


def _changes(line: Line) -> list[dict[str, Any]]:
    """Ask every query of the line, and return those whose answer is another than the last one."""
    found = []
    for number, query in line.memory["queries"].items():
        told = _asked(line, "/api/query", query["path"], query["args"])
        if told == query["last"]:
            continue
        query["last"] = told
        change = {"queryId": number, "logLines": [], "journal": None}
        if told["status"] == "success":
            found.append({"type": "QueryUpdated", "value": told["value"], **change})
        else:
            error = {"errorMessage": told["errorMessage"], "errorData": told.get("errorData")}
            found.append({"type": "QueryFailed", **error, **change})
    return found


def _asked(line: Line, address: str, function: str, args: list[Any]) -> dict[str, Any]:
    answer = line.ask(_request(address, {"path": function, "args": args, "format": FORMAT}, line.memory["key"]))
    told: dict[str, Any] = json.loads(answer.body)
    return told if "status" in told else {"status": "error", "errorMessage": f"{told['code']}: {told['message']}"}


def _request(address: str, body: dict[str, Any], key: str) -> Request:
    headers = {"authorization": f"Convex {key}"} if key else {}
    return Request("POST", address, {}, headers, json.dumps(body).encode(), sent_path=address)


def _now(world: World, line: Line) -> int:
    """The time in nanoseconds, later than whatever this line was told."""
    return max(int(world.now() * 1e9), line.memory["version"]["ts"] + 1)


def _written(stamp: int) -> str:
    return b64encode(stamp.to_bytes(8, "little")).decode()

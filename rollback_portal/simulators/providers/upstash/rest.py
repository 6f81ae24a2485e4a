"""Simulated Redis REST endpoints: single, pipelined and in-path commands, authentication and encoding."""

from base64 import b64encode
from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import management
from .commands import WRITE_COMMANDS, execute_command, require_known_command
from .scanning import CommandError

ROUTES = Routes()


def is_write_request(request: Request) -> bool:
    """Return True if the request has a write command or is a developer API write."""
    if request.path.startswith(management.PATH_PREFIX):
        return request.method != "GET"
    try:
        body = request.json() if request.body else []
    except MalformedRequestError:
        return False
    is_single_command = request.path.strip("/") not in ("pipeline", "multi-exec")
    commands = [_parse_command(request, body)] if is_single_command else body
    return any(isinstance(command, list) and _get_command_name(command) in WRITE_COMMANDS for command in commands)


def _get_command_name(command: Sequence[object]) -> str:
    return str(command[0]).upper() if command else ""


def check_request(world: World, request: Request) -> Response | None:
    """Return 401 for an unknown token, or 405 for an unsupported method."""
    if request.path.startswith(management.PATH_PREFIX):
        return management.check_request(world, request)
    if request.method not in ("GET", "POST", "PUT", "HEAD"):
        return json_response(405, {"error": "ERR method not allowed"})
    state = world.state("upstash")
    token = _get_token(request)
    if token not in state["tokens"] and token not in state["read_only_tokens"]:
        return json_response(401, {"error": "WRONGPASS invalid or missing auth token"})
    return None


@ROUTES.add("POST", "/pipeline", "/multi-exec")
def run_pipeline(world: World, request: Request) -> Response:
    """Run several commands, each with a separate result or error. `multi-exec` runs all or none."""
    commands = request.json()
    if not isinstance(commands, list) or not all(isinstance(command, list) and command for command in commands):
        return json_response(400, {"error": "ERR failed to parse pipeline request"})
    if request.path == "/multi-exec":
        for command in commands:
            if queue_error := get_queue_error(command):
                return json_response(400, {"error": f"EXECABORT Transaction discarded because of: {queue_error}"})
    results = [_run_command(world, request, command) for command in commands]
    return json_response(200, results, **_build_sync_header(world))


@ROUTES.add("POST", "/")
@ROUTES.add("PUT", "/")
def run_single_command(world: World, request: Request) -> Response:
    """Run one command sent as a JSON array."""
    result = _run_command(world, request, _parse_command(request, request.json()))
    return json_response(400 if "error" in result else 200, result, **_build_sync_header(world))


@ROUTES.add("GET", "/")
def welcome(world: World, request: Request) -> Response:
    """Respond to a request without a command."""
    return json_response(200, "Welcome to Serverless Redis, refer to the documentation for how to use it.")


@ROUTES.add("GET", "/{command_path:path}")
@ROUTES.add("POST", "/{command_path:path}")
def run_path_command(world: World, request: Request, command_path: str) -> Response:
    """Run a command given in the path, such as `/get/foo`. A body becomes its last argument."""
    if request.path.startswith(management.PATH_PREFIX):
        return json_response(404, {"error": "not found"})
    command = _parse_command(request, json_body=None)  # reads the path and the raw body from `request`
    result = _run_command(world, request, command)
    return json_response(400 if "error" in result else 200, result, **_build_sync_header(world))


def _get_token(request: Request) -> str:
    return request.bearer_token() or request.query_param("_token")


def _parse_command(request: Request, json_body: object) -> list[Any]:
    """Return the command in the URL path, with any raw body as its last argument, or else `json_body`."""
    if request.path != "/":
        path_parts = request.path.strip("/").split("/")
        return [*path_parts, request.body.decode()] if request.body else path_parts
    return json_body if isinstance(json_body, list) else []


def get_queue_error(command: Sequence[object]) -> str:
    """Return the error if a command is unknown and cannot be queued, otherwise an empty string."""
    try:
        require_known_command(str(command[0]).upper())
    except CommandError as error:
        return str(error)
    return ""


def _run_command(world: World, request: Request, command: Sequence[object]) -> dict[str, object]:
    """Run a command on the token's database, and return its `result` or `error`."""
    state = world.state("upstash")
    token = _get_token(request)
    read_only = token in state["read_only_tokens"] or state["simulation"]["read_only"]
    organisation = state["tokens"].get(token) or state["read_only_tokens"][token]
    keys = state["databases"][organisation]
    name = _get_command_name(command)
    needs_full_access = name in WRITE_COMMANDS or name in ("SCAN", "KEYS")  # read-only tokens cannot list keys
    if read_only and needs_full_access:
        return {"error": f"NOPERM this user has no permissions to run the '{name.lower()}' command"}
    if state["simulation"]["exhausted"]:
        return {"error": "ERR max daily request limit exceeded. Limit: 10000, Usage: 10000."}

    keys_before = len(keys)
    try:
        result = execute_command([str(part) for part in command], keys, state["simulation"])
    except CommandError as error:
        return {"error": str(error)}
    if name in WRITE_COMMANDS:
        request.record_effect(name.lower(), arguments=len(command) - 1, keys_before=keys_before, keys_after=len(keys))
    if request.headers.get("upstash-encoding", "").lower() == "base64":
        result = _encode_base64(result)
    return {"result": result}


def _encode_base64(result: object) -> object:
    """Base64-encode strings recursively, as the official clients request. `OK` is not encoded."""
    if isinstance(result, str):
        return result if result == "OK" else b64encode(result.encode()).decode()
    if isinstance(result, list):
        return [_encode_base64(element) for element in result]
    return result


def _build_sync_header(world: World) -> dict[str, str]:
    return {"upstash_sync_token": f"sim={world.now_ms()}"}

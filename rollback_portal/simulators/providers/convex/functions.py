"""Convex simulator endpoints for public functions, system functions and deployment metadata."""

from base64 import b64encode
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

from .account import api_error, get_deploy_key, require_deployment, require_operation
from .seed import Deployment

ROUTES = Routes()
VERSION = "precompiled-2026-08-22-simulated"


PAUSED_MESSAGE = (
    "Cannot run functions while this deployment is paused. Resume the deployment in the dashboard settings to allow "
    "functions to run."
)
USAGE_LIMIT_MESSAGE = "This deployment has been disabled because it exceeded a configured usage limit."


class FunctionError(Exception):
    """A simulated function failed. `data` is the payload of its ConvexError, if it threw one."""

    def __init__(self, message: str, data: object = None) -> None:
        super().__init__(message)
        self.data = data


@ROUTES.add("GET", "/version")
def get_version(world: World, request: Request) -> Response:
    """Return the backend version."""
    return Response(200, VERSION.encode(), {"content-type": "text/plain; charset=utf-8"})


@ROUTES.add("GET", "/api/check_admin_key")
def check_key(world: World, request: Request) -> Response:
    require_deployment(world, request)
    operations = world.settings("convex")["key_operations"]
    return json_response(200, {"success": True, "allowedOps": operations, "isReadOnly": False})


@ROUTES.add("GET", "/api/v1/deployment_info")
def get_deployment_info(world: World, request: Request) -> Response:
    name = require_deployment(world, request)["name"]
    ids = {"id": 1, "projectId": 1, "teamId": 1}
    project = {"projectName": "Portal", "projectSlug": "portal", "reference": name}
    return json_response(200, {"kind": "cloud", "deploymentType": "prod", **ids, **project})


@ROUTES.add("POST", "/api/v1/pause_deployment", "/api/v1/unpause_deployment")
def set_paused(world: World, request: Request) -> Response:
    """Pause or resume all user-defined functions."""
    deployment = require_deployment(world, request)
    is_pause = request.path.endswith("/pause_deployment")
    require_operation(world, "PauseDeployment" if is_pause else "UnpauseDeployment")
    if not is_pause and not deployment.get("paused"):
        raise api_error(400, "UnpauseDeploymentFailed", "Deployment is not currently paused.")
    deployment["paused"] = is_pause
    request.record_effect("paused" if deployment["paused"] else "unpaused", organisation=deployment["organisation"])
    return Response(200, b"")


@ROUTES.add("POST", "/api/update_environment_variables")
def update_variables(world: World, request: Request) -> Response:
    """Set environment variables. A change without a value deletes the variable."""
    deployment = require_deployment(world, request)
    variables = deployment.setdefault("variables", {})
    for change in request.json_object().get("changes", []):
        variables.pop(change["name"], None)
        if change.get("value") is not None:
            variables[change["name"]] = change["value"]
    request.record_effect("variables", organisation=deployment["organisation"])
    return json_response(200, None)


@ROUTES.add("POST", "/api/get_config_hashes", "/api/deploy2/{step}")
def reject_deploy(world: World, request: Request, step: str = "") -> Response:
    """Reject direct deploys, because only a real Convex backend can run uploaded code."""
    require_deployment(world, request)
    message = (
        "This simulator does not run uploaded code, so direct deploys are not supported. Run the deploy "
        "pipeline instead."
    )
    return json_response(400, {"code": "NotSimulated", "message": message})


@ROUTES.add("POST", "/api/query_ts")
def get_query_timestamp(world: World, request: Request) -> Response:
    """Return the timestamp at which consistent queries read."""
    return json_response(200, {"ts": b64encode(int(world.now() * 1e9).to_bytes(8, "little")).decode()})


@ROUTES.add("POST", "/api/query", "/api/query_at_ts", "/api/function", "/api/mutation")
def call_function(world: World, request: Request) -> Response:
    """Call a function by path. `args` is an object, or the list that the JavaScript client sends."""
    body = request.json_object()
    if not isinstance(body.get("path"), str) or "args" not in body:
        return json_response(400, {"code": "BadJsonBody", "message": "path and args are required."})
    args = body["args"] or {}
    if isinstance(args, list):
        args = args[0]
    try:
        value = _run_function(world, request, body["path"], args)
    except FunctionError as error:
        payload: dict[str, object] = {"status": "error", "errorMessage": f"[Request ID: 5f1a] {error}", "logLines": []}
        if error.data is not None:
            payload["errorData"] = error.data
        error_status = int(world.settings("convex")["failed_status"])  # configurable: Convex uses both 200 and 560
        return json_response(error_status, payload)
    use_convex_encoding = body.get("format") == "convex_encoded_json"
    return json_response(200, {"status": "success", "value": _encode_value(value, use_convex_encoding), "logLines": []})


def _run_function(world: World, request: Request, name: str, args: dict[str, object]) -> object:
    """Run a simulated public or system function by its path, such as "users:add". Raises FunctionError."""
    deployment = require_deployment(world, request, public=True)
    if deployment.get("exceeds_usage_limit") and not name.startswith("_system/"):
        raise FunctionError(f"Server Error\n{USAGE_LIMIT_MESSAGE}")
    if deployment.get("paused") and not name.startswith("_system/"):
        raise FunctionError(f"Server Error\n{PAUSED_MESSAGE}")
    if name in deployment["broken"]:  # functions that a control action has set to fail
        raise FunctionError("Server Error\nUncaught TypeError: Cannot read properties of undefined", {"kind": "broken"})
    if name in PUBLIC_FUNCTIONS:
        return PUBLIC_FUNCTIONS[name](world, request, deployment, args)
    name = name.removesuffix(":default")  # "module:default" and "module" name the same default export
    # System functions are hidden from callers without a deploy key.
    if name not in SYSTEM_FUNCTIONS or not get_deploy_key(request):
        raise FunctionError(
            f"Server Error\nCould not find public function for '{name}'. Did you forget to run `npx convex dev`?"
        )
    return SYSTEM_FUNCTIONS[name](deployment, args)


def _get_user_by_clerk_id(
    world: World, request: Request, deployment: Deployment, args: dict[str, object]
) -> dict[str, object] | None:
    clerk_id = args.get("clerkId")
    if not isinstance(clerk_id, str):
        raise FunctionError("ArgumentValidationError: Object is missing the required field `clerkId`.")
    # Simulated users have no separate Clerk ID, so their name stands in for it.
    return next((user for user in deployment["tables"].get("users", []) if user["name"] == clerk_id), None)


def _add_user(world: World, request: Request, deployment: Deployment, args: dict[str, object]) -> object:
    row = {"_id": f"k17{args.get('name')}", "_creationTime": float(world.now_ms()), "name": args.get("name")}
    deployment["tables"].setdefault("users", []).append(row)
    request.record_effect("mutation", organisation=deployment["organisation"])
    return row["_id"]


PUBLIC_FUNCTIONS = {
    "version:current": lambda world, request, deployment, args: {"commit": deployment["commit"]},
    "users:count": lambda world, request, deployment, args: len(deployment["tables"].get("users", [])),
    "users:getUserByClerkId": _get_user_by_clerk_id,
    "users:add": _add_user,
}


def _get_latest_export(deployment: Deployment, requestor: str) -> dict[str, object] | None:
    """Return the status of the requestor's latest export, under a fixed dummy ID, or None if there is none."""
    exports = [export for export in deployment["exports"] if export.get("requestor", "snapshotExport") == requestor]
    if not exports:
        return None
    export = exports[-1]
    if export["state"] != "completed":
        return {"_id": "x17", "state": export["state"], "requestor": requestor}
    timestamp_ns = int(export["name"])  # an export is named after its timestamp
    return {"_id": "x17", "state": "completed", "start_ts": Int64(timestamp_ns), "complete_ts": Int64(timestamp_ns + 1)}


def _get_import(deployment: Deployment, args: dict[str, object]) -> dict[str, object] | None:
    matches = [import_job for import_job in deployment["imports"] if import_job["id"] == args.get("importId")]
    return _serialize_import(matches[0]) if matches else None


def _serialize_import(import_job: dict[str, Any]) -> dict[str, object]:
    state: dict[str, object] = {"state": import_job["state"]}
    if import_job["state"] == "waiting_for_confirmation":
        state.update(
            message_to_confirm="Import change summary: users will be replaced", require_manual_confirmation=True
        )
    if import_job["state"] == "in_progress":
        state |= {"progress_message": "Importing users", "checkpoint_messages": []}
    if import_job["state"] == "completed":
        state["num_rows_written"] = Int64(sum(len(rows) for rows in import_job["tables"].values()))
    if import_job["state"] == "failed":
        state["error_message"] = import_job["error"]
    return {
        "_id": import_job["id"],
        "_creationTime": import_job["at"],
        "mode": import_job["mode"],
        "format": {"format": "zip"},
        "state": state,
    }


def _get_table_data(deployment: Deployment, args: dict[str, Any]) -> dict[str, object]:
    """Return a page of a table's documents, newest first by default."""
    oldest_first = deployment["tables"].get(args.get("table", ""), [])
    rows = oldest_first if args.get("order") == "asc" else oldest_first[::-1]
    pagination = args.get("paginationOpts") or {}
    page = Page(rows, int(pagination.get("cursor") or 0), int(pagination.get("numItems", 100)))
    return {"page": page.items, "isDone": not page.has_next, "continueCursor": str(page.next_offset)}


def _list_tables(deployment: Deployment, args: dict[str, object]) -> dict[str, object]:
    return {"page": [{"name": name} for name in deployment["tables"]], "isDone": True, "continueCursor": "end"}


def _list_variables(deployment: Deployment, args: dict[str, object]) -> list[dict[str, object]]:
    return [{"name": name, "value": value} for name, value in deployment.get("variables", {}).items()]


def _get_variable(deployment: Deployment, args: dict[str, object]) -> dict[str, object] | None:
    return next(
        (variable for variable in _list_variables(deployment, args) if variable["name"] == args.get("name")), None
    )


def _get_api_spec(deployment: Deployment, args: dict[str, object]) -> list[dict[str, object]]:
    """List the public functions with `any` argument and return types, as if they had no validators."""
    signature = {"args": {"type": "any"}, "returns": {"type": "any"}, "visibility": {"kind": "public"}}
    return [
        {
            "identifier": name.replace(":", ".js:"),  # "users:add" becomes "users.js:add"
            "functionType": "Mutation" if name == "users:add" else "Query",
            **signature,
        }
        for name in PUBLIC_FUNCTIONS
    ]


SYSTEM_FUNCTIONS = {
    "_system/cli/tables": _list_tables,
    "_system/cli/tableData": _get_table_data,
    "_system/cli/modules:apiSpec": _get_api_spec,
    "_system/cli/convexUrl:cloudUrl": lambda deployment, args: f"https://{deployment['name']}.convex.cloud",
    "_system/cli/queryEnvironmentVariables": _list_variables,
    "_system/cli/queryEnvironmentVariables:get": _get_variable,
    "_system/cli/exports:getLatest": lambda deployment, args: _get_latest_export(deployment, "snapshotExport"),
    "_system/frontend/latestExport:latestCloudExport": lambda deployment, args: _get_latest_export(
        deployment, "cloudBackup"
    ),
    "_system/frontend/backendState:backendState": lambda deployment, args: {
        "system": "none",
        "usage_limit": "disabled" if deployment.get("exceeds_usage_limit") else "none",
        "user": "paused" if deployment.get("paused") else "none",
    },
    "_system/frontend/deploymentState:deploymentState": lambda deployment, args: {
        "state": "paused" if deployment.get("paused") else "running"
    },
    "_system/cli/queryImport": _get_import,
    "_system/cli/queryImport:list": lambda deployment, args: [
        _serialize_import(import_job) for import_job in deployment["imports"]
    ],
}


class Int64(int):
    """A 64-bit integer, which Convex encodes differently from other numbers."""


def _encode_value(value: object, use_convex_encoding: bool) -> object:
    """Encode a value in one of Convex's two JSON formats: 64-bit integers as base64 bytes or as digits."""
    if isinstance(value, Int64):
        if not use_convex_encoding:
            return str(int(value))
        raw_bytes = value.to_bytes(8, "little")
        return {"$integer": b64encode(raw_bytes).decode()}
    if isinstance(value, int) and not isinstance(value, bool):
        return float(value)  # all other Convex numbers are floats, and the Python client requires that
    if isinstance(value, dict):
        return {name: _encode_value(child, use_convex_encoding) for name, child in value.items()}
    if isinstance(value, list):
        return [_encode_value(child, use_convex_encoding) for child in value]
    return value

"""Routes for the compute endpoints, databases and roles of a project's branches."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import serializers
from .account import Project, api_error, get_branch_or_404, get_default_branch_id, get_project_or_404
from .operations import OperationSpec, require_unlocked, serialize_operation, start_operations
from .timing import format_timestamp

ROUTES = Routes()
ROLE_PASSWORD = "npg_simulated"  # noqa: S105
OPERATIONS_BY_ACTION = {
    "restart": ("suspend_compute", "start_compute"),
    "suspend": ("suspend_compute",),
    "start": ("start_compute",),
}


@ROUTES.add("GET", "/projects/{project}/endpoints", "/projects/{project}/branches/{branch}/endpoints")
def list_endpoints(world: World, request: Request, project: str, branch: str = "") -> Response:
    """List the compute endpoints of the project, or of one branch."""
    project_record = get_project_or_404(world, request, project)
    endpoints = list(project_record["endpoints"].values())
    if branch:
        endpoints = [endpoint for endpoint in endpoints if endpoint["branch"] == branch]
    return json_response(
        200, {"endpoints": [serializers.serialize_endpoint(world, project_record, endpoint) for endpoint in endpoints]}
    )


@ROUTES.add("GET", "/projects/{project}/endpoints/{endpoint}")
def get_endpoint(world: World, request: Request, project: str, endpoint: str) -> Response:
    project_record = get_project_or_404(world, request, project)
    endpoint_record = _get_endpoint_or_404(project_record, endpoint)
    return json_response(200, {"endpoint": serializers.serialize_endpoint(world, project_record, endpoint_record)})


@ROUTES.add("POST", "/projects/{project}/endpoints")
def create_endpoint(world: World, request: Request, project: str) -> Response:
    """Add a compute endpoint to a branch that has none."""
    project_record = get_project_or_404(world, request, project)
    endpoint_fields = request.json_object().get("endpoint") or {}
    branch_id = str(endpoint_fields.get("branch_id") or "")
    get_branch_or_404(project_record, branch_id)
    require_unlocked(world, project_record)
    if any(existing["branch"] == branch_id for existing in project_record["endpoints"].values()):
        raise api_error(409, "read-write endpoint already exists")
    endpoint = add_endpoint(world, project_record, branch_id)
    request.record_effect("create_endpoint", endpoint=endpoint["id"], branch=branch_id)
    return _start_operations_and_respond(world, project_record, endpoint, "start_compute", status=201)


@ROUTES.add("PATCH", "/projects/{project}/endpoints/{endpoint}")
def update_endpoint(world: World, request: Request, project: str, endpoint: str) -> Response:
    """Disable or enable connections to a compute endpoint."""
    project_record = get_project_or_404(world, request, project)
    endpoint_record = _get_endpoint_or_404(project_record, endpoint)
    require_unlocked(world, project_record)
    endpoint_fields = request.json_object().get("endpoint") or {}
    endpoint_record["disabled"] = bool(endpoint_fields.get("disabled", endpoint_record["disabled"]))
    request.record_effect("update_endpoint", endpoint=endpoint, disabled=endpoint_record["disabled"])
    return _start_operations_and_respond(world, project_record, endpoint_record, "apply_config")


@ROUTES.add("POST", "/projects/{project}/endpoints/{endpoint}/{action}")
def run_endpoint_action(world: World, request: Request, project: str, endpoint: str, action: str) -> Response:
    """Restart, suspend or start a compute endpoint. Restart and suspend drop its connections."""
    project_record = get_project_or_404(world, request, project)
    endpoint_record = _get_endpoint_or_404(project_record, endpoint)
    if action not in OPERATIONS_BY_ACTION:
        raise api_error(404, "this path was not found")
    require_unlocked(world, project_record)
    endpoint_record["started"] = world.now_ms()
    if action != "start":
        project_record["connections_dropped"] += 1
    request.record_effect(action, endpoint=endpoint)
    return _start_operations_and_respond(world, project_record, endpoint_record, *OPERATIONS_BY_ACTION[action])


@ROUTES.add("GET", "/projects/{project}/branches/{branch}/roles/{role}/reveal_password")
def reveal_role_password(world: World, request: Request, project: str, branch: str, role: str) -> Response:
    get_branch_or_404(get_project_or_404(world, request, project), branch)
    return json_response(200, {"password": ROLE_PASSWORD})


@ROUTES.add("GET", "/projects/{project}/connection_uri")
def get_connection_uri(world: World, request: Request, project: str) -> Response:
    """Return the connection URI of a branch's database, including the password."""
    project_record = get_project_or_404(world, request, project)
    branch_id = request.query_param("branch_id") or get_default_branch_id(project_record)
    branch = get_branch_or_404(project_record, branch_id)
    endpoints = project_record["endpoints"].values()
    endpoint_id = next((endpoint["id"] for endpoint in endpoints if endpoint["branch"] == branch["id"]), None)
    if endpoint_id is None:
        raise api_error(404, "endpoint not found")

    pooler_suffix = "-pooler" if request.query_param("pooled") == "true" else ""
    host = f"{endpoint_id}{pooler_suffix}.eu-central-1.aws.neon.example"
    role = request.query_param("role_name")
    database = request.query_param("database_name")
    return json_response(200, {"uri": f"postgresql://{role}:{ROLE_PASSWORD}@{host}/{database}?sslmode=require"})


@ROUTES.add("GET", "/projects/{project}/branches/{branch}/databases")
def list_databases(world: World, request: Request, project: str, branch: str) -> Response:
    """List the branch's single database."""
    project_record = get_project_or_404(world, request, project)
    created_at = format_timestamp(get_branch_or_404(project_record, branch)["created"])
    database = {
        "id": 834686,
        "branch_id": branch,
        "name": project_record["database"],
        "owner_name": f"{project_record['database']}_owner",
        "created_at": created_at,
        "updated_at": created_at,
    }
    return json_response(200, {"databases": [database]})


@ROUTES.add("GET", "/projects/{project}/branches/{branch}/roles")
def list_roles(world: World, request: Request, project: str, branch: str) -> Response:
    """List the branch's single role, without its password."""
    project_record = get_project_or_404(world, request, project)
    created_at = format_timestamp(get_branch_or_404(project_record, branch)["created"])
    role = {"branch_id": branch, "name": f"{project_record['database']}_owner", "protected": False}
    return json_response(200, {"roles": [{**role, "created_at": created_at, "updated_at": created_at}]})


def add_endpoint(world: World, project: Project, branch_id: str) -> dict[str, Any]:
    """Add a compute endpoint to a branch and return its record."""
    project["serial"] += 1
    endpoint_id = f"ep-{project['organisation']}-{project['serial']:04d}"
    now_ms = world.now_ms()
    endpoint = {"id": endpoint_id, "branch": branch_id, "created": now_ms, "started": now_ms, "disabled": False}
    project["endpoints"][endpoint_id] = endpoint
    return endpoint


def _start_operations_and_respond(
    world: World, project: Project, endpoint: dict[str, Any], *actions: str, status: int = 200
) -> Response:
    specs = [OperationSpec(action, endpoint["branch"], endpoint["id"]) for action in actions]
    started_operations = start_operations(world, project, *specs)
    operations = [serialize_operation(project, operation, world.now_ms()) for operation in started_operations]
    return json_response(
        status, {"endpoint": serializers.serialize_endpoint(world, project, endpoint), "operations": operations}
    )


def _get_endpoint_or_404(project: Project, endpoint_id: str) -> dict[str, Any]:
    endpoint_record: dict[str, Any] | None = project["endpoints"].get(endpoint_id)
    if endpoint_record is None:
        raise api_error(404, "endpoint not found")
    return endpoint_record

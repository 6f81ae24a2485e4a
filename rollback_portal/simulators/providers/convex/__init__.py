"""Convex simulator: functions, snapshot export and import, and the GitHub deploy pipeline.

The deploy key (`Authorization: Convex …`) selects the organisation's deployment. Public queries without a key go to
Derrimut, whose plan uses Convex. A snapshot is a real ZIP of the tables, and importing one replaces them.

Settings: `failed_status` (200: HTTP status of a failed function; 560 is also common), `export_seconds` (20),
`import_seconds` (20), `deploy_seconds` (45), `deploy_fails` (false: the pipeline starts but deploys nothing),
`parse_fails` (false: an uploaded snapshot cannot be parsed), `key_operations` (what the deploy key allows).

Control actions:

- `write` {organisation, table, count}: customers add documents.
- `break` {organisation, function}: the function starts failing.
- `pause` {organisation}: the deployment is paused manually.
- `set_usage_limit` {organisation, exceeded}: a usage limit disables the deployment, or is raised.
- `backup` {organisation}: a user starts a backup in the dashboard.
- `look` {organisation}: document counts per table, and the running commit.
"""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, Simulator, World
from rollback_portal.simulators.shared.organisations import DERRIMUT

from . import functions, pipeline, snapshots
from .account import apply_due_changes, authenticate, get_deployment
from .seed import build_document, build_initial_state, describe_connection

NON_MUTATING_PATHS = ("/api/query", "/api/import/")  # no visible effect


def is_mutation(request: Request) -> bool:
    """Return True if the request changes the deployment. Queries and unconfirmed uploads do not."""
    return request.method == "POST" and not request.path.startswith(NON_MUTATING_PATHS)


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error in Convex's format."""
    return error.to_response({"code": "Simulated", "message": error.message})


def add_documents(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: add `count` documents to a table, as the application's users would."""
    deployment = get_deployment(world, params["organisation"])
    rows = deployment["tables"].setdefault(params["table"], [])
    for _ in range(int(params["count"])):
        rows.append(build_document(f"new{len(rows)}"))
    return {"documents": len(rows)}


def break_function(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: make a function fail from now on."""
    broken_functions = get_deployment(world, params["organisation"])["broken"]
    broken_functions.append(params["function"])
    return {"broken": broken_functions}


def pause_deployment(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: pause the deployment as if from the Convex dashboard."""
    get_deployment(world, params["organisation"])["paused"] = True
    return {"paused": True}


def set_usage_limit(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: exceed a usage limit, or raise it."""
    get_deployment(world, params["organisation"])["exceeds_usage_limit"] = params["exceeded"]
    return {"exceeded": params["exceeded"]}


def start_dashboard_backup(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: start a backup as if from the Convex dashboard."""
    deployment = get_deployment(world, params["organisation"])
    apply_due_changes(world, deployment)
    snapshots.start_export(world, deployment, "cloudBackup")
    return {"snapshot": deployment["exports"][-1]["name"]}


def inspect_deployment(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: return the document count of each table and the running commit."""
    deployment = get_deployment(world, params["organisation"])
    apply_due_changes(world, deployment)
    return {"commit": deployment["commit"], **{name: len(rows) for name, rows in deployment["tables"].items()}}


SIMULATOR = Simulator(
    slug="convex",
    routes=Routes().merge(functions.ROUTES, snapshots.ROUTES, pipeline.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    default_organisation=DERRIMUT,
    error_response=build_error_response,
    control_actions={
        "write": add_documents,
        "break": break_function,
        "pause": pause_deployment,
        "set_usage_limit": set_usage_limit,
        "backup": start_dashboard_backup,
        "look": inspect_deployment,
    },
    authorize=authenticate,
    mutates=is_mutation,
    secondary_url_setting="pipeline_url",
)

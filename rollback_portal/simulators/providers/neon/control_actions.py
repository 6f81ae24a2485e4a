"""Control actions that simulate third-party changes in Neon."""

from typing import Any

from rollback_portal.simulators.server.world import ControlAction, World, build_join_action
from rollback_portal.simulators.shared.organisations import get_organisation

from .account import Project
from .branches import fork_branch
from .operations import get_operation_status
from .restore import apply_restore
from .seed import add_organisation, get_main_branch_id, get_project_id
from .snapshots import create_branch_from_snapshot, take_snapshot
from .timing import format_timestamp


def create_branch(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user creating a child of the main branch in the Neon console."""
    project = _get_project(world, params)
    main_branch = project["branches"][get_main_branch_id(get_organisation(params["organisation"]))]
    new_branch = fork_branch(world, project, str(params["name"]), main_branch, world.now_ms(), by_time=True)
    return {"branch": new_branch["id"]}


def restore_main_branch(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user restoring the main branch in the Neon console."""
    project = _get_project(world, params)
    main_branch = project["branches"][get_main_branch_id(get_organisation(params["organisation"]))]
    at_ms = world.now_ms() - int(float(params["seconds_ago"]) * 1000)
    preserved_name = f"main_old_{format_timestamp(world.now_ms())}"
    apply_restore(world, project, target=main_branch, source=main_branch, at_ms=at_ms, preserved_name=preserved_name)
    return {"branch": main_branch["id"]}


def create_snapshot(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user taking a backdated snapshot of main, and branching from it if `branch` is given."""
    project = _get_project(world, params)
    main_branch = project["branches"][get_main_branch_id(get_organisation(params["organisation"]))]
    at_ms = world.now_ms() - int(float(params["seconds_ago"]) * 1000)
    snapshot = take_snapshot(world, project, main_branch, at_ms, str(params["name"]))
    if params.get("branch"):
        create_branch_from_snapshot(world, project, snapshot, main_branch, str(params["branch"]))
    return {"snapshot": snapshot["id"]}


def inspect_project(world: World, params: dict[str, object]) -> dict[str, object]:
    """Return the main branch's schema, the branches, operation statuses and the connection drop count."""
    project = _get_project(world, params)
    main_branch = next(branch for branch in project["branches"].values() if branch["default"])
    return {
        "schema": "".join(entry["sql"] for entry in main_branch["history"]),
        "branches": {branch["name"]: branch["parent"] for branch in project["branches"].values()},
        "operations": [get_operation_status(operation, world.now_ms()) for operation in project["operations"]],
        "connections_dropped": project["connections_dropped"],
    }


def _get_project(world: World, params: dict[str, Any]) -> Project:
    return world.state("neon")["projects"][get_project_id(get_organisation(params["organisation"]))]


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "branch": create_branch,
    "restored": restore_main_branch,
    "snapshot": create_snapshot,
    "join": build_join_action("neon", add_organisation),
    "look": inspect_project,
}

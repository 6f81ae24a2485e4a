"""Control actions that simulate external changes in Linear."""

from typing import Any, NamedTuple

from rollback_portal.simulators.server.world import ControlAction, World, build_join_action

from . import seed
from .access import Workspace


class WorkspaceIssue(NamedTuple):
    """An issue and the workspace that it belongs to."""

    workspace: Workspace
    issue: dict[str, Any]


def move_issue(world: World, params: dict[str, object]) -> dict[str, object]:
    """Simulate moving the issue `params["identifier"]` to the status named `params["status"]`."""
    workspace, issue = _find_issue(world, str(params["identifier"]))
    (target_state,) = (state for state in workspace["states"].values() if state["name"] == params["status"])
    issue.update({"state": target_state["id"], "changed": world.now()})
    return {"status": target_state["name"]}


def delete_issue(world: World, params: dict[str, object]) -> dict[str, object]:
    """Delete an issue: {identifier}."""
    workspace, issue = _find_issue(world, str(params["identifier"]))
    del workspace["issues"][issue["id"]]
    return {}


def _find_issue(world: World, identifier: str) -> WorkspaceIssue:
    for workspace in world.state("linear")["workspaces"].values():
        for issue in workspace["issues"].values():
            if identifier == f"{workspace['team']['key']}-{issue['number']}":
                return WorkspaceIssue(workspace, issue)
    raise LookupError(f"Issue {identifier} not found.")


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "move": move_issue,
    "remove": delete_issue,
    "join": build_join_action("linear", seed.add_organisation),
}

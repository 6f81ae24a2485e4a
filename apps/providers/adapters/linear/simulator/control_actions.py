"""Control actions that simulate external changes in Linear."""

from collections.abc import Callable
from typing import Any

from apps.providers.simulation.organisations import organisation_from_params
from apps.providers.simulation.world import ConnectionDetails, World

from . import seed

Params = dict[str, Any]


def move_issue(world: World, params: Params) -> Params:
    """Change an issue's status: {identifier, status}."""
    workspace, issue = _find_issue(world, str(params["identifier"]))
    (target_state,) = (state for state in workspace["states"].values() if state["name"] == params["status"])
    issue.update({"state": target_state["id"], "changed": world.now()})
    return {"status": target_state["name"]}


def delete_issue(world: World, params: Params) -> Params:
    """Delete an issue: {identifier}."""
    workspace, issue = _find_issue(world, str(params["identifier"]))
    del workspace["issues"][issue["id"]]
    return {}


def add_organisation(world: World, params: Params) -> ConnectionDetails:
    """Add an organisation with its own workspace."""
    organisation = organisation_from_params(params)
    seed.add_organisation(world.state("linear"), organisation, world.now())
    return seed.describe_connection(world.state("linear"), organisation)


def _find_issue(world: World, identifier: str) -> tuple[dict[str, Any], dict[str, Any]]:
    for workspace in world.state("linear")["workspaces"].values():
        for issue in workspace["issues"].values():
            if identifier == f"{workspace['team']['key']}-{issue['number']}":
                return workspace, issue
    raise LookupError(f"Issue {identifier} not found.")


CONTROL_ACTIONS: dict[str, Callable[[World, Params], object]] = {
    "move": move_issue,
    "remove": delete_issue,
    "join": add_organisation,
}

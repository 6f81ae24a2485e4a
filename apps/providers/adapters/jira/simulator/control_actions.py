"""Control actions that simulate external changes in Jira."""

from collections.abc import Callable
from typing import Any

from apps.providers.simulation.organisations import organisation_from_params
from apps.providers.simulation.world import ConnectionDetails, World

from . import routes, seed

Params = dict[str, Any]


def move_issue(world: World, params: Params) -> Params:
    """Set an issue's status by its English name, with an optional resolution: {issue, status, resolution?}."""
    key, _, number = str(params["issue"]).rpartition("-")
    (status_id,) = (id_ for id_, names, _ in seed.STATUSES if names["en"] == params["status"])
    resolution = params.get("resolution")
    resolution_id = str(seed.RESOLUTIONS.index(resolution) + 1) if resolution else None
    routes.set_issue_status(world, world.state("jira")["projects"][key]["issues"][number], status_id, resolution_id)
    return {"status": status_id}


def add_organisation(world: World, params: Params) -> ConnectionDetails:
    """Add an organisation with its own project."""
    organisation = organisation_from_params(params)
    seed.add_organisation(world.state("jira"), organisation, world.now())
    return seed.describe_connection(world.state("jira"), organisation)


CONTROL_ACTIONS: dict[str, Callable[[World, Params], object]] = {"move": move_issue, "join": add_organisation}

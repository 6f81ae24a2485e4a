"""Control actions that simulate external changes in Jira."""

from rollback_portal.simulators.server.world import ControlAction, World, build_join_action

from . import routes, seed


def move_issue(world: World, params: dict[str, object]) -> dict[str, object]:
    """Set an issue's status by its English name, with an optional resolution: {issue, status, resolution?}."""
    project_key, _, number = str(params["issue"]).rpartition("-")
    (status_id,) = (id_ for id_, names, _category in seed.STATUSES if names["en"] == params["status"])
    resolution = params.get("resolution")
    resolution_id = str(seed.RESOLUTIONS.index(resolution) + 1) if resolution else None  # IDs start at 1
    issue = world.state("jira")["projects"][project_key]["issues"][number]
    routes.set_issue_status(world, issue, status_id, resolution_id)
    return {"status": status_id}


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "move": move_issue,
    "join": build_join_action("jira", seed.add_organisation),
}

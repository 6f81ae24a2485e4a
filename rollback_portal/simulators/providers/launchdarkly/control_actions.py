"""Control actions that simulate external changes in LaunchDarkly."""

from typing import Any

from rollback_portal.simulators.server.world import ConnectionDetails, ControlAction, World
from rollback_portal.simulators.shared.organisations import organisation_from_params

from .flags import change_settings
from .seed import add_organisation, describe_connection


def change_flag(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Toggle a flag, or change its other `settings`, as if in the LaunchDarkly UI."""
    for slug, account in world.state("launchdarkly")["accounts"].items():
        if account["project"] == params["project"]:
            changes = {"on": bool(params["on"])} if "on" in params else params["settings"]
            flag = account["flags"][params["flag"]]
            change_settings(
                world, request=None, account=slug, flag=flag, environment="production", updates=changes, comment=""
            )
            return {"flag": params["flag"], **changes}
    raise LookupError(f"Project {params['project']!r} not found.")


def set_variations(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Replace a flag's variations, given as values by ID. Targeting is renumbered, as when one is deleted."""
    flag = world.state("launchdarkly")["accounts"][params["organisation"]]["flags"][params["flag"]]
    new_ids = list(params["variations"])
    old_ids = [variation["_id"] for variation in flag["variations"]]
    positions = {old: new_ids.index(key) for old, key in enumerate(old_ids) if key in new_ids}

    def renumber(node: Any) -> Any:
        if isinstance(node, list):
            return [renumber(child) for child in node]
        if not isinstance(node, dict):
            return node
        if not {node.get("variation"), node.get("offVariation")} <= {None, *positions}:
            raise LookupError("A variation that is in use cannot be deleted.")
        numbers = {name: positions[node[name]] for name in ("variation", "offVariation") if node.get(name) is not None}
        return {name: child if name == "prerequisites" else renumber(child) for name, child in node.items()} | numbers

    flag["environments"] = renumber(flag["environments"])
    flag["variations"] = [{"_id": key, "value": value} for key, value in params["variations"].items()]
    flag["kind"] = "multivariate"
    flag["_version"] += 1
    return {"variations": flag["variations"]}


def review_request(world: World, params: dict[str, object]) -> dict[str, object]:
    """Approve or decline an approval request as a LaunchDarkly reviewer."""
    approval: dict[str, Any] = world.state("launchdarkly")["requests"][params["request"]]
    approval["reviewStatus"] = "declined" if params.get("decline") else "approved"
    return approval


def join_organisation(world: World, params: dict[str, object]) -> ConnectionDetails:
    """Add an organisation with its own project, and return its connection details."""
    state = world.state("launchdarkly")
    organisation = organisation_from_params(params)
    add_organisation(state, organisation, world.now_ms())
    return describe_connection(state, organisation)


def get_flag_states(world: World, params: dict[str, object]) -> dict[str, object]:
    """Return the on/off state of an organisation's flags in production."""
    flags = world.state("launchdarkly")["accounts"][params["organisation"]]["flags"]
    return {key: flag["environments"]["production"]["on"] for key, flag in flags.items()}


def prune_audit_log(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Remove all but the latest `keep` audit log entries of an organisation."""
    audit = world.state("launchdarkly")["audit"]
    entries = [entry for entry in audit if entry["account"] == params["organisation"]]
    keep_count = int(params["keep"])
    expired = entries[:-keep_count]
    audit[:] = [entry for entry in audit if entry not in expired]
    return {"removed": len(expired)}


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "switch": change_flag,
    "set_variations": set_variations,
    "approve": review_request,
    "join": join_organisation,
    "look": get_flag_states,
    "tidy": prune_audit_log,
}

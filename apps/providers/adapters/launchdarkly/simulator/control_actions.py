"""What happens in LaunchDarkly by other hands."""

from collections.abc import Callable
from typing import Any

from apps.providers.simulation.organisations import ordered
from apps.providers.simulation.world import World

from .flags import change_settings
from .seed import add, described


def switch(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: somebody turns a flag, or changes other `settings` of it, in LaunchDarkly's own page."""
    for slug, account in world.state("launchdarkly")["accounts"].items():
        if account["project"] == order["project"]:
            wanted = {"on": bool(order["on"])} if "on" in order else order["settings"]
            change_settings(world, None, slug, account["flags"][order["flag"]], "production", wanted, "")
            return {"flag": order["flag"], **wanted}
    raise LookupError(f"No project {order['project']!r}.")


def approve(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: one of LaunchDarkly's own people approves or declines a request."""
    approval: dict[str, Any] = world.state("launchdarkly")["requests"][order["request"]]
    approval["reviewStatus"] = "declined" if order.get("decline") else "approved"
    return approval


def join(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: a new customer with a project of its own; returns how to connect to it."""
    state, organisation = world.state("launchdarkly"), ordered(order)
    add(state, organisation, world.now_ms())
    return described(state, organisation)


def look(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: which of a customer's flags are on in production."""
    flags = world.state("launchdarkly")["accounts"][order["organisation"]]["flags"]
    return {key: flag["environments"]["production"]["on"] for key, flag in flags.items()}


def tidy(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: all but the newest `keep` changes of a customer pass out of what the audit log keeps."""
    audit, customer = world.state("launchdarkly")["audit"], order["organisation"]
    gone = [entry for entry in audit if entry["account"] == customer][: -int(order["keep"])]
    audit[:] = [entry for entry in audit if entry not in gone]
    return {"removed": len(gone)}


DEEDS: dict[str, Callable[[World, dict[str, Any]], Any]] = {
    "switch": switch,
    "approve": approve,
    "join": join,
    "look": look,
    "tidy": tidy,
}

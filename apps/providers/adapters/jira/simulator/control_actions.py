"""What happens in Jira by other hands: an issue moves, a new customer comes."""

from collections.abc import Callable
from typing import Any

from apps.providers.simulation.organisations import ordered
from apps.providers.simulation.world import World

from . import seed, serving

Order = dict[str, Any]


def move(world: World, order: Order) -> Order:
    """Somebody gives an issue a status, by its English name, and perhaps a resolution: {issue, status, resolution?}."""
    key, _, number = str(order["issue"]).rpartition("-")
    (status,) = (id_ for id_, names, _ in seed.STATUSES if names["en"] == order["status"])
    resolution = order.get("resolution")
    chosen = str(seed.RESOLUTIONS.index(resolution) + 1) if resolution else None
    serving.end(world, world.state("jira")["projects"][key]["issues"][number], status, chosen)
    return {"status": status}


def join(world: World, order: Order) -> Order:
    """A new customer with a project of its own."""
    organisation = ordered(order)
    seed.add(world.state("jira"), organisation, world.now())
    return seed.described(world.state("jira"), organisation)


DEEDS: dict[str, Callable[[World, Order], Any]] = {"move": move, "join": join}

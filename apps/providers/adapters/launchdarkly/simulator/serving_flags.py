"""What an application asks with its SDK key: every flag of its environment, to decide by itself. By polling alone."""

from typing import Any

from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from .account import refused
from .seed import ENVIRONMENTS, sdk_key

ROUTES = Routes()


@ROUTES.add("GET", "/sdk/latest-all")
def latest(world: World, request: Request) -> Response:
    """All flags of the environment whose key was sent."""
    for account in world.state("launchdarkly")["accounts"].values():
        for environment in ENVIRONMENTS:
            if request.headers.get("authorization") == sdk_key(account["project"], environment):
                flags = {key: _served(flag, environment) for key, flag in account["flags"].items()}
                return answer(200, {"flags": flags, "segments": {}})
    raise refused(401, "Invalid SDK key")


@ROUTES.add("POST", "/bulk", "/diagnostic", mutates=False)
def events(world: World, request: Request) -> Response:
    """Takes what an application tells of its use; nothing is done with it."""
    return Response(202)


def _served(flag: dict[str, Any], environment: str) -> dict[str, Any]:
    place = flag["environments"][environment]
    kept = {name: place[name] for name in ("on", "version", "offVariation", "fallthrough", "rules", "prerequisites")}
    values = [one["value"] for one in flag["variations"]]
    return {"key": flag["key"], "variations": values, "targets": [], "salt": flag["key"], "deleted": False, **kept}

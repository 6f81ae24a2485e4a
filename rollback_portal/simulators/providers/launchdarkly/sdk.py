"""Simulated SDK endpoints: applications poll all flags of their environment and evaluate them locally."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import build_api_error
from .seed import ENVIRONMENTS, get_sdk_key

ROUTES = Routes()


@ROUTES.add("GET", "/sdk/latest-all")
def get_all_flags(world: World, request: Request) -> Response:
    """Return all flags of the SDK key's environment."""
    for account in world.state("launchdarkly")["accounts"].values():
        for environment in ENVIRONMENTS:
            if request.headers.get("authorization") == get_sdk_key(account["project"], environment):
                flags = {key: _serialize_sdk_flag(flag, environment) for key, flag in account["flags"].items()}
                return json_response(200, {"flags": flags, "segments": {}})
    raise build_api_error(401, "Invalid SDK key")


@ROUTES.add("POST", "/bulk", "/diagnostic", mutates=False)
def accept_events(world: World, request: Request) -> Response:
    """Accept and discard SDK analytics and diagnostic events."""
    return Response(202)


def _serialize_sdk_flag(flag: dict[str, Any], environment: str) -> dict[str, object]:
    flag_settings = flag["environments"][environment]
    evaluation_fields = {
        name: flag_settings[name] for name in ("on", "version", "offVariation", "fallthrough", "rules", "prerequisites")
    }
    values = [variation["value"] for variation in flag["variations"]]
    return {
        "key": flag["key"],
        "variations": values,
        "targets": [],
        "salt": flag["key"],
        "deleted": False,
        **evaluation_fields,
    }

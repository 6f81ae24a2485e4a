"""The Clerk simulator: an instance with users for each organisation, counted, listed and looked at; signing keys.

Settings: `signing_keys` (1: how many there are). A list of users is a bare array.
"""

from apps.providers.simulation.messages import Request, Response
from apps.providers.simulation.world import Simulator, World

from .instance import ROUTES, guard, refuse
from .seed import describe, start


def finish(world: World, request: Request, response: Response) -> Response:
    """Names the bare type, for Clerk's own library reads JSON under no other."""
    return Response(response.status, response.body, {**response.headers, "content-type": "application/json"})


SIMULATOR = Simulator(
    slug="clerk", routes=ROUTES, start=start, describe=describe, refuse=refuse, guard=guard, finish=finish
)

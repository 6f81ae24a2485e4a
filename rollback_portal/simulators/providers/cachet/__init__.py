"""Cachet 3 simulator: one status page per organisation, with public reads and token-authenticated writes.

The token selects the page; anonymous visitors see the first organisation's. Settings: `abilities` (token permissions),
`subscribers` (true: whether that endpoint exists). Control action: `look` {organisation}.
"""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import Simulator, World

from . import components, incidents
from .account import build_error_response
from .seed import build_initial_state, describe_connection

RATE_LIMIT = 300  # requests per minute


def inspect_page(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action: return a page's contents and the number of emails sent to subscribers."""
    return world.state("cachet")["pages"][params["organisation"]]


def add_rate_limit_headers(world: World, request: Request, response: Response) -> Response:
    remaining = 0 if response.status == 429 else RATE_LIMIT - 1
    response.headers.update({"x-ratelimit-limit": str(RATE_LIMIT), "x-ratelimit-remaining": str(remaining)})
    if response.status == 429:
        response.headers.setdefault("retry-after", "60")
    return response


SIMULATOR = Simulator(
    slug="cachet",
    routes=Routes().merge(incidents.ROUTES, components.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions={"look": inspect_page},
    finalize_response=add_rate_limit_headers,
)

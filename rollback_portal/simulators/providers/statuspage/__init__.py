"""Statuspage simulator: one page per organisation, with components, incidents and subscriber emails.

The API key is sent as `Authorization: OAuth …` or in the query string. Bodies may be JSON or form-encoded, and paths
may end in `.json`. Every POST creates an incident; every PATCH with `body` or `status` adds an update.

Settings: `requests_a_minute` (0: no limit), `limit_status` (420, or 429), `resolve_resets` (false: whether resolving
resets components to operational), `error_lists` (false: whether errors are a list under `error`). Control action:
`look` {organisation}.
"""

from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import Simulator, World

from . import components, incidents
from .account import check_request, error_response
from .seed import build_initial_state, describe_connection


def inspect_page(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action: return the page's public state and the number of subscriber emails sent."""
    return world.state("statuspage")["pages"][params["organisation"]]


SIMULATOR = Simulator(
    slug="statuspage",
    routes=Routes().merge(incidents.ROUTES, components.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    control_actions={"look": inspect_page},
    normalise_path=lambda path: path.removeprefix("/v1").removesuffix(".json"),
    authorize=check_request,
)

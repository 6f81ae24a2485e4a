"""The LaunchDarkly simulator: feature flags with semantic patch, approvals and the audit log.

The `Authorization` header holds the token without `Bearer`. A flag PATCH is a semantic patch only with that content
type, and otherwise a JSON Patch. A no-op change returns 200. SDKs poll flags with their environment's key; streaming is
not simulated.

Settings: `requires_approval` (false; true: PATCH returns 405), `conflicts` (0: number of upcoming changes that return
409), `version_on_no_change` (false: whether a no-op increments the version), `approval_tags` (list: flags with one of
these tags require an approval), `role` (writer: the token's role; reader cannot write, custom reveals no permissions),
`scheduled` (list: flags with a scheduled change, which a write must explicitly ignore).

Control actions: `switch` {project, flag, on or settings}: another user changes a flag; `approve` {request, decline?};
`tidy` {organisation, keep}: older entries expire from the audit log; `set_variations` {organisation, flag, variations}.
"""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import Simulator, World

from . import approvals, flags, projects, sdk
from .account import authenticate, build_error_response
from .control_actions import CONTROL_ACTIONS
from .seed import build_initial_state, describe_connection

RATE_LIMIT_WINDOW_MS = 10_000


def add_rate_limit_headers(world: World, request: Request, response: Response) -> Response:
    """Add the rate limit headers to a response. The reset time is in epoch milliseconds."""
    exhausted = response.status == 429
    next_window = world.now_ms() // RATE_LIMIT_WINDOW_MS + 1
    response.headers["x-ratelimit-global-remaining"] = "0" if exhausted else "199"
    response.headers["x-ratelimit-route-remaining"] = "0" if exhausted else "19"
    response.headers["x-ratelimit-reset"] = str(next_window * RATE_LIMIT_WINDOW_MS)
    return response


SIMULATOR = Simulator(
    slug="launchdarkly",
    routes=Routes().merge(projects.ROUTES, flags.ROUTES, approvals.ROUTES, sdk.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions=CONTROL_ACTIONS,
    authorize=authenticate,
    finalize_response=add_rate_limit_headers,
)

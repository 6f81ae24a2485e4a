"""The Lighthouse CI simulator: one project per organisation, with a build for each release that went live.

The real Lighthouse CI client can upload to it: look up by token, create a build, add runs, seal.

Settings: `password` (""; if set, basic authentication is required), `averages` (false; true: use the statistic names of
old servers).

Control action: `measure` {organisation, hash, scores? {category: 0 to 1}, branch?} adds a new build.
"""

from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import Simulator

from . import projects, uploads
from .seed import build_initial_state, describe_connection
from .server import authenticate, build_error_response

SIMULATOR = Simulator(
    slug="lighthouse",
    routes=Routes().merge(uploads.ROUTES, projects.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions={"measure": uploads.add_sealed_build},
    authorize=authenticate,
)

"""The Mux simulator: one environment with assets per organisation, and the stream host.

The stream host shares the API's URL and needs no authentication.

Settings: `stream_status` (0: normal; any other value is the status of every manifest response), `rendition_status` (the
same for rendition playlists), `ready_after` (600: seconds until the preparing asset is ready).
"""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import Simulator, World

from . import assets, stream
from .access import build_error_response
from .seed import build_initial_state, describe_connection


def add_rate_limit_headers(world: World, request: Request, response: Response) -> Response:
    """Add the rate limit headers to API responses."""
    if request.path.startswith("/video/"):
        remaining = "0" if response.status == 429 else "49"
        response.headers.update({"x-ratelimit-limit": "50", "x-ratelimit-remaining": remaining})
    return response


SIMULATOR = Simulator(
    slug="mux",
    routes=Routes().merge(assets.ROUTES, stream.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    finalize_response=add_rate_limit_headers,
)

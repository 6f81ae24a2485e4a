"""Clerk simulator: one instance per organisation, with user endpoints and signing keys.

Settings: `signing_keys` (1: the number of keys). A user list is a bare array.
"""

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.world import Simulator, World

from .instance import ROUTES, authenticate, build_error_response
from .seed import build_initial_state, describe_connection


def set_json_content_type(world: World, request: Request, response: Response) -> Response:
    """Set a bare `application/json` content type, the only one that Clerk's SDK parses as JSON."""
    return Response(response.status, response.body, {**response.headers, "content-type": "application/json"})


SIMULATOR = Simulator(
    slug="clerk",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    authorize=authenticate,
    finalize_response=set_json_content_type,
)

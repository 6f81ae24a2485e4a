"""Teams simulator: one channel per organisation, with a workflow URL, a bot and a browser view.

A workflow accepts any message with a card, returns 202 and then posts it. A card over 28 KB, or one that Teams cannot
render, fails the run and posts nothing. A GET is rejected as in Power Automate. The bot authenticates with the app
secret and can create conversations, reply and update. `/view/<organisation>` shows the channel.

Settings: `switched_on` (true: whether workflows are enabled), `cloud` (`public` or `us_government`).
"""

from rollback_portal.simulators.server.messages import Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, Simulator

from . import connector, view, workflows
from .seed import build_initial_state, describe_connection

ERROR_CODES = {400: "BadArgument", 401: "Unauthorized", 403: "Forbidden", 404: "NotFound", 405: "MethodNotAllowed"}


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in the format shared by the three Microsoft services."""
    code = ERROR_CODES.get(error.status, "ServiceError")
    return error.to_response({"error": {"code": code, "message": error.message}})


SIMULATOR = Simulator(
    slug="teams",
    routes=Routes().merge(workflows.ROUTES, connector.ROUTES, view.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
)

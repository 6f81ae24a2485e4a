"""The Linear simulator: issues, comments, links and statuses over GraphQL, compatible with the official SDK.

Field errors are returned in the body with status 200, authentication errors with 400 or 401, and rate limits with 400
or 429. Reusing a client-generated ID is an input error. Linking a URL that the issue already has updates the link.

Settings: `rights` (write | read), `limit_status` (400 | 429: status of a rate-limited response), `reset_in` (ms | s:
unit of the reset headers), `requests_left` (1400), `issue_limit` (null: unlimited), `upserts_links` (true; false: a
duplicate link is an error).

Control actions: `move` {identifier, status}, `remove` {identifier}, `join` {organisation, versions}.
"""

from rollback_portal.simulators.server.messages import MalformedRequestError, Request
from rollback_portal.simulators.server.world import Simulator
from rollback_portal.simulators.shared.graphql import get_operation_type

from .access import add_rate_limit_headers, authenticate, build_error_response
from .control_actions import CONTROL_ACTIONS
from .routes import ROUTES
from .seed import build_initial_state, describe_connection


def is_mutation(request: Request) -> bool:
    """Return True for a GraphQL mutation. Queries also use POST, so the document must be parsed."""
    try:
        return request.method == "POST" and get_operation_type(request.json_object()) == "mutation"
    except MalformedRequestError:
        return False


SIMULATOR = Simulator(
    slug="linear",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions=CONTROL_ACTIONS,
    authorize=authenticate,
    mutates=is_mutation,
    finalize_response=add_rate_limit_headers,
)

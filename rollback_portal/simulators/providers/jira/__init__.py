"""The Jira simulator: issues, comments, links and workflows, for Cloud (API v3) and Data Center (API v2).

Cloud authenticates with an email and a token and uses ADF documents. Data Center uses a bearer token and plain strings.
Each project has one workflow with transitions between all statuses.

Settings: `language` (en | de: of status names), `rights` (write | read), `wants_team` (false; true: the Team field is
a required select list), `required_fields` ([]: IDs from `fields.py`), `asks_resolution` (false; true: closing an issue
requires a resolution), `search_delay_seconds` (0: until a new issue is searchable).

Control actions: `move` {issue, status, resolution?}, `join` {organisation, versions}.
"""

from rollback_portal.simulators.server.world import Simulator

from .access import authenticate, build_error_response
from .control_actions import CONTROL_ACTIONS
from .routes import ROUTES
from .seed import build_initial_state, describe_connection

SIMULATOR = Simulator(
    slug="jira",
    routes=ROUTES,
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions=CONTROL_ACTIONS,
    authorize=authenticate,
)

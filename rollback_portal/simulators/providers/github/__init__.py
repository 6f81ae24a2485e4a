"""GitHub simulator: refs, commits, pull requests, Actions, deployments, rulesets and the revert mutation.

Trees are modelled as sets of changes, so revert, merge and reset behave as in git. A push to the default branch starts
the workflows that listen to it, and a deploying workflow creates a deployment. Like GitHub Enterprise Server, it also
serves `/api/v3` and `/api/graphql`.

Settings, with their defaults first:

- `rights` (admin | write | read), `signs_in_with` (fine-grained | classic), `expires_in_days` (90, or null),
  `requests_left` (4900). A fine-grained token cannot read a private repository's check runs.
- `plan` (free: no rulesets or branch protection on private repositories; team).
- `sso` (false; true: 403 until the token is authorised).
- `tells_run` (true: a dispatch may return its run; false: always 204), `knows_return_run_details` (true; false: 400).
- `list_delay_seconds` (0: delay until a run is listed), `run_seconds` (60), `run_conclusion` (success), `run_waits`
  (false; true: runs wait for an approval).
- `revert_conflicts` (false), `reviews` (0: approvals required for a pull request to the default branch).
- `may_change_workflows` (true; false: tokens lack the `workflow` scope or the Workflows permission). A commit whose
  message is a path in `.github/workflows/` changes that file.
- `merge_methods` ([merge, squash, rebase]: those that the repository's settings allow).
- `merge_queue` (none; ruleset | protection: the default branch requires a queue, which the rules endpoint shows only
  for `ruleset`), `queue_seconds` (60), `queue_fails` (none; or the reason for removing pull requests from the queue).
- `issues` (true; false: issues are disabled).

Control actions: `commit` {repository, branch?, message}, `branch` {repository, branch, message?}, `propose`
{repository, branch, message, body?} (opens a pull request), `freeze` {repository, name}, `protect` {repository, branch,
force?, locked?, linear?}, `rename` {repository, name}, `close` {repository, number, reason?} (closes an issue), `join`
{organisation, versions}, `upgrade` (to the Team plan).
"""

import re

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response
from rollback_portal.simulators.server.routing import SAFE_METHODS, Routes
from rollback_portal.simulators.server.world import ErrorDetails, Simulator, World
from rollback_portal.simulators.shared.graphql import get_operation_type

from . import actions, apps, branches, commits, deployments, graph, issues, pulls, queue, refs, repositories, rules
from .access import add_standard_headers, authenticate_token, error_response
from .control_actions import CONTROL_ACTIONS
from .seed import build_initial_state, describe_connection


def strip_enterprise_prefix(path: str) -> str:
    """Convert an Enterprise Server path (`/api/v3/…`, `/api/graphql`) to its github.com form."""
    return re.sub(r"^/api(/v3(?=/|$)|(?=/graphql$))", "", path) or "/"


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error in GitHub's format. A 429 is a secondary rate limit with Retry-After."""
    if error.status == 429:
        message = "You have exceeded a secondary rate limit. Please wait a few minutes before you try again."
        return error_response(429, message, retry_after=error.retry_after or "60")
    message = "Problems parsing JSON" if error.message.startswith("Invalid JSON") else error.message
    if error.retry_after:
        return error_response(error.status, message, retry_after=error.retry_after)
    return error_response(error.status, message)


def authenticate(world: World, request: Request) -> Response | None:
    """Authenticate the app by JWT and other callers by token, then redirect renamed repositories."""
    authenticator = apps.authenticate_app if apps.is_app_request(request) else authenticate_token
    rejection = authenticator(world, request)
    return rejection or repositories.redirect_if_renamed(world, request)


def is_mutation(request: Request) -> bool:
    """Return True if the request may change state. GraphQL always uses POST, so its document decides."""
    if apps.is_app_request(request):
        return False  # issuing a token has no visible effect
    if request.path != "/graphql":
        return request.method not in SAFE_METHODS
    try:
        return get_operation_type(request.json_object()) == "mutation"
    except MalformedRequestError:
        return False


SIMULATOR = Simulator(
    slug="github",
    routes=Routes().merge(
        refs.ROUTES,
        branches.ROUTES,
        commits.ROUTES,
        pulls.ROUTES,
        actions.ROUTES,
        deployments.ROUTES,
        rules.ROUTES,
        graph.ROUTES,
        repositories.ROUTES,
        apps.ROUTES,
        queue.ROUTES,
        issues.ROUTES,
    ),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions=CONTROL_ACTIONS,
    authorize=authenticate,
    mutates=is_mutation,
    normalise_path=strip_enterprise_prefix,
    finalize_response=add_standard_headers,
)

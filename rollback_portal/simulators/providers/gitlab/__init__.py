"""The GitLab simulator: a project's branches, commits, merge requests, pipelines, deployments and freezes.

Trees are sets of files, so reverts, merges and file writes behave as in git. A push starts a pipeline; a push to the
default branch also deploys.

Settings: `role` (maintainer | developer | reporter: role of the token's user), `scopes` ([api]), `token_lives` (true;
false: revoked), `run_seconds` (60), `run_status` (success), `run_waits` (false; true: pipelines wait for a manual job),
`revert_conflicts` (false), `approvals` (0: approvals a merge request still needs), `merge_trains` (false), `variables`
(developer | maintainer | owner | no_one_allowed: who may set pipeline variables), `respects_freeze` (true:
.gitlab-ci.yml checks for a deploy freeze), `rollback_allowed` (true: outdated deployment jobs may be retried),
`jobs_archived` (false), `deploy_approvals` (false; true: a retried job waits for approval), `max_diff_files` (1000),
`version` ([18, 0]). Files whose name ends in .psd are stored in Git LFS. `squash_option` (default_off | default_on |
never | always: a merge without `squash` is rejected).

Control actions: `commit` {project, branch?, message, add?, remove?}, `branch` {project, branch, message?}, `propose`
{project, branch, message, runs?} (a merge request whose pipeline has passed or is still running), `deploy` {project,
environment}, `play` {project, sha} (start a manual deploy job), `freeze` {project, freeze_start, freeze_end,
cron_timezone}, `protect` {project, branch, force?}, `rename` {project, path}, `join` {organisation, versions}.
"""

from rollback_portal.simulators.server.messages import Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, Simulator

from . import ci_routes, merge_requests, repository
from .access import authenticate
from .control_actions import CONTROL_ACTIONS
from .seed import build_initial_state, describe_connection


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error response in GitLab's format."""
    return error.to_response({"message": f"{error.status} {error.message}"})


SIMULATOR = Simulator(
    slug="gitlab",
    routes=Routes().merge(ci_routes.ROUTES, merge_requests.ROUTES, repository.ROUTES),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=build_error_response,
    control_actions=CONTROL_ACTIONS,
    authorize=authenticate,
)

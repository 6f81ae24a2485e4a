"""The GitLab simulator: branches, commits, merge requests, pipelines, deployments and freeze periods of one project.

Trees are sets of files, so that reverting, merging and writing files do what git would do. A push starts a pipeline;
one to the default branch deploys.

Settings: `role` (maintainer | developer | reporter: of the token's user), `scopes` ([api]), `token_lives` (true; false:
revoked), `run_seconds` (60), `run_status` (success), `run_waits` (false; true: a pipeline waits for somebody),
`revert_conflicts` (false), `approvals` (0: that a merge request still needs), `merge_trains` (false), `variables`
(developer | no_one_allowed: who may set a pipeline's), `respects_freeze` (true: .gitlab-ci.yml asks for it).
Deeds: `commit` {project, branch?, message}, `branch` {project, branch, message?}, `propose` {project, branch, message,
runs?} (a merge request; its pipeline has passed, or still runs), `deploy` {project, environment}, `freeze` {project,
freeze_start, freeze_end, cron_timezone}, `protect` {project, branch, force?}, `rename` {project, path}, `join`
{organisation, versions}.
"""

from apps.providers.simulation.messages import Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import Refusal, Simulator

from . import repository, requests, running
from .access import guard
from .control_actions import DEEDS
from .seed import describe, start


def refuse(refusal: Refusal) -> Response:
    """An error in GitLab's shape."""
    extra = {"retry_after": refusal.retry_after} if refusal.retry_after else {}
    return answer(refusal.status, {"message": f"{refusal.status} {refusal.message}"}, **extra)


SIMULATOR = Simulator(
    slug="gitlab",
    routes=Routes().merge(running.ROUTES, requests.ROUTES, repository.ROUTES),
    start=start,
    describe=describe,
    refuse=refuse,
    controls=DEEDS,
    guard=guard,
)

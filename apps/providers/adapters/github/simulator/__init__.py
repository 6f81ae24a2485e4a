"""The GitHub simulator: refs, commits, pull requests, Actions runs, deployments, rulesets, and the revert mutation.

Trees are sets of changes, so that reverting, merging and resetting do what git would do. A push to the default branch
starts the workflows that listen to it, and one that deploys brings a deployment. It answers below `/api/v3` and at
`/api/graphql` too, as GitHub Enterprise Server does.

Settings: `rights` (admin | write | read), `signs_in_with` (fine-grained | classic), `expires_in_days` (90, null),
`plan` (team | free: no rulesets on private repositories), `sso` (false: 403 until the token is authorised), `tells_run`
(true: a dispatch may answer with its run; false: 204 always), `knows_return_run_details` (true; false: 400),
`list_delay_seconds` (0: how much later a run is listed), `run_seconds` (60), `run_conclusion` (success), `run_waits`
(false: runs wait for an approval), `revert_conflicts` (false), `requests_left` (4900), `reviews` (0: approvals that a
pull request to the default branch needs), `merge_queue` (none; ruleset | protection: the default branch takes pull
requests from a queue only, which the rules tell or do not), `queue_seconds` (60), `queue_fails` (none; the reason for
which the queue throws pull requests out), `issues` (true; false: the repository has its issues switched off).
Deeds: `commit` {repository, branch?, message}, `branch` {repository, branch, message?}, `propose` {repository, branch,
message, body?} (a pull request), `freeze` {repository, name}, `protect` {repository, branch, force?, locked?}, `rename`
{repository, name}, `close` {repository, number, reason?} (an issue), `join` {organisation, versions}.
"""

import re

from apps.providers.simulation.graphql import kind_of
from apps.providers.simulation.messages import Malformed, Request, Response
from apps.providers.simulation.routing import READING, Routes
from apps.providers.simulation.world import Refusal, Simulator, World

from . import actions, apps, branches, commits, deployments, graph, issues, pulls, queue, refs, repositories, rules
from .access import finish, refuse_with
from .access import guard as guard_of_tokens
from .control_actions import DEEDS
from .seed import describe, start


def of_enterprise(path: str) -> str:
    """The path as github.com has it; every address but that one has the API below its pages."""
    return re.sub(r"^/api(/v3(?=/|$)|(?=/graphql$))", "", path) or "/"


def refuse(refusal: Refusal) -> Response:
    """An error in GitHub's shape; a rate limit is a secondary one and tells when to come back."""
    if refusal.status == 429:
        message = "You have exceeded a secondary rate limit. Please wait a few minutes before you try again."
        return refuse_with(429, message, retry_after=refusal.retry_after or "60")
    message = "Problems parsing JSON" if refusal.message.startswith("Invalid JSON") else refusal.message
    if refusal.retry_after:
        return refuse_with(refusal.status, message, retry_after=refusal.retry_after)
    return refuse_with(refusal.status, message)


def guard(world: World, request: Request) -> Response | None:
    """Refuses whoever may not ask: the app by its note, everybody else by a token."""
    refused = (apps.guard if apps.asks_as_app(request) else guard_of_tokens)(world, request)
    return refused or repositories.elsewhere(world, request)


def mutates(request: Request) -> bool:
    """Whether a request may change something: GraphQL is always POST and tells in its document."""
    if apps.asks_as_app(request):
        return False  # a token changes nothing that anybody can see
    if request.path != "/graphql":
        return request.method not in READING
    try:
        return kind_of(request.object()) == "mutation"
    except Malformed:
        return False


SIMULATOR = Simulator(
    slug="github",
    routes=Routes().merge(
        refs.ROUTES, branches.ROUTES, commits.ROUTES, pulls.ROUTES, actions.ROUTES, deployments.ROUTES, rules.ROUTES,
        graph.ROUTES, repositories.ROUTES, apps.ROUTES, queue.ROUTES, issues.ROUTES,
    ),
    start=start,
    describe=describe,
    refuse=refuse,
    controls=DEEDS,
    guard=guard,
    mutates=mutates,
    path=of_enterprise,
    finish=finish,
)  # fmt: skip

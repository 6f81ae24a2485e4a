"""Vercel simulator: deployments, rollback and promote jobs, aliases, domains and project settings.

Any version prefix (`/v9/…`), or none, is accepted. A rollback returns 201 with an empty body; its job then moves the
production aliases one at a time and is reported only with `rollbackInfo=true`. After a rollback the project is pinned:
later production deployments stay STAGED until one is promoted.

Settings, with defaults:

- `propagation_seconds` (6)
- `edge_delay_seconds` (1): delay before visitors see a move
- `plan` (hobby | pro): Hobby rolls back only to the previous deployment, and has no webhooks
- `repeat` (conflict | skipped): whether targeting the live deployment gives a 409 or a skipped job
- `job_ends` (true): false makes jobs never finish
- `failing_aliases` ([])
- `flip_auto_assign` (false): whether a rollback also clears the project's `autoAssignCustomDomains`
- `rolling_release` (false): true, or the canary's {deployment, percent}; a promotion is then queued with a 202, and a
  rollback ends the release
- `release_stages` ([]): e.g. [10, 50] makes a promotion start a rolling release
- `rights` (full | deploy | read): deploy allows everything except changing variables
- `token_days` (90): 0 never expires; null is not reported
- `build_seconds` (5): duration of a rebuild
- `redeploy_env` (current | original): which variables a rebuild gets
- `env_page` (100) and `deployments_page` (100): page sizes
- `sensitive_in_pull` (empty | absent)
- `sensitive_policy` (off | on): whether only sensitive variables can be created
- `tells_deployment_env` (false): whether `env/pull/dpl_…` reveals a finished deployment's values
- `hides_production_env` (false): whether the list of variables only counts those of production
- `cron_paths` ([]): the paths of the project's cron jobs

Control actions:

- `push` {project, version, commit?, author?, message?, deployment?, broken?, build_seconds?}
- `remove` {deployment}: it returns 410 afterwards
- `fail_build` {deployment}
- `pause` {project}
- `add_rule` {project, rule, draft?}: add a live or draft routing rule
- `move` {project, deployment}: switch production outside the portal
- `arrive`: finish all running alias jobs now
- `join` {organisation, versions, flags?}: add a customer; supported by every simulator
- `look` {project}
- `deliveries` {webhook}: the webhook's signed deliveries
"""

from rollback_portal.simulators.server.messages import Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, Simulator

from . import (
    account,
    aliases,
    deployments,
    production_switch,
    projects,
    rolling_releases,
    routes,
    variables,
    visits,
    webhooks,
)
from .access import build_error_response, check_request, strip_version_prefix
from .control_actions import CONTROL_ACTIONS
from .seed import build_initial_state, describe_connection

ERROR_CODES = {
    400: "bad_request",
    404: "not_found",
    405: "method_not_allowed",
    428: "precondition_required",
    429: "rate_limited",
    503: "service_unavailable",
}


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Vercel's format. A 429 always includes Retry-After."""
    default_code = "internal_server_error" if error.status >= 500 else "bad_request"
    code = ERROR_CODES.get(error.status, default_code)
    if error.status == 429:
        headers = {
            "retry_after": error.retry_after or "1",
            "x_ratelimit_limit": "100",
            "x_ratelimit_remaining": "0",
        }
        return json_response(429, {"error": {"code": code, "message": error.message}}, **headers)
    if error.retry_after:
        body = {"error": {"code": code, "message": error.message}}
        return json_response(error.status, body, retry_after=error.retry_after)
    return build_error_response(error.status, code, error.message)


SIMULATOR = Simulator(
    slug="vercel",
    routes=Routes().merge(
        account.ROUTES,
        deployments.ROUTES,
        production_switch.ROUTES,
        rolling_releases.ROUTES,
        aliases.ROUTES,
        variables.ROUTES,
        routes.ROUTES,
        webhooks.ROUTES,
        projects.ROUTES,
        visits.ROUTES,
    ),
    build_initial_state=build_initial_state,
    describe_connection=describe_connection,
    error_response=error_response,
    control_actions=CONTROL_ACTIONS,
    normalise_path=strip_version_prefix,
    authorize=check_request,
)

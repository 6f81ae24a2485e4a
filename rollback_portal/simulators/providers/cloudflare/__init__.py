"""Cloudflare simulator: one application, served both as a Worker and as a Pages project.

Settings, with defaults:

- `products` (workers): what the token may use, of workers and pages
- `owner` (account | user) and `token_days` (90): the token's owner and lifetime
- `remaining_requests` (1200): reported when the token is verified
- `domains` ([])
- `stale_fields` ([]): which of Pages' `canonical_deployment` and `aliases` ignore a rollback
- `durable_objects` (false): the Worker has active Durable Objects

The control action `add_release` {version, deploy?, …} stores a release with any of these: `secret` (the name of a
secret that it sets), `triggered_by`, `migration_tag`, and for Pages `environment` and `status`.
"""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, State, World
from rollback_portal.simulators.shared import hosted_app
from rollback_portal.simulators.shared.hosts import HostSimulator, deploy_fix
from rollback_portal.simulators.shared.organisations import DAY
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from . import pages, workers
from .api import ACCOUNT_ID, ACCOUNT_PATH, SLUG, error_response, get_reference, result_response

CREDENTIALS = {"token": "simulated-cloudflare-api-token"}
ROUTES = Routes().merge(workers.ROUTES, pages.ROUTES)


def authorize(world: World, request: Request) -> Response | None:
    """Deny any other token than the simulated one."""
    is_valid = request.bearer_token() == CREDENTIALS["token"]
    return None if is_valid else error_response(ErrorDetails(401, "Authentication error"))


@ROUTES.add("GET", f"{ACCOUNT_PATH}/tokens/verify", "/client/v4/user/tokens/verify")
def verify_token(world: World, request: Request) -> Response:
    """Describe the token, at the endpoint for its kind of owner only."""
    settings = world.settings(SLUG)
    is_account_endpoint = request.path.startswith(ACCOUNT_PATH)
    is_account_token = settings["owner"] == "account"
    if is_account_endpoint != is_account_token:
        return error_response(ErrorDetails(401, "Invalid API Token"), code=1000)
    expires_on = format_iso_millis(world.now() + settings["token_days"] * DAY)
    token = {"id": "ed17574386854bf78a67040be0a770b0", "status": "active", "expires_on": expires_on}
    return result_response(token, ratelimit=f'"default";r={settings["remaining_requests"]};t=300')


def add_release(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: add a release with the fields in `params`, and send it all traffic unless `deploy` is false."""
    app = hosted_app.HostedApp(world, SLUG)
    release = hosted_app.add_release(app.state, params["version"], app.now)
    release.update(params)
    if params.get("deploy", True):
        app.start_rollout({release["number"]: 100}, trigger="deploy")
    return {"reference": get_reference(app, release)}


def seed(state: State) -> None:
    state["simulation"].update(
        products=["workers"],
        owner="account",
        token_days=90,
        remaining_requests=1200,
        domains=[],
        stale_fields=[],
        durable_objects=False,
    )


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=ROUTES,
    settings={"account_id": ACCOUNT_ID, "product": "workers", "name": hosted_app.APP_NAME},
    credentials=CREDENTIALS,
    get_reference=get_reference,
    authorize=authorize,
    error_response=error_response,
    rollout_seconds=0,
    supports_splits=True,
    seed=seed,
    control_actions={"add_release": add_release},
    next_actions={
        "git_deploy": deploy_fix,
        "cli_deploy": deploy_fix,
        "secret_change": workers.change_secret,
    },
    get_traffic=workers.get_traffic,
).build()

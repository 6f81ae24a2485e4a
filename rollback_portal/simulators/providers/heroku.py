"""Simulates Heroku's apps, releases, slugs, config vars and dynos. Each rollout is one Heroku release.

Settings: `has_release_phase`, `dyno_state`, `worker_dyno_count`, `scope`, `remaining_requests`, `maintenance`,
`preboot`, `may_read_features` and `upstream_app`, from which a pipeline promotes the releases. Control action:
`set_config` {variables}, which makes a release with unchanged code.
"""

from __future__ import annotations

import re
from typing import Any
from uuid import UUID

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, State, World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus, add_release
from rollback_portal.simulators.shared.hosts import SITE_PATH, HostMode, HostSimulator, deploy_fix
from rollback_portal.simulators.shared.timestamps import format_iso_millis

SLUG = "heroku"
API_KEY = "HRKU-simulated-token-for-tests"
APP, RELEASE, COPY, BUILD, DYNO = range(1, 6)  # ID namespaces
PREBOOT_SECONDS = 300  # with the boot timeout raised to 3 minutes
STATUS_BY_ROLLOUT = {
    RolloutStatus.IN_PROGRESS: "pending",
    RolloutStatus.SUCCEEDED: "succeeded",
    RolloutStatus.FAILED: "failed",
    RolloutStatus.CANCELLED: "expired",
}
ERROR_ID_BY_STATUS = {401: "unauthorized", 403: "forbidden", 404: "not_found", 422: "invalid_params", 429: "rate_limit"}
routes = Routes()


@routes.add("GET", "/apps")
def list_apps(world: World, request: Request) -> Response:
    return json_response(200, [_serialize_app(HostedApp(world, SLUG), request)])


@routes.add("GET", "/apps/{name}")
def get_app(world: World, request: Request, name: str) -> Response:
    return json_response(200, _serialize_app(_get_app(world, name), request))


@routes.add("GET", "/apps/{name}/features")
def list_features(world: World, request: Request, name: str) -> Response:
    app = _get_app(world, name)
    if not app.settings["may_read_features"]:
        return _build_error(ErrorDetails(403, "You do not have access to this resource."))
    return json_response(200, [{"name": "preboot", "enabled": app.settings["preboot"]}])


@routes.add("GET", "/apps/{name}/releases")
def list_releases(world: World, request: Request, name: str) -> Response:
    """List releases in the order and up to the maximum given in the Range header. Status 206 means there are more."""
    app = _get_app(world, name)
    page_range = request.headers.get("range", "")
    rollouts = app.rollouts if "order=desc" in page_range else app.rollouts[::-1]  # they are kept newest first
    max_match = re.search(r"max=(?P<limit>[0-9]{1,4})", page_range)
    limit = int(max_match["limit"]) if max_match else 200
    return json_response(
        206 if len(rollouts) > limit else 200,
        [_serialize_release(app, rollout) for rollout in rollouts[:limit]],
        oauth_scope=app.settings["scope"] if app.settings["may_write"] else "read",
        ratelimit_remaining=str(app.settings["remaining_requests"]),
    )


@routes.add("GET", "/apps/{name}/releases/{identity}")
def get_release(world: World, request: Request, name: str, identity: str) -> Response:
    app = _get_app(world, name)
    return json_response(200, _serialize_release(app, _find_rollout(app, identity)))


@routes.add("POST", "/apps/{name}/releases")
def create_release(world: World, request: Request, name: str) -> Response:
    """Roll back to the release in the body, or deploy the slug (compiled build) in it with the current config vars."""
    app = _get_app(world, name)
    body = request.json_object()
    # The simulator stores a Heroku release as a "rollout", whose "release" key is the number of the build it deploys.
    if "release" in body:
        target = _find_rollout(app, body["release"])
        if not _is_eligible(app, target):
            return _build_error(ErrorDetails(422, "This release is not eligible for rollback."))
        build_number = target["release"]
        variables = _get_variables(app, target)
        description = f"Rollback to v{target['number']}"
    else:
        build_number = _find_build(app, body.get("slug"))["number"]
        variables = _get_variables(app, app.serving_rollout)
        description = body.get("description", "Deploy")
    rollout = app.start_rollout({build_number: 100})  # percent of traffic
    rollout.update(description=description, variables=variables)
    request.record_effect("release", description=description)
    return json_response(201, _serialize_release(app, rollout))


@routes.add("GET", "/apps/{name}/config-vars", "/apps/{name}/releases/{identity}/config-vars")
def get_config_vars(world: World, request: Request, name: str, identity: str = "") -> Response:
    app = _get_app(world, name)
    if app.settings["scope"] in ("read", "write"):  # these scopes exclude protected data
        return _build_error(ErrorDetails(403, "The scope of this OAuth authorization does not allow access."))
    rollout = _find_rollout(app, identity) if identity else app.serving_rollout
    return json_response(200, _get_variables(app, rollout))


@routes.add("GET", "/apps/{name}/slugs/{slug_id}")
def get_slug(world: World, request: Request, name: str, slug_id: str) -> Response:
    app = _get_app(world, name)
    build = _find_build(app, slug_id)
    process_types = {"web": "make serve"}
    if app.settings["has_release_phase"]:
        process_types["release"] = "make migrate"
    deleted_at = None if build["available"] else format_iso_millis(app.now)
    slug = {"id": slug_id, "commit": build["commit"], "process_types": process_types, "deleted_at": deleted_at}
    return json_response(200, slug)


@routes.add("GET", "/apps/{name}/dynos")
def list_dynos(world: World, request: Request, name: str) -> Response:
    """List the current release's web dynos, even during preboot, and a one-off dyno that runs the first release."""
    app = _get_app(world, name)
    oldest_rollout = app.rollouts[-1]
    web_dyno = ("web", app.settings["dyno_state"], app.serving_rollout)
    web_dynos = [web_dyno] * app.state.get("web_dyno_count", 2)
    worker_dynos = [("worker", "up", app.serving_rollout)] * app.settings.get("worker_dyno_count", 0)
    one_off_dyno = ("run", "up", oldest_rollout)
    dynos = [
        {
            "id": _build_id(DYNO, number),
            "name": f"{process_type}.{number}",
            "type": process_type,
            "state": state,
            "attach_url": None,
            "created_at": format_iso_millis(rollout["ends"]),
            "release": {"id": _get_release_id(rollout), "version": rollout["number"]},
        }
        for number, (process_type, state, rollout) in enumerate([*web_dynos, *worker_dynos, one_off_dyno], start=1)
    ]
    return json_response(200, dynos)


def _get_traffic(app: HostedApp) -> dict[int, float]:
    """Return the percentage of requests by release number. With preboot, the router lags behind the dynos."""
    delay_seconds = PREBOOT_SECONDS if app.settings["preboot"] else 0
    succeeded = [rollout for rollout in app.rollouts if rollout["result"] == RolloutStatus.SUCCEEDED]
    routed = next(rollout for rollout in succeeded if rollout["ends"] + delay_seconds <= app.now)
    return dict(routed["shares"])


def _get_app(world: World, name: str) -> HostedApp:
    if name != APP_NAME:
        raise HttpError(_build_error(ErrorDetails(404, "Couldn't find that app.")))
    return HostedApp(world, SLUG)


def _find_rollout(app: HostedApp, identity: object) -> Record:
    """Return the rollout with this Heroku release ID or version number. Raises HttpError (404)."""
    for rollout in app.rollouts:
        if identity in (_get_release_id(rollout), str(rollout["number"])):
            return rollout
    raise HttpError(_build_error(ErrorDetails(404, "Couldn't find that release.")))


def _find_build(app: HostedApp, slug_id: object) -> Record:
    for release in app.releases:
        if slug_id == _build_id(BUILD, release["number"]):
            return release
    raise HttpError(_build_error(ErrorDetails(404, "Couldn't find that slug.")))


def _build_id(namespace: int, number: int) -> str:
    return str(UUID(int=(number << 96) + namespace, version=4))


def _get_release_id(rollout: Record) -> str:
    is_copy = rollout["trigger"] == "rollback"
    return _build_id(COPY, rollout["number"]) if is_copy else _build_id(RELEASE, rollout["release"])


def _get_variables(app: HostedApp, rollout: Record) -> Record:
    if "variables" in rollout:
        return rollout["variables"]
    return app.get_release(rollout["release"])["variables"]


def _is_eligible(app: HostedApp, rollout: Record) -> bool:
    return app.get_status(rollout) is RolloutStatus.SUCCEEDED and app.get_release(rollout["release"])["available"]


def _serialize_app(app: HostedApp, request: Request) -> Record:
    return {
        "id": _build_id(APP, 1),
        "name": APP_NAME,
        "maintenance": app.settings["maintenance"],
        "team": None,
        "web_url": f"{request.base_url}{SITE_PATH}/",
    }


def _serialize_release(app: HostedApp, rollout: Record) -> Record:
    """Serialize a rollout (one deployment of a build and its config vars) as a Heroku release."""
    build = app.get_release(rollout["release"])  # the shared simulator calls a build a "release"
    reused_build_number = build.get("build")  # set if only the config vars changed
    slug_id = _build_id(BUILD, reused_build_number or build["number"])  # a slug is Heroku's compiled artefact
    original_version = min(other["number"] for other in app.rollouts if other["release"] == build["number"])
    is_rollback = rollout["trigger"] == "rollback"
    upstream_app = app.settings["upstream_app"]
    origin = f"Promote {upstream_app} v{build['number']}" if upstream_app else "Deploy"
    description = f"Rollback to v{original_version}" if is_rollback else f"{origin} {build['commit'][:8]}"
    return {
        "id": _get_release_id(rollout),
        "app": {"id": _build_id(APP, 1), "name": APP_NAME},
        "version": rollout["number"],
        "description": rollout.get("description", description),
        "status": STATUS_BY_ROLLOUT[app.get_status(rollout)],
        "current": rollout is app.serving_rollout,
        "eligible_for_rollback": _is_eligible(app, rollout),
        "slug": {"id": slug_id},
        "artifacts": [{"type": "slug", "id": slug_id}],
        "addon_plan_names": ["heroku-postgresql:essential-0"],
        "created_at": format_iso_millis(rollout["started"]),
        "updated_at": format_iso_millis(rollout["started"]),  # not documented to change after the release phase
        "output_stream_url": None,
        "user": {"id": _build_id(APP, 2), "email": "deploy@example.com"},
    }


def _set_config(world: World, params: dict[str, Any]) -> Record:
    return _release_config(HostedApp(world, SLUG), params["variables"])


def _release_config(app: HostedApp, variables: Record) -> Record:
    """Redeploy the live code with `variables` added to its config vars, and return the new Heroku release."""
    live = app.get_release(app.serving_rollout["release"])
    release = add_release(app.state, live["version"], app.now, broken=live["broken"], **variables)
    # "build" is the number of the release that first compiled this code. Only releases that reuse the code have it.
    release["build"] = live.get("build", live["number"])
    rollout = app.start_rollout({release["number"]: 100}, trigger="deploy")  # percent of traffic
    rollout["description"] = f"Set {', '.join(variables)} config vars"
    return _serialize_release(app, rollout)


def _seed(state: State) -> None:
    state["simulation"].update(
        has_release_phase=False,
        dyno_state="up",
        worker_dyno_count=0,
        scope="write-protected",
        remaining_requests=4500,
        maintenance=False,
        preboot=False,
        may_read_features=True,
        upstream_app="",
    )


def _authorize(world: World, request: Request) -> Response | None:
    if request.bearer_token() != API_KEY:
        return _build_error(ErrorDetails(401, "Invalid credentials provided."))
    if "application/vnd.heroku+json; version=3" not in request.headers.get("accept", ""):
        return _build_error(ErrorDetails(400, "Please specify a version along with Heroku's API MIME type."))
    return None


def _build_error(error: ErrorDetails) -> Response:
    body = {"id": ERROR_ID_BY_STATUS.get(error.status, "error"), "message": error.message}
    return error.to_response(body)


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=routes,
    settings={"app": APP_NAME},
    credentials={"token": API_KEY},
    get_reference=lambda app, release: _build_id(RELEASE, release["number"]),
    authorize=_authorize,
    error_response=_build_error,
    seed=_seed,
    control_actions={"set_config": _set_config},
    next_actions={
        "git_deploy": deploy_fix,
        "cli_deploy": deploy_fix,
        "secret_change": lambda app: _release_config(app, {"API_KEY": "rotated"}),
        "scale_up": lambda app: app.state.update(web_dyno_count=3),
    },
    modes=(HostMode("preboot", lambda app: app.settings.update(preboot=True), delay_seconds=PREBOOT_SECONDS),),
    get_traffic=_get_traffic,
).build()

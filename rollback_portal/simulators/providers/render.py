"""Simulates Render's services, deploys and events.

Settings: `image_tag` ("" for a Git-backed service, "version" for a tag per release, or one tag that all releases
share), `plan` (the instance type, "free"), `auto_deploy_trigger`, `has_deploy_events`, `suspended` and `triggers`
(the trigger that a `deploy` or a `rollback` reports). Control actions:
`scale` {instances}, `reuse_commit` {version} and `deploy_manually`.
"""

from __future__ import annotations

from datetime import datetime

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, State, World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus
from rollback_portal.simulators.shared.hosts import (
    SITE_PATH,
    ExpectedRequests,
    HostMode,
    HostSimulator,
    deploy_fix,
    deploy_fix_unless_held,
)
from rollback_portal.simulators.shared.timestamps import format_iso_millis

SLUG = "render"
SERVICE_ID = "srv-d0shop0simulated0001"
API_KEY = "rnd_simulated0key0for0tests"
STATUS_BY_ROLLOUT = {
    RolloutStatus.IN_PROGRESS: "update_in_progress",
    RolloutStatus.SUCCEEDED: "deactivated",
    RolloutStatus.FAILED: "update_failed",
    RolloutStatus.CANCELLED: "canceled",
}
MAX_FREE_ROLLBACK_DEPTH = 2
routes = Routes()


@routes.add("GET", "/v1/services")
def list_services(world: World, request: Request) -> Response:
    return _paginate(request, "service", [_serialize_service(HostedApp(world, SLUG), request)])


@routes.add("GET", "/v1/services/{service_id}")
def get_service(world: World, request: Request, service_id: str) -> Response:
    return json_response(200, _serialize_service(_get_app(world, service_id), request))


@routes.add("PATCH", "/v1/services/{service_id}")
def update_service(world: World, request: Request, service_id: str) -> Response:
    app = _get_app(world, service_id)
    trigger = request.json_object().get("autoDeployTrigger")
    if trigger not in ("commit", "checksPass", "off"):
        return _build_error(ErrorDetails(400, "invalid autoDeployTrigger"))
    app.state["held"] = trigger == "off"  # "held" means that new releases are not deployed automatically
    if trigger != "off":
        app.settings["auto_deploy_trigger"] = trigger
    request.record_effect("auto_deploy", trigger=trigger)
    return json_response(200, _serialize_service(app, request))


@routes.add("GET", "/v1/services/{service_id}/deploys")
def list_deploys(world: World, request: Request, service_id: str) -> Response:
    app = _get_app(world, service_id)
    return _paginate(request, "deploy", [_serialize_deploy(app, rollout) for rollout in app.rollouts])


@routes.add("POST", "/v1/services/{service_id}/rollback")
def roll_back(world: World, request: Request, service_id: str) -> Response:
    app = _get_app(world, service_id)
    deploy_id = request.json_object().get("deployId")
    target = next((rollout for rollout in app.rollouts if _get_deploy_id(rollout) == deploy_id), None)
    if target is None:
        return _build_error(ErrorDetails(404, "deploy not found"))
    if app.get_status(target) is not RolloutStatus.SUCCEEDED or not app.get_release(target["release"])["available"]:
        return _build_error(ErrorDetails(400, "deploy is not available for rollback"))
    newer_builds = {
        rollout["release"]
        for rollout in app.rollouts
        if rollout["release"] > target["release"] and app.get_status(rollout) is RolloutStatus.SUCCEEDED
    }
    if app.settings["plan"] == "free" and len(newer_builds) > MAX_FREE_ROLLBACK_DEPTH:
        return _build_error(ErrorDetails(400, "deploy is not available for rollback"))
    rollout = app.start_rollout(shares={target["release"]: 100})  # 100% of traffic
    request.record_effect("rollback", deploy=deploy_id)
    return json_response(201, _serialize_deploy(app, rollout))


@routes.add("GET", "/v1/services/{service_id}/events")
def list_events(world: World, request: Request, service_id: str) -> Response:
    """List the events of the requested type since `startTime` (by default an hour ago), newest first."""
    app = _get_app(world, service_id)
    event_type = request.query_param("type")
    start_time = request.query_param("startTime")
    since = datetime.fromisoformat(start_time).timestamp() if start_time else app.now - 3600

    events = []
    if event_type == "deploy_started" and app.settings["has_deploy_events"]:
        events = [(rollout["started"], _serialize_deploy_started(app, rollout)) for rollout in app.rollouts]
    elif event_type == "instance_count_changed":
        events = list(reversed(app.state["scaling_events"]))

    matches = [
        {
            "id": f"evt-{timestamp * 1000:020.0f}",
            "timestamp": format_iso_millis(timestamp),
            "details": details,
            "serviceId": SERVICE_ID,
            "type": event_type,
        }
        for timestamp, details in events
        if timestamp >= since
    ]
    return _paginate(request, "event", matches)


def _get_app(world: World, service_id: str) -> HostedApp:
    if service_id != SERVICE_ID:
        raise HttpError(_build_error(ErrorDetails(404, "service not found")))
    return HostedApp(world, SLUG)


def _paginate(request: Request, key: str, items: list[Record]) -> Response:
    """Return a page in Render's list format, which wraps each item under `key` with a cursor (here, its position)."""
    entries = [{key: item, "cursor": str(position)} for position, item in enumerate(items, start=1)]
    remaining = entries[request.int_query_param("cursor", 0) :]
    limit = request.int_query_param("limit", 20)
    return json_response(200, remaining[:limit])


def _get_reference(app: HostedApp, release: Record) -> str:
    return f"dep-d{release['number']:019}"


def _get_deploy_id(rollout: Record) -> str:
    return f"dep-r{rollout['number']:019}" if rollout["trigger"] == "rollback" else f"dep-d{rollout['release']:019}"


def _serialize_service(app: HostedApp, request: Request) -> Record:
    is_image = bool(app.settings["image_tag"])  # otherwise the service is built from Git
    is_auto_deploy_off = app.state["held"]
    oldest_release = app.releases[-1]
    created_at = format_iso_millis(oldest_release["created"])
    runtime = "image" if is_image else "python"
    source = {"imagePath": f"docker.io/example/{APP_NAME}"} if is_image else {"branch": "main"}
    return source | {
        "id": SERVICE_ID,
        "name": APP_NAME,
        "slug": APP_NAME,
        "type": "web_service",
        "ownerId": "tea-d0simulated000000001",
        "autoDeploy": "no" if is_auto_deploy_off else "yes",
        "autoDeployTrigger": "off" if is_auto_deploy_off else app.settings["auto_deploy_trigger"],
        "createdAt": created_at,
        "updatedAt": created_at,
        "dashboardUrl": f"https://dashboard.render.com/web/{SERVICE_ID}",
        "notifyOnFail": "default",
        "rootDir": "",
        "suspended": "suspended" if app.settings["suspended"] else "not_suspended",
        "suspenders": [],
        "serviceDetails": {
            "env": runtime,
            "runtime": runtime,
            "envSpecificDetails": {"buildCommand": "make", "startCommand": "make serve"},
            "healthCheckPath": "/",
            "numInstances": app.state["instances"],
            "openPorts": [],
            "plan": app.settings["plan"],
            "buildPlan": "starter",
            "region": "frankfurt",
            "url": f"{request.base_url}{SITE_PATH}",
        },
    }


def _serialize_deploy(app: HostedApp, rollout: Record) -> Record:
    release = app.get_release(rollout["release"])
    deploy: Record = {
        "id": _get_deploy_id(rollout),
        "status": "live" if rollout is app.serving_rollout else STATUS_BY_ROLLOUT[app.get_status(rollout)],
        "trigger": app.settings["triggers"].get(rollout["trigger"], rollout["trigger"]),
        "createdAt": format_iso_millis(rollout["started"]),
    }

    # The setting is "" for a Git-backed service, "version" for a tag per release, or else a tag shared by all.
    tag = app.settings["image_tag"]
    if not tag:
        return deploy | {"commit": {"id": release["commit"], "message": f"Release {release['version']}"}}
    pulled_release = release
    if tag == "version":
        tag = release["version"]
    elif rollout["trigger"] == "rollback":
        pulled_release = app.releases[0]  # a rollback pulls by tag, and a tag such as "latest" is the newest image
    return deploy | {"image": {"ref": f"docker.io/example/{APP_NAME}:{tag}", "sha": pulled_release["digest"]}}


def _serialize_deploy_started(app: HostedApp, rollout: Record) -> Record:
    trigger: Record = dict.fromkeys(("firstBuild", "envUpdated", "manual", "deployedByRender", "clearCache"), False)
    trigger["rollback"] = rollout["trigger"] == "rollback"
    if trigger["rollback"]:
        trigger["rollbackTargetDeployId"] = _get_reference(app, app.get_release(rollout["release"]))
    return {"deployId": _get_deploy_id(rollout), "trigger": trigger}


def _scale(world: World, params: dict[str, object]) -> object:
    state = world.state(SLUG)
    details = {"fromInstances": state["instances"], "toInstances": params["instances"]}
    state["scaling_events"].append([world.now(), details])
    state["instances"] = params["instances"]
    return details


def _reuse_commit(world: World, params: dict[str, object]) -> dict[str, object]:
    """Simulate a deploy that only changed variables, by giving the newest release the commit of an earlier one."""
    app = HostedApp(world, SLUG)
    original = next(release for release in app.releases if release["version"] == params["version"])
    app.releases[0]["commit"] = original["commit"]
    return {}


def _deploy_manually(world: World, params: dict[str, object]) -> Record:
    """Deploy the newest commit, which Render does not build while auto-deploy is off."""
    app = HostedApp(world, SLUG)
    return _serialize_deploy(app, app.start_rollout({app.releases[0]["number"]: 100}, "manual"))


def _add_instance(app: HostedApp) -> None:
    """Scale the live deploy. Render starts no new deploy for this."""
    app.state["instances"] += 1


def _seed(state: State) -> None:
    state.update(instances=1, scaling_events=[])
    state["simulation"].update(
        plan="free",
        image_tag="",
        has_deploy_events=True,
        suspended=False,
        auto_deploy_trigger="commit",
        triggers={"deploy": "new_commit"},
    )


def _authorize(world: World, request: Request) -> Response | None:
    return None if request.bearer_token() == API_KEY else _build_error(ErrorDetails(401, "Unauthorized"))


def _build_error(error: ErrorDetails) -> Response:
    return error.to_response({"message": error.message})


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=routes,
    settings={"service_id": SERVICE_ID},
    credentials={"api_key": API_KEY},
    get_reference=_get_reference,
    authorize=_authorize,
    error_response=_build_error,
    supports_holds=True,
    builds_while_held=False,
    reveals_deleted_releases=False,
    seed=_seed,
    control_actions={"scale": _scale, "reuse_commit": _reuse_commit, "deploy_manually": _deploy_manually},
    expected_requests={"rollback": ExpectedRequests(2, "/rollback$")},
    next_actions={
        "git_deploy": deploy_fix_unless_held,
        "cli_deploy": deploy_fix,
        "scale_up": _add_instance,
    },
    modes=(
        HostMode("checks_pass", lambda app: app.settings.update(auto_deploy_trigger="checksPass")),
        HostMode("image", lambda app: app.settings.update(image_tag="version")),
    ),
    get_team_settings=lambda app: {"trigger": app.settings["auto_deploy_trigger"]},
).build()

"""Simulates the Cloud Run Admin API v2 for one service.

The setting `may_act_as` is `iam.serviceAccounts.actAs`, and `has_revision_conflict` fails every update with a permanent
409. The control action `replace_service` deploys a fix from a service definition without `traffic`.
"""

from __future__ import annotations

from collections import Counter
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ControlAction, ErrorDetails, State, World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, add_release
from rollback_portal.simulators.shared.hosts import (
    HostSimulator,
    deploy_fix,
    deploy_fix_unless_held,
    redeploy_newest_release,
)
from rollback_portal.simulators.shared.pagination import Page

from . import auth, resources
from .resources import LATEST, LOCATION, REGION, REVISION, SERVICE

SLUG = "cloud_run"
STATUS_NAMES = {
    400: "INVALID_ARGUMENT",
    401: "UNAUTHENTICATED",
    403: "PERMISSION_DENIED",
    404: "NOT_FOUND",
    409: "ABORTED",
    429: "RESOURCE_EXHAUSTED",
    503: "UNAVAILABLE",
}
routes = Routes()


def build_error_response(error: ErrorDetails) -> Response:
    body = {"code": error.status, "message": error.message, "status": STATUS_NAMES.get(error.status, "INTERNAL")}
    return error.to_response({"error": body})


def _reject(status: int, message: str) -> HttpError:
    return HttpError(build_error_response(ErrorDetails(status, message)))


@routes.add("GET", f"/v2/projects/{auth.PROJECT}/locations/{{region}}/services")
def list_services(world: World, request: Request, region: str) -> Response:
    service = resources.render_service(HostedApp(world, SLUG))
    return json_response(200, {"services": [service]} if region == REGION else {})


@routes.add("GET", f"/v2/{SERVICE}")
def get_service(world: World, request: Request) -> Response:
    return json_response(200, resources.render_service(HostedApp(world, SLUG)))


@routes.add("GET", f"/v2/{SERVICE}/revisions")
def list_revisions(world: World, request: Request) -> Response:
    app = HostedApp(world, SLUG)
    releases = resources.list_releases(app)
    page = Page(releases, request.int_query_param("pageToken", 0), request.int_query_param("pageSize", 100))
    revisions = [resources.render_revision(app, release) for release in page.items]
    next_page = {"nextPageToken": str(page.next_offset)} if page.has_next else {}
    return json_response(200, {"revisions": revisions, **next_page})


@routes.add("GET", f"/v2/{SERVICE}/revisions/{{name}}")
def get_revision(world: World, request: Request, name: str) -> Response:
    app = HostedApp(world, SLUG)
    return json_response(200, resources.render_revision(app, app.get_release(_find_release_number(app, name, 404))))


@routes.add("POST", f"/v2/{SERVICE}:testIamPermissions", mutates=False)
def list_granted_permissions(world: World, request: Request) -> Response:
    may_write = world.settings(SLUG)["may_write"]
    requested = request.json_object().get("permissions", [])
    granted = [name for name in requested if may_write or name.endswith((".get", ".list"))]
    return json_response(200, {"permissions": granted} if granted else {})


@routes.add("PATCH", f"/v2/{SERVICE}")
def update_traffic(world: World, request: Request) -> Response:
    """Validate a new traffic list, and apply it unless the request is a dry run."""
    app = HostedApp(world, SLUG)
    body = request.json_object()
    if not app.settings["may_write"]:
        raise _reject(403, "Permission 'run.services.update' denied.")
    if not app.settings["may_act_as"]:
        raise _reject(403, "Permission 'iam.serviceaccounts.actAs' denied.")
    if request.query_param("updateMask") != "traffic":
        raise _reject(400, "The simulator updates only the traffic.")
    if body.get("etag") not in (None, resources.get_etag(app)):
        raise _reject(409, f"Conflict for resource '{APP_NAME}': the version has changed.")
    if app.settings["has_revision_conflict"]:
        message = f"Revision named '{APP_NAME}-blue' with different configuration already exists."
        return json_response(409, {"error": {"code": 409, "message": message, "status": "ALREADY_EXISTS"}})

    targets = [_parse_target(target) for target in body.get("traffic", [])]
    shares = Counter[int]()  # traffic percentages by release number
    for target in targets:
        if target["type"] == LATEST:
            number = resources.get_latest_ready(app)["number"]
        else:
            number = _find_release_number(app, target["revision"])
        shares[number] += target.get("percent", 0)
    if shares.total() != 100:
        raise _reject(400, f"traffic: Percentages add up to {shares.total()}, not 100.")

    if _is_mutating(request):
        _apply_traffic(app, targets, shares)
        request.record_effect("traffic_updated", traffic=targets)
    metadata = {"@type": "type.googleapis.com/google.cloud.run.v2.Service", **resources.render_service(app)}
    return json_response(200, {"name": f"{LOCATION}/operations/{len(app.rollouts)}", "metadata": metadata})


def _apply_traffic(app: HostedApp, targets: list[dict[str, Any]], percent_by_release: dict[int, int]) -> None:
    """Store the targets' tags, pin the service unless traffic follows the latest revision, and start the rollout."""
    follows_latest = any(target["type"] == LATEST and target.get("percent") for target in targets)
    app.state["held"] = not follows_latest  # pinned: new revisions get no traffic
    # Store the tags without percentages, which the rollout records.
    app.state["tags"] = [dict(target) for target in targets if target.get("tag")]
    for tagged_target in app.state["tags"]:
        tagged_target.pop("percent", None)
    app.start_rollout({number: percent for number, percent in percent_by_release.items() if percent > 0})


def _parse_target(target: dict[str, Any]) -> dict[str, Any]:
    """Return a target with its type by name. The official client sends enums as numbers."""
    names_by_number = {1: LATEST, 2: REVISION}
    raw_type = target.get("type", 0)
    allocation_type = names_by_number.get(raw_type, raw_type)
    expected_type = REVISION if target.get("revision") else LATEST
    if allocation_type != expected_type:
        raise _reject(400, "traffic: A target needs either the type REVISION and a revision, or the type LATEST.")
    return {**target, "type": allocation_type}


def _find_release_number(app: HostedApp, name: str, error_status: int = 400) -> int:
    for release in resources.list_releases(app):
        if resources.get_revision_name(app, release) == name:
            return int(release["number"])
    raise _reject(error_status, f"Revision '{name}' does not exist or is deleted.")


def _is_mutating(request: Request) -> bool:
    return request.method == "PATCH" and request.query_param("validateOnly") != "true"


def _authorize(world: World, request: Request) -> Response | None:
    if request.path == auth.OAUTH_PATH or request.bearer_token() == auth.ACCESS_TOKEN:
        return None
    return build_error_response(ErrorDetails(401, "Request had invalid authentication credentials."))


def _seed(state: State) -> None:
    state["simulation"].update(may_act_as=True, has_revision_conflict=False)
    state["tags"] = [{"type": LATEST, "tag": "preview"}]


def _replace_service(world: World, params: dict[str, object]) -> None:
    app = HostedApp(world, SLUG)
    app.state.update(held=False, tags=[])
    deploy_fix(app)


def _update_template(app: HostedApp) -> None:
    """Create a revision from the service's template, which has the newest revision's image."""
    newest = app.releases[0]
    add_release(app.state, newest["version"], app.now, broken=newest["broken"])
    if not app.state["held"]:
        redeploy_newest_release(app)


def _with_pin(action: ControlAction) -> ControlAction:
    """Wrap a control action so that it also pins the service ("held"): new revisions then get no traffic.

    Cloud Run behaves that way once traffic is routed to revisions by name.
    """

    def pin_and_run(world: World, params: dict[str, object]) -> object:
        world.state(SLUG)["held"] = True
        return action(world, params)

    return pin_and_run


def _with_move_to_latest(set_pinned: ControlAction) -> ControlAction:
    """Wrap the action that pins or unpins traffic, so that unpinning also moves it all to the latest revision."""

    def move_and_run(world: World, params: dict[str, object]) -> object:
        app = HostedApp(world, SLUG)
        all_to_latest = {resources.get_latest_ready(app)["number"]: 100}  # percentages by release number
        is_unpinning = not params["held"]
        if is_unpinning and app.serving != all_to_latest:
            app.start_rollout(all_to_latest)
        return set_pinned(world, params)

    return move_and_run


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=routes.merge(auth.routes),
    settings={"project_id": auth.PROJECT, "region": REGION, "service": APP_NAME},
    credentials={"google_credentials": auth.KEY_FILE},
    get_reference=resources.get_revision_name,
    authorize=_authorize,
    error_response=build_error_response,
    supports_splits=True,
    supports_holds=True,
    seed=_seed,
    control_actions={"replace_service": _replace_service},
    get_team_settings=lambda app: {"tags": app.state["tags"]},
    next_actions={
        "cli_deploy": deploy_fix_unless_held,
        "secret_change": _update_template,
        "scale_up": _update_template,
    },
    mutates=_is_mutating,
).build()
SIMULATOR.control_actions.update(
    switch=_with_pin(SIMULATOR.control_actions["switch"]),
    split=_with_pin(SIMULATOR.control_actions["split"]),
    hold=_with_move_to_latest(SIMULATOR.control_actions["hold"]),
)

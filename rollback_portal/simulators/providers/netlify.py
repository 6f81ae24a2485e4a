"""Netlify simulator: one site, its deploys, and the restore, lock and unlock endpoints.

The setting `restore_when_locked` (publish | reject | ignore) is what a restore does while a deploy is locked.

Control actions, besides the shared ones:

- `add_deploy` {version, context?, state?}: a deploy that is not published, such as a preview or a running build
- `finish_build_after_restore` {version}: a production build finishes right after the next restore
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, add_release
from rollback_portal.simulators.shared.hosts import (
    ExpectedRequests,
    HostSimulator,
    NextActionFailedError,
    deploy_fix,
    deploy_fix_unless_held,
)
from rollback_portal.simulators.shared.pagination import get_numbered_page
from rollback_portal.simulators.shared.timestamps import format_iso_millis

SLUG = "netlify"
SITE_ID = "3970e0fe-8564-4903-9a55-c5f8de49fb8b"
CREDENTIALS = {"token": "nfp_simulated0netlify0token"}
ROUTES = Routes()


def get_reference(app: HostedApp, release: Record) -> str:
    """Return a deploy ID: 24 hexadecimal digits."""
    return str(release["digest"][-24:])


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Netlify's format."""
    return error.to_response({"code": error.status, "message": error.message})


def authorize(world: World, request: Request) -> Response | None:
    """Deny any other token than the simulated one."""
    is_valid = request.bearer_token() == CREDENTIALS["token"]
    return None if is_valid else error_response(ErrorDetails(401, "Access Denied"))


@ROUTES.add("GET", "/api/v1/sites")
def list_sites(world: World, request: Request) -> Response:
    return json_response(200, _paginate(request, [_render_site(HostedApp(world, SLUG), request)]))


@ROUTES.add("GET", "/api/v1/sites/{site_id}")
def get_site(world: World, request: Request, site_id: str) -> Response:
    return json_response(200, _render_site(_get_app(world, site_id), request))


@ROUTES.add("GET", "/api/v1/sites/{site_id}/deploys")
def list_deploys(world: World, request: Request, site_id: str) -> Response:
    app = _get_app(world, site_id)
    deploys = [_render_deploy(app, release, request) for release in app.releases if release["available"]]
    if request.query_param("production") == "true":
        deploys = [deploy for deploy in deploys if deploy["context"] == "production"]
    return json_response(200, _paginate(request, deploys))


@ROUTES.add("POST", "/api/v1/sites/{site_id}/deploys/{deploy_id}/restore")
def restore_deploy(world: World, request: Request, site_id: str, deploy_id: str) -> Response:
    app = _get_app(world, site_id)
    release = _get_release(app, deploy_id)
    if app.state["held"] and app.settings["restore_when_locked"] == "reject":
        return error_response(ErrorDetails(422, "The published deploy is locked"))
    if app.state["held"] and app.settings["restore_when_locked"] == "ignore":
        return json_response(201, _render_deploy(app, release, request))
    app.start_rollout(shares={release["number"]: 100})  # all traffic
    request.record_effect("restore", deploy=deploy_id)

    # Simulate a production build that finishes right after the restore, if a test scheduled one.
    scheduled_version = app.state.pop("next_build", None)
    if scheduled_version:
        build = add_release(app.state, scheduled_version, app.now)
        is_publishing_locked = app.state["held"]  # a locked site builds, but does not publish
        if not is_publishing_locked:
            app.start_rollout(shares={build["number"]: 100}, trigger="deploy")
    return json_response(201, _render_deploy(app, release, request))


@ROUTES.add("POST", "/api/v1/deploys/{deploy_id}/lock")
def lock_deploy(world: World, request: Request, deploy_id: str) -> Response:
    """Lock the deploy if it is the published one. Netlify documents no effect for any other."""
    app = HostedApp(world, SLUG)
    release = _get_release(app, deploy_id)
    if release["number"] in app.serving:
        app.state["held"] = True  # locked: new builds are not published automatically
    request.record_effect("lock", deploy=deploy_id)
    return json_response(200, _render_deploy(app, release, request))


@ROUTES.add("POST", "/api/v1/deploys/{deploy_id}/unlock")
def unlock_deploy(world: World, request: Request, deploy_id: str) -> Response:
    """Unlock the deploy if it is the published one, so that new builds are published automatically again."""
    app = HostedApp(world, SLUG)
    release = _get_release(app, deploy_id)
    if release["number"] in app.serving:
        app.state["held"] = False  # whether the published deploy is locked
    request.record_effect("unlock", deploy=deploy_id)
    return json_response(200, _render_deploy(app, release, request))


def add_deploy(world: World, params: dict[str, Any]) -> dict[str, object]:
    app = HostedApp(world, SLUG)
    release = add_release(app.state, params["version"], app.now)
    release.update(context=params.get("context", "production"), status=params.get("state", "ready"))
    return {"reference": get_reference(app, release)}


def finish_build_after_restore(world: World, params: dict[str, object]) -> dict[str, object]:
    world.state(SLUG)["next_build"] = params["version"]
    return {}


def deploy_from_cli(app: HostedApp) -> None:
    """Run `netlify deploy --prod` without a terminal, where it cannot ask whether to unlock the site."""
    if app.state["held"]:
        raise NextActionFailedError("The published deploy is locked.")
    deploy_fix(app)


def change_secret(app: HostedApp) -> None:
    """Store a variable for later builds. Netlify starts no deploy for this."""
    app.state["variables"] = {"API_KEY": "simulated-key-3"}


def _get_app(world: World, site_id: str) -> HostedApp:
    if site_id != SITE_ID:
        raise HttpError(error_response(ErrorDetails(404, "Not Found")))
    return HostedApp(world, SLUG)


def _get_release(app: HostedApp, deploy_id: str) -> Record:
    for release in app.releases:
        if release["available"] and get_reference(app, release) == deploy_id:
            return release
    raise HttpError(error_response(ErrorDetails(404, "Not Found")))


def _paginate(request: Request, records: list[Record]) -> Sequence[Record]:
    size = request.int_query_param("per_page", 100)
    return get_numbered_page(records, request.int_query_param("page", 1), size).items


def _render_site(app: HostedApp, request: Request) -> Record:
    return {
        "id": SITE_ID,
        "name": APP_NAME,
        "account_name": "Motion Mavericks",
        "ssl_url": f"{request.base_url}/_site",
        "published_deploy": _render_deploy(app, app.get_release(app.serving_rollout["release"]), request),
    }


def _render_deploy(app: HostedApp, release: Record, request: Request) -> Record:
    """Return a release as Netlify's deploy object."""
    rollout = next((rollout for rollout in app.rollouts if rollout["release"] == release["number"]), None)
    is_publishing_locked = app.state["held"]  # Netlify shows this lock on the deploy that serves traffic
    is_locked = is_publishing_locked and release["number"] in app.serving
    return {
        "id": get_reference(app, release),
        "site_id": SITE_ID,
        "state": release.get("status", "ready"),
        "context": release.get("context", "production"),
        "title": release["version"],
        "branch": "main",
        "commit_ref": release["commit"],
        "created_at": format_iso_millis(release["created"]),
        "published_at": format_iso_millis(rollout["started"]) if rollout else None,
        "locked": True if is_locked else None,
        "links": {"permalink": f"{request.base_url}/_site/{get_reference(app, release)}"},
    }


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=ROUTES,
    settings={"site_id": SITE_ID},
    credentials=CREDENTIALS,
    get_reference=get_reference,
    authorize=authorize,
    error_response=error_response,
    rollout_seconds=0,
    supports_holds=True,
    seed=lambda state: state["simulation"].update(restore_when_locked="publish"),
    expected_requests={"rollback": ExpectedRequests(2, "/lock$")},
    control_actions={"add_deploy": add_deploy, "finish_build_after_restore": finish_build_after_restore},
    next_actions={
        "git_deploy": deploy_fix_unless_held,
        "cli_deploy": deploy_from_cli,
        "secret_change": change_secret,
    },
).build()

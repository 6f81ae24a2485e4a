"""The Pages routes: projects, deployments and rollback."""

from __future__ import annotations

from collections.abc import Sequence

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record
from rollback_portal.simulators.shared.pagination import get_numbered_page
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .api import ACCOUNT_PATH, get_app, get_reference, get_release, result_response

ROUTES = Routes()
PROJECTS_PATH = f"{ACCOUNT_PATH}/pages/projects"
PROJECT_ID = "7b162ea7-7367-4d67-bcde-1160995d5a10"
DEPLOYMENT_CONFIG = {
    "always_use_latest_compatibility_date": False,
    "build_image_major_version": 3,
    "compatibility_date": "2026-01-01",
    "compatibility_flags": [],
    "fail_open": True,
    "usage_model": "standard",
}
SOURCE_CONFIG = {
    "deployments_enabled": True,
    "owner": "example",
    "owner_id": "1",
    "path_excludes": [],
    "path_includes": ["*"],
    "pr_comments_enabled": True,
    "preview_branch_excludes": [],
    "preview_branch_includes": ["*"],
    "preview_deployment_setting": "all",
    "production_branch": "main",
    "production_deployments_enabled": True,
    "repo_id": "1",
    "repo_name": APP_NAME,
}


@ROUTES.add("GET", PROJECTS_PATH)
def list_projects(world: World, request: Request) -> Response:
    return result_response(_paginate(request, [_render_project(get_app(world, "pages"), request)], 10))


@ROUTES.add("GET", f"{PROJECTS_PATH}/{{name}}")
def get_project(world: World, request: Request, name: str) -> Response:
    return result_response(_render_project(get_app(world, "pages", name), request))


@ROUTES.add("GET", f"{PROJECTS_PATH}/{{name}}/deployments")
def list_deployments(world: World, request: Request, name: str) -> Response:
    app = get_app(world, "pages", name)
    deployments = [_render_deployment(app, release, request) for release in app.releases if release["available"]]
    if environment := request.query_param("env"):
        deployments = [entry for entry in deployments if entry["environment"] == environment]
    return result_response(_paginate(request, deployments, max_size=25))


@ROUTES.add("POST", f"{PROJECTS_PATH}/{{name}}/deployments/{{deployment_id}}/rollback")
def roll_back(world: World, request: Request, name: str, deployment_id: str) -> Response:
    app = get_app(world, "pages", name)
    release = get_release(app, deployment_id)
    environment = release.get("environment", "production")
    status = release.get("status", "success")
    if environment != "production" or status != "success":
        raise MalformedRequestError("You can only roll back to a successful production deployment.")
    app.start_rollout({release["number"]: 100})
    request.record_effect("rollback", deployment=deployment_id)
    return result_response(_render_deployment(app, release, request))


def _paginate(request: Request, records: list[Record], max_size: int) -> Sequence[Record]:
    size = request.int_query_param("per_page", max_size)
    number = request.int_query_param("page", 1)
    if size > max_size:
        raise MalformedRequestError("Invalid list options provided.")
    return get_numbered_page(records, number, size).items


def _get_reported_release(app: HostedApp, field: str) -> Record:
    """Return the release that this field of the API shows as live."""
    return app.releases[0] if field in app.settings["stale_fields"] else app.get_release(app.serving_rollout["release"])


def _render_project(app: HostedApp, request: Request) -> Record:
    return {
        "id": PROJECT_ID,
        "created_on": format_iso_millis(app.releases[-1]["created"]),
        "deployment_configs": {"preview": DEPLOYMENT_CONFIG, "production": DEPLOYMENT_CONFIG},
        "framework": "",
        "framework_version": "",
        "preview_script_name": "pages-worker--1-preview",
        "production_script_name": "pages-worker--1-production",
        "name": APP_NAME,
        "domains": app.settings["domains"],
        "production_branch": "main",
        "canonical_deployment": _render_deployment(app, _get_reported_release(app, "canonical_deployment"), request),
        "latest_deployment": _render_deployment(app, app.releases[0], request),
    }


def _render_deployment(app: HostedApp, release: Record, request: Request) -> Record:
    reference = get_reference(app, release)
    created = format_iso_millis(release["created"])
    source = {"branch": "main", "commit_hash": release["commit"], "commit_message": f"Release {release['version']}"}
    variables = {key: {"type": "plain_text", "value": value} for key, value in release["variables"].items()}
    secrets = {}
    if "secret" in release:
        secret_name = release["secret"]
        secrets[secret_name] = {"type": "secret_text", "value": ""}  # a secret's value is never returned
    status = release.get("status", "success")
    stage = {"name": "deploy", "status": status, "started_on": created, "ended_on": created}
    domains = app.settings["domains"] if release == _get_reported_release(app, "aliases") else []
    return {
        "id": reference,
        "aliases": [f"https://{domain}" for domain in domains] or None,
        "short_id": reference[:8],
        "project_id": PROJECT_ID,
        "project_name": APP_NAME,
        "environment": release.get("environment", "production"),
        "url": f"{request.base_url}/_site/{reference}",
        "created_on": created,
        "modified_on": created,
        "is_skipped": status == "skipped",
        "latest_stage": stage,
        "stages": [stage],
        "build_config": {},
        "source": {"type": "github", "config": SOURCE_CONFIG},
        "deployment_trigger": {"type": "github:push", "metadata": {**source, "commit_dirty": False}},
        "env_vars": {**variables, **secrets},
    }

"""Release and deploy routes."""

from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

from .account import RELEASE_SCOPES, get_project_slug, require_organisation, require_scope, serialize_project
from .seed import build_deploy, build_release

ROUTES = Routes()
RELEASE_READ_SCOPES = (*RELEASE_SCOPES, "project:read")
RELEASES_PATH = "/api/0/organizations/{organization}/releases/"
RELEASE_PATH = RELEASES_PATH + "{version}/"
PROJECT_RELEASES_PATH = "/api/0/projects/{organization}/{name}/releases/"


@ROUTES.add("POST", RELEASES_PATH, PROJECT_RELEASES_PATH)
def create_release(world: World, request: Request, organization: str, name: str = "") -> Response:
    """Create a release. Returns 201, or 208 if it already exists."""
    require_organisation(world, request, organization)
    require_scope(world, *RELEASE_SCOPES)
    body = request.json_object()
    version = body.get("version")
    if not isinstance(version, str) or not _is_valid_version(version):
        message = "Invalid release version" if version else "This field is required."
        return json_response(400, {"version": [message]})
    projects = body.get("projects")
    if not projects and name:  # the project is named in the URL
        projects = [name]
    if not projects or any(project != get_project_slug(organization) for project in projects):
        return json_response(400, {"projects": ["Invalid project ids or slugs"]})

    releases = world.state("sentry")["releases"][organization]
    already_exists = version in releases
    if not already_exists:
        releases[version] = build_release(version, projects[0], world.now())
        request.record_effect("release", version=version)
    elif body.get("ref") and body["ref"] != releases[version]["ref"]:
        request.record_effect("release_changed", version=version)
    _update_fields(releases[version], body)
    return json_response(208 if already_exists else 201, serialize_release(organization, releases[version]))


def _is_valid_version(version: str) -> bool:
    return len(version) <= 200 and version.strip(" .") != ""


@ROUTES.add("GET", RELEASES_PATH, PROJECT_RELEASES_PATH)
def list_releases(world: World, request: Request, organization: str, name: str = "") -> Response:
    """Return a page of releases, newest first. `name`, the project slug in one of the routes, is ignored."""
    require_organisation(world, request, organization)
    require_scope(world, *RELEASE_READ_SCOPES)
    query = request.query_param("query")
    matches = [
        record for record in world.state("sentry")["releases"][organization].values() if query in record["version"]
    ]
    return paginated_response(world, request, [serialize_release(organization, record) for record in reversed(matches)])


@ROUTES.add("GET", RELEASE_PATH, "/api/0/projects/{organization}/{name}/releases/{version}/")
def get_release(world: World, request: Request, organization: str, version: str, name: str = "") -> Response:
    return json_response(
        200, serialize_release(organization, _get_release_or_404(world, request, organization, version))
    )


@ROUTES.add("PUT", RELEASE_PATH, "/api/0/projects/{organization}/{name}/releases/{version}/")
def update_release(world: World, request: Request, organization: str, version: str, name: str = "") -> Response:
    """Update a release's date, ref, URL or status."""
    record = _get_release_or_404(world, request, organization, version)
    require_scope(world, *RELEASE_SCOPES)
    _update_fields(record, request.json_object())
    request.record_effect("release_changed", version=version)
    return json_response(200, serialize_release(organization, record))


@ROUTES.add("DELETE", RELEASE_PATH, "/api/0/projects/{organization}/{name}/releases/{version}/")
def delete_release(world: World, request: Request, organization: str, version: str, name: str = "") -> Response:
    _get_release_or_404(world, request, organization, version)
    require_scope(world, *RELEASE_SCOPES)
    del world.state("sentry")["releases"][organization][version]
    request.record_effect("release_deleted", version=version)
    return empty_response(204)


@ROUTES.add("POST", RELEASE_PATH + "deploys/")
def create_deploy(world: World, request: Request, organization: str, version: str) -> Response:
    """Add a deploy to a release. Duplicates are not detected."""
    release_record = _get_release_or_404(world, request, organization, version)
    require_scope(world, *RELEASE_SCOPES)
    body = request.json_object()
    environment = body.get("environment")
    name = body.get("name") or ""
    if not isinstance(environment, str) or not 0 < len(environment) <= 64 or len(name) > 64:
        return json_response(400, {"environment": ["This field is required and has at most 64 characters."]})

    releases = world.state("sentry")["releases"][organization].values()
    deploy_count = sum(len(record["deploys"]) for record in releases)
    deploy_id = 1000 + deploy_count  # above the IDs of the seeded deploys
    optional_fields = {
        field: body[field] for field in ("name", "url", "dateStarted", "dateFinished") if body.get(field)
    }
    new_deploy = build_deploy(deploy_id, environment, world.now(), **optional_fields)
    release_record["deploys"].append(new_deploy)
    request.record_effect("deploy", version=version, environment=environment)
    return json_response(201, new_deploy)


@ROUTES.add("GET", RELEASE_PATH + "deploys/")
def list_deploys(world: World, request: Request, organization: str, version: str) -> Response:
    """Return a page of a release's deploys, newest first."""
    release = _get_release_or_404(world, request, organization, version)
    return paginated_response(world, request, list(reversed(release["deploys"])))


def serialize_release(organization: str, record: dict[str, Any]) -> dict[str, object]:
    latest_deploy = record["deploys"][-1] if record["deploys"] else None
    package, _, version_number = record["version"].rpartition("@")
    project_fields = serialize_project(organization)
    return {
        **{name: value for name, value in record.items() if name not in ("deploys", "projects")},
        "shortVersion": record["version"],
        "versionInfo": {
            "package": package or None,
            "version": {"raw": version_number},
            "description": version_number,
            "buildHash": None,
        },
        "newGroups": 0,
        "commitCount": 0,
        "authors": [],
        "owner": None,
        "data": {},
        "firstEvent": None,
        "lastEvent": None,
        "lastCommit": None,
        "deployCount": len(record["deploys"]),
        "lastDeploy": latest_deploy,
        "projects": [{**project_fields, "id": int(project_fields["id"]), "newGroups": 0, "hasHealthData": True}],
    }


def paginated_response(world: World, request: Request, items: Sequence[object]) -> Response:
    """Return one page of `items`, with previous and next cursors in the `Link` header."""
    max_page_size = world.settings("sentry")["page"]
    page_size = min(request.int_query_param("per_page", 100), max_page_size)
    cursor = request.query_param("cursor") or "0:0:0"  # value:offset:is_previous
    page = Page(items, int(cursor.split(":")[1]), page_size)
    previous_link = _format_link(request, "previous", f"0:{page.previous_offset}:1", has_results=page.offset > 0)
    next_link = _format_link(request, "next", f"0:{page.next_offset}:0", has_results=page.has_next)
    return json_response(200, page.items, link=f"{previous_link}, {next_link}")


def _format_link(request: Request, relation: str, cursor: str, *, has_results: bool) -> str:
    url = f"{request.base_url}{request.original_path}?cursor={cursor}"
    results = "true" if has_results else "false"
    return f'<{url}>; rel="{relation}"; results="{results}"; cursor="{cursor}"'


def _update_fields(record: dict[str, Any], body: dict[str, object]) -> None:
    for field in ("ref", "url", "dateReleased", "status"):
        if body.get(field):
            record[field] = body[field]


def _get_release_or_404(world: World, request: Request, organization: str, version: str) -> dict[str, Any]:
    require_organisation(world, request, organization)
    require_scope(world, *RELEASE_READ_SCOPES)
    record: dict[str, Any] | None = world.state("sentry")["releases"][organization].get(version)
    if record is None:
        raise HttpError(json_response(404, {"detail": "The requested resource does not exist"}))
    return record

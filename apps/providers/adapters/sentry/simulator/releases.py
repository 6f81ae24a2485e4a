"""Release and deploy routes."""

from collections.abc import Sequence
from typing import Any

from apps.providers.simulation.messages import HttpError, Request, Response, empty_response, json_response
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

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
    projects = body.get("projects") or ([name] if name else [])
    if not isinstance(version, str) or not version or len(version) > 200 or version.strip(" .") == "":
        message = "Invalid release version" if version else "This field is required."
        return json_response(400, {"version": [message]})
    if not projects or set(projects) - {get_project_slug(organization)}:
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


@ROUTES.add("GET", RELEASES_PATH, PROJECT_RELEASES_PATH)
def list_releases(world: World, request: Request, organization: str, name: str = "") -> Response:
    """Return a page of releases, newest first."""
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
    if not isinstance(environment, str) or not 0 < len(environment) <= 64 or len(body.get("name") or "") > 64:
        return json_response(400, {"environment": ["This field is required and has at most 64 characters."]})
    deploy_id = 1000 + sum(
        len(record["deploys"]) for record in world.state("sentry")["releases"][organization].values()
    )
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
    return paginated_response(
        world, request, list(reversed(_get_release_or_404(world, request, organization, version)["deploys"]))
    )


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
    page_size = min(request.int_query_param("per_page", 100), world.settings("sentry")["page"])
    offset = int((request.query_param("cursor") or "0:0:0").split(":")[1])
    link_prefix = f"<{request.base_url}{request.original_path}?cursor="
    previous_cursor, next_cursor = f"0:{max(0, offset - page_size)}:1", f"0:{offset + page_size}:0"
    has_more = str(len(items) > offset + page_size).lower()
    link = (
        f'{link_prefix}{previous_cursor}>; rel="previous"; results="{str(offset > 0).lower()}"; '
        f'cursor="{previous_cursor}", '
        f'{link_prefix}{next_cursor}>; rel="next"; results="{has_more}"; cursor="{next_cursor}"'
    )
    return json_response(200, items[offset : offset + page_size], link=link)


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

"""Authentication, errors, lookups and serializers for the Lighthouse CI simulator."""

import base64

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .seed import Build, Project

PLAIN_TEXT_HEADERS = {"content-type": "text/plain; charset=utf-8"}


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error response as Express does: plain text for 404, otherwise a JSON message."""
    if error.status == 404:
        return Response(404, b"Not Found", PLAIN_TEXT_HEADERS)
    return error.to_response({"message": error.message})


def build_not_found_error() -> HttpError:
    return HttpError(Response(404, b"Not Found", PLAIN_TEXT_HEADERS))


def build_validation_error(message: str) -> HttpError:
    """Return the 422 error for data that the storage layer rejects."""
    return HttpError(json_response(422, {"message": message}))


def authenticate(world: World, request: Request) -> Response | None:
    """Require basic authentication if a password is set. The health endpoint is public."""
    password = world.settings("lighthouse")["password"]
    if not password or request.path == "/healthz":
        return None
    basic_auth = base64.b64encode(f"lhci:{password}".encode()).decode()
    if request.headers.get("authorization") == f"Basic {basic_auth}":
        return None
    return Response(401, b"", {"www-authenticate": "Basic"})


def require_project(world: World, key: str) -> Project:
    """Return the project by ID or `slug:…`. Aborts with 404 otherwise."""
    for project in world.state("lighthouse")["projects"].values():
        if key in (project["id"], f"slug:{project['slug']}"):
            return project
    raise build_not_found_error()


def require_build(project: Project, build_id: str) -> Build:
    """Return the project's build by ID. Aborts with 404 otherwise."""
    for build in project["builds"]:
        if build["id"] == build_id:
            return build
    raise build_not_found_error()


def serialize_project(project: Project, *, include_token: bool = False) -> dict[str, object]:
    """Serialize a project. Its build token is included only for a caller that already sent it."""
    public_fields = ("id", "slug", "name", "baseBranch", "externalUrl")
    return {
        **{name: value for name, value in project.items() if name in public_fields},
        "token": project["token"] if include_token else "",
        "adminToken": "",
    }


def serialize_build(project: Project, build: Build) -> dict[str, object]:
    timestamp = format_iso_millis(build["at"])
    return {
        "id": build["id"],
        "projectId": project["id"],
        "lifecycle": build["lifecycle"],
        "hash": build["hash"],
        "branch": build["branch"],
        "commitMessage": build["message"],
        "author": build["author"],
        "avatarUrl": "",
        "ancestorHash": build["ancestor"],
        "externalBuildUrl": "",
        "runAt": timestamp,
        "committedAt": timestamp,
        "ancestorCommittedAt": timestamp,
        "createdAt": timestamp,
        "updatedAt": timestamp,
    }

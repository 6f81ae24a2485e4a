"""Authentication, errors, and project and issue lookup for the Jira simulator."""

import base64
import binascii
from datetime import UTC, datetime
from typing import Any

from rollback_portal.simulators.server import messages
from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World

Project = dict[str, Any]


class JiraApiError(messages.HttpError):
    """Aborts the request with an error response in Jira's format."""

    def __init__(self, status: int, *error_messages: str, **field_errors: str) -> None:
        super().__init__(json_response(status, {"errorMessages": list(error_messages), "errors": field_errors}))


def build_error_response(error: ErrorDetails) -> Response:
    """Return a request-level error response in Jira's format."""
    return error.to_response({"errorMessages": [error.message], "errors": {}})


def get_token_owner(world: World, request: Request) -> dict[str, Any] | None:
    """Return the token's owner, or None. Cloud (v3) uses basic authentication, Data Center (v2) a bearer token."""
    scheme, _, credentials = request.headers.get("authorization", "").partition(" ")
    tokens = world.state("jira")["tokens"]
    if request.path.startswith("/rest/api/2/"):
        return tokens.get(credentials) if scheme == "Bearer" else None
    try:
        email, _, token = base64.b64decode(credentials, validate=True).decode().partition(":")
    except binascii.Error, UnicodeDecodeError:
        return None
    owner = tokens.get(token)
    if scheme != "Basic" or not owner:
        return None
    return owner if owner["email"] == email else None


def authenticate(world: World, request: Request) -> Response | None:
    """Reject unknown credentials, and writes with read-only permissions."""
    if get_token_owner(world, request) is None:
        return json_response(
            401, {"message": "Client must be authenticated to access this resource.", "status-code": 401}
        )
    if request.method != "GET" and world.settings("jira")["rights"] == "read":
        return json_response(403, {"errorMessages": ["You do not have the permission to do this."], "errors": {}})
    return None


def require_project(world: World, request: Request, key: str = "") -> Project:
    """Return the caller's project. Raises JiraApiError (404) if `key` identifies a different one."""
    owner = get_token_owner(world, request) or {}
    project: Project = world.state("jira")["projects"][owner["project"]]
    if key and key.upper() not in (project["key"], project["id"]):
        raise JiraApiError(404, f"No project could be found with key '{key}'.")
    return project


def require_issue(world: World, request: Request, issue_key: str) -> dict[str, Any]:
    """Return the issue with this key. Raises JiraApiError (404)."""
    project = require_project(world, request)
    project_key, _, number = issue_key.rpartition("-")
    if project_key.upper() != project["key"] or number not in project["issues"]:
        raise JiraApiError(404, "Issue does not exist or you do not have permission to see it.")
    return project["issues"][number]


def is_cloud_request(request: Request) -> bool:
    """Return True for requests to the Cloud API (v3), which uses ADF documents."""
    return request.path.startswith("/rest/api/3/")


def format_timestamp(epoch: float | None) -> str | None:
    return datetime.fromtimestamp(epoch, UTC).strftime("%Y-%m-%dT%H:%M:%S.000+0000") if epoch is not None else None

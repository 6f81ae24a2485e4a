"""Authentication, resource lookup and error responses for the Vercel simulator."""

import re

from rollback_portal.simulators.server import messages
from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import traffic
from rollback_portal.simulators.shared.vercel_records import Deployment, Project, Team

VERSION_PREFIX_RE = re.compile(r"^/v\d+(?=/)")


class VercelApiError(messages.HttpError):
    """Raised by a handler to return an error response in Vercel's format."""

    def __init__(self, status: int, code: str, message: str, **extra: object) -> None:
        super().__init__(build_error_response(status, code, message, **extra))


def build_error_response(status: int, code: str, message: str, **extra: object) -> Response:
    """Build an error response in Vercel's format: `{"error": {"code", "message", …}}`."""
    return json_response(status, {"error": {"code": code, "message": message, **extra}})


def strip_version_prefix(path: str) -> str:
    """Remove a prefix such as `/v9`. All versions of an endpoint behave the same."""
    return VERSION_PREFIX_RE.sub("", path)


def check_request(world: World, request: Request) -> Response | None:
    """Reject a missing or unknown token, another team's scope, or a write that the token may not make.

    Side effect: finishes any builds that are due.
    """
    state = world.state("vercel")
    traffic.finish_builds(state, world.now_ms())
    token = request.bearer_token()
    if not token:
        return build_error_response(401, "missing_token", "No authentication token was sent.", missingToken=True)
    team_id = state["tokens"].get(token)
    if team_id is None:
        return build_error_response(403, "forbidden", "Not authorized", invalidToken=True)
    team = state["teams"][team_id]
    requested_team = request.query_param("teamId") or request.query_param("slug")
    if requested_team not in ("", team["id"], team["slug"]):
        return build_error_response(403, "forbidden", "Not authorized: the token has no access to this team.")

    if request.method in ("GET", "HEAD"):
        return None
    access_level = state["simulation"]["rights"]
    if access_level == "read":
        return build_error_response(403, "forbidden", "You don't have permission to create the resource.")
    if access_level == "deploy" and "/env" in request.path:
        return build_error_response(403, "forbidden", "You don't have permission to change the Environment Variable.")
    return None


def get_authenticated_team(world: World, request: Request) -> Team:
    """Return the team that owns the request's token, which `check_request` has already validated."""
    state = world.state("vercel")
    team_id = state["tokens"][request.bearer_token()]
    return state["teams"][team_id]


def require_project(world: World, request: Request, id_or_name: str) -> Project:
    """Return the project by ID or name, after applying any traffic switch that is due. Raises a 404 error."""
    team = get_authenticated_team(world, request)
    for project in world.state("vercel")["projects"].values():
        if project["accountId"] == team["id"] and id_or_name in (project["id"], project["name"]):
            traffic.apply_due_moves(project, world.now_ms())
            return project
    raise VercelApiError(404, "not_found", "Project not found", id=id_or_name)


def require_deployment(world: World, request: Request, id_or_url: str) -> Deployment:
    """Return the deployment by ID or URL. Raises a 404 error, or 410 if it was deleted."""
    team = get_authenticated_team(world, request)
    for deployment in world.state("vercel")["deployments"].values():
        if deployment["team"] == team["id"] and id_or_url in (deployment["id"], deployment["url"]):
            if deployment["removed"]:
                raise VercelApiError(410, "deployment_deleted", "The deployment has been deleted.", id=id_or_url)
            return deployment
    raise VercelApiError(404, "not_found", "Deployment not found", id=id_or_url)

"""Authentication, rate limiting and error responses for the Supabase simulator."""

import re
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response
from rollback_portal.simulators.server.world import ErrorDetails, World

from .restoring import Project, apply_finished_restore

MINUTE = 60
DEFAULT_RATE_LIMIT = 120


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Supabase's format."""
    return error.to_response({"message": error.message})


def api_error(status: int, message: str) -> HttpError:
    """Wrap an error response in an exception that handlers can raise."""
    return HttpError(error_response(ErrorDetails(status, message)))


def check_request(world: World, request: Request) -> Response | None:
    """Return 401 for an unknown token, 429 over the rate limit, or 403 for a write with a read-only token."""
    state = world.state("supabase")
    if request.bearer_token() not in state["tokens"]:
        return error_response(ErrorDetails(401, "Unauthorized"))
    limit = state["simulation"]["requests_per_minute"]
    window = state["window"]
    current_minute = int(world.now()) // MINUTE
    if window["minute"] != current_minute:
        window.update(minute=current_minute, used=0)
    window["used"] += 1
    if limit and window["used"] > limit:
        return error_response(ErrorDetails(429, "ThrottlerException: Too Many Requests"))
    if request.method not in ("GET", "HEAD") and state["simulation"]["rights"] == "read":
        return error_response(ErrorDetails(403, "Forbidden resource"))
    return None


def add_rate_limit_headers(world: World, request: Request, response: Response) -> Response:
    """Add the rate limit headers. The reset value is in seconds from now."""
    state = world.state("supabase")
    limit = state["simulation"]["requests_per_minute"] or DEFAULT_RATE_LIMIT
    remaining = 0 if response.status == 429 else max(limit - state["window"]["used"], 0)
    rate_limit = {"limit": limit, "remaining": remaining, "reset": MINUTE - int(world.now()) % MINUTE}
    response.headers.update({f"x-ratelimit-{name}": str(value) for name, value in rate_limit.items()})
    return response


def get_organisation_slug(world: World, request: Request) -> str:
    """Return the slug of the organisation that owns the request's token."""
    return world.state("supabase")["tokens"][request.bearer_token()]


def require_project(world: World, request: Request, ref: str) -> Project:
    """Return a project of the token's organisation, applying any finished restore. Reject other projects."""
    if not re.fullmatch("[a-z]{20}", ref):
        raise api_error(400, "ref must match ^[a-z]+$ and be 20 characters long")
    project: dict[str, Any] | None = world.state("supabase")["projects"].get(ref)
    if project is None:
        raise api_error(404, "Project not found")
    if project["organisation"] != get_organisation_slug(world, request):
        raise api_error(403, "Your account does not have the necessary privileges to access this endpoint")
    apply_finished_restore(project, world.now_ms())
    return project

"""Authentication, account lookup and errors for the LaunchDarkly simulator."""

import uuid
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response
from rollback_portal.simulators.server.world import ErrorDetails, World

SDK_PATH_PREFIXES = ("/sdk/", "/bulk", "/diagnostic")
ERROR_CODES = {
    400: "invalid_request",
    401: "unauthorized",
    403: "forbidden",
    404: "not_found",
    405: "method_not_allowed",
    409: "optimistic_locking_error",
    422: "unprocessable",
    429: "rate_limited",
}


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error response in LaunchDarkly's format. A 429 has `Retry-After` only if the fault script sets it."""
    code = ERROR_CODES.get(error.status, "internal_server_error")
    body = {"code": code, "message": error.message, "id": str(uuid.uuid4())}
    return error.to_response(body)


def build_api_error(status: int, message: str) -> HttpError:
    """Return an exception that aborts the request with an error response."""
    return HttpError(build_error_response(ErrorDetails(status, message)))


def authenticate(world: World, request: Request) -> Response | None:
    """Return 401 unless the token is known. SDK endpoints are skipped because they use SDK keys."""
    if request.path.startswith(SDK_PATH_PREFIXES):
        return None
    if get_account_slug(world, request) is None:
        return build_error_response(ErrorDetails(401, "Invalid access token"))
    return None


def get_account_slug(world: World, request: Request) -> str | None:
    """Return the slug of the token's organisation, or None."""
    return world.state("launchdarkly")["tokens"].get(request.headers.get("authorization", ""))


def require_account(world: World, request: Request, project: str) -> dict[str, Any]:
    """Return the token's account. Aborts with 404 if `project` is not its project."""
    account: dict[str, Any] = world.state("launchdarkly")["accounts"][get_account_slug(world, request)]
    if account["project"] != project:
        raise build_api_error(404, f"Unknown project key {project}")
    return account


def require_flag(world: World, request: Request, project: str, flag: str) -> dict[str, Any]:
    """Return a flag of the token's account. Aborts with 404 if it does not exist."""
    flags: dict[str, dict[str, Any]] = require_account(world, request, project)["flags"]
    if flag not in flags:
        raise build_api_error(404, f"Unknown feature flag key {flag}")
    return flags[flag]

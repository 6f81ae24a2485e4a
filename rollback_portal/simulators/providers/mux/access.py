"""Authentication and errors for the Mux simulator."""

import base64
import binascii
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response
from rollback_portal.simulators.server.world import ErrorDetails, World

ERROR_TYPES = {
    400: "invalid_parameters",
    401: "unauthorized",
    403: "forbidden",
    404: "not_found",
    412: "precondition_failed",
    429: "too_many_requests",
}


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error response in Mux's format."""
    error_type = ERROR_TYPES.get(error.status, "internal_server_error")
    return error.to_response({"error": {"type": error_type, "messages": [error.message]}})


def build_api_error(status: int, message: str) -> HttpError:
    """Return an exception that aborts the request with an error response."""
    return HttpError(build_error_response(ErrorDetails(status, message)))


def require_environment(world: World, request: Request) -> dict[str, Any]:
    """Return the environment of the basic authentication token. Aborts with 401 otherwise."""
    state = world.state("mux")
    scheme, _, encoded = request.headers.get("authorization", "").partition(" ")
    try:
        credentials = base64.b64decode(encoded, validate=True).decode() if scheme.lower() == "basic" else ""
    except binascii.Error, UnicodeDecodeError:
        credentials = ""
    if credentials not in state["tokens"]:
        raise build_api_error(401, "Unauthorized request")
    return state["environments"][state["tokens"][credentials]]

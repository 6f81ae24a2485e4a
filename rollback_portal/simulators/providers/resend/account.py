"""Authentication, key permissions and error responses of the Resend simulator."""

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World

ERROR_NAME_BY_STATUS = {
    400: "validation_error",
    401: "missing_api_key",
    403: "invalid_api_key",
    404: "not_found",
    405: "method_not_allowed",
    409: "resource_locked",
    422: "validation_error",
    429: "rate_limit_exceeded",
    503: "service_unavailable",
}
SEND_PATHS = ("/emails", "/emails/batch")


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Resend's format, with the default error name for the status."""
    return build_error_response(
        error.status,
        ERROR_NAME_BY_STATUS.get(error.status, "application_error"),
        error.message,
        error.retry_after,
    )


def build_error_response(status: int, name: str, message: str, retry_after: str | None = None) -> Response:
    """Build an error response with an explicit error name."""
    headers = {"retry_after": retry_after or "1"} if status == 429 or retry_after else {}
    return json_response(status, {"statusCode": status, "name": name, "message": message}, **headers)


def api_error(status: int, name: str, message: str) -> HttpError:
    """Return an exception carrying a Resend error response, for raising inside a handler."""
    return HttpError(build_error_response(status, name, message))


def authorize_request(world: World, request: Request) -> Response | None:
    """Reject missing and unknown keys, and restrict send-only keys to the send endpoints."""
    api_key = request.bearer_token()
    if not api_key:
        return build_error_response(401, "missing_api_key", "Missing API key in the authorization header.")
    key_record = world.state("resend")["keys"].get(api_key)
    if key_record is None:
        return build_error_response(403, "invalid_api_key", "API key is invalid")
    _slug, has_full_access = key_record
    is_send_request = request.method == "POST" and request.path in SEND_PATHS
    if not has_full_access and not is_send_request:
        return build_error_response(401, "restricted_api_key", "This API key is restricted to only send emails")
    return None


def get_team_slug(world: World, request: Request) -> str:
    """Return the slug of the organisation that owns the request's API key."""
    slug, _has_full_access = world.state("resend")["keys"][request.bearer_token()]
    return slug

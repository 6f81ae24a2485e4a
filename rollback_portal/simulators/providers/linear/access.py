"""Authentication, errors and rate limit headers for the Linear simulator."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World
from rollback_portal.simulators.shared.graphql import FieldError

Workspace = dict[str, Any]
HOUR = 3600
ERROR_TYPES_BY_STATUS = {
    400: "invalid input",
    401: "authentication error",
    402: "usage limit exceeded",
    403: "forbidden",
    404: "invalid input",
    405: "graphql error",
    422: "invalid input",
    429: "ratelimited",
    503: "network error",
}
ERROR_CODES = {"authentication error": "AUTHENTICATION_ERROR", "ratelimited": "RATELIMITED", "forbidden": "FORBIDDEN"}
API_KEY_AS_BEARER_MESSAGE = (
    "It looks like you're trying to use an API key as a Bearer token. Remove the Bearer prefix from the header."
)


def build_error(error_type: str, message: str, user_message: str = "") -> dict[str, Any]:
    """Return an entry for `errors`, with the extensions that the SDK reads."""
    is_user_error = error_type in ("invalid input", "user error", "usage limit exceeded", "authentication error")
    user_fields = {"userPresentableMessage": user_message or message} if is_user_error else {}
    code = ERROR_CODES.get(error_type, "INPUT_ERROR" if is_user_error else "INTERNAL_SERVER_ERROR")
    return {
        "message": message,
        "extensions": {"type": error_type, "code": code, "userError": is_user_error, **user_fields},
    }


def build_field_error(error_type: str, message: str, user_message: str = "") -> FieldError:
    """Return an exception that fails a single GraphQL field."""
    entry = build_error(error_type, message, user_message)
    return FieldError(entry["message"], extensions=entry["extensions"])


def build_error_response(error: ErrorDetails) -> Response:
    """Return a request-level error response in Linear's format."""
    error_type = ERROR_TYPES_BY_STATUS.get(error.status, "internal error" if error.status >= 500 else "invalid input")
    return error.to_response({"errors": [build_error(error_type, error.message)]})


def authenticate(world: World, request: Request) -> Response | None:
    """Reject an unknown token, a wrong or missing Bearer prefix, and requests over the rate limit."""
    header = request.headers.get("authorization", "")
    token = header.removeprefix("Bearer ")
    token_record = world.state("linear")["tokens"].get(token)
    if token_record is None:
        return json_response(
            401, {"errors": [build_error("authentication error", "Authentication required, not authenticated")]}
        )

    has_bearer_prefix = header.startswith("Bearer ")
    needs_bearer_prefix = token_record["oauth"]  # OAuth tokens require the prefix, and API keys must not have it
    if has_bearer_prefix != needs_bearer_prefix:
        message = API_KEY_AS_BEARER_MESSAGE if has_bearer_prefix else "Bearer is missing"
        return json_response(400, {"errors": [build_error("authentication error", message)]})

    settings = world.settings("linear")
    if settings["requests_left"] <= 0:
        return json_response(settings["limit_status"], {"errors": [build_error("ratelimited", "Rate limit exceeded")]})
    return None


def add_rate_limit_headers(world: World, request: Request, response: Response) -> Response:
    settings = world.settings("linear")
    reset_at = int(world.now()) + 30
    if settings["reset_in"] == "ms":  # the unit of the reset time
        reset_at *= 1000
    limits = {
        "requests-limit": 1500,
        "requests-remaining": max(settings["requests_left"], 0),
        "complexity-limit": 250000,
        "complexity-remaining": 249000,
        "requests-reset": reset_at,
    }
    default_headers = {f"x-ratelimit-{name}": str(value) for name, value in limits.items()}
    response.headers = {**default_headers, **response.headers}
    return response


def get_workspace(world: World, request: Request) -> Workspace:
    """Return the token's workspace. The request must already be authenticated."""
    state = world.state("linear")
    token = request.headers["authorization"].removeprefix("Bearer ")
    return state["workspaces"][state["tokens"][token]["organisation"]]


def require_write_permission(world: World) -> None:
    """Raise a “forbidden” field error if the token is read-only."""
    if world.settings("linear")["rights"] == "read":
        raise build_field_error("forbidden", "Invalid scope: `write` required")

"""Clerk simulator endpoints for users and signing keys, with authentication and error responses."""

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, World

ROUTES = Routes()
ERROR_CODES = {
    401: "authentication_invalid",
    403: "authorization_invalid",
    404: "resource_not_found",
    422: "form_param_value_invalid",
    429: "too_many_requests",
}
TRACE_ID = "0123456789abcdef0123456789abcdef"


def build_error_response(details: ErrorDetails) -> Response:
    """Return an error in Clerk's format. A 429 includes Retry-After."""
    code = ERROR_CODES.get(details.status, "internal_clerk_error")
    error = {"message": details.message, "long_message": details.message, "code": code}
    default_retry_after = "10" if details.status == 429 else None
    retry_after = details.retry_after or default_retry_after
    extra = {"retry_after": retry_after} if retry_after else {}
    return json_response(details.status, {"errors": [error], "clerk_trace_id": TRACE_ID}, **extra)


def authenticate(world: World, request: Request) -> Response | None:
    """Return 401 unless the request has a known secret key."""
    if request.bearer_token() not in world.state("clerk")["keys"]:
        return build_error_response(
            ErrorDetails(401, "The provided Clerk Secret Key is invalid. Make sure that your key is correct.")
        )
    return None


@ROUTES.add("GET", "/v1/users/count")
def count_users(world: World, request: Request) -> Response:
    return json_response(200, {"object": "total_count", "total_count": len(_get_instance_users(world, request))})


@ROUTES.add("GET", "/v1/users")
def list_users(world: World, request: Request) -> Response:
    """Return a page of users as a bare array."""
    limit = request.int_query_param("limit", 10)
    offset = request.int_query_param("offset", 0)
    if not 1 <= limit <= 500 or offset < 0:
        raise HttpError(
            build_error_response(ErrorDetails(422, "limit must be between 1 and 500 and offset not negative"))
        )
    return json_response(200, _get_instance_users(world, request)[offset : offset + limit])


@ROUTES.add("GET", "/v1/users/{key}")
def get_user(world: World, request: Request, key: str) -> Response:
    matching_user = next((user for user in _get_instance_users(world, request) if user["id"] == key), None)
    if matching_user is None:
        raise HttpError(build_error_response(ErrorDetails(404, f"No user was found with id {key}.")))
    return json_response(200, matching_user)


@ROUTES.add("GET", "/v1/jwks")
def get_jwks(world: World, request: Request) -> Response:
    """Return the public keys that verify sessions."""
    keys = [
        {"use": "sig", "kty": "RSA", "kid": f"ins_simulated{number}", "alg": "RS256", "n": "simulated", "e": "AQAB"}
        for number in range(world.settings("clerk")["signing_keys"])
    ]
    return json_response(200, {"keys": keys})


def _get_instance_users(world: World, request: Request) -> list[dict[str, object]]:
    state = world.state("clerk")
    return state["instances"][state["keys"][request.bearer_token()]]

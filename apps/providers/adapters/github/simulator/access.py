"""Authentication, repository lookup, errors and pagination of the GitHub simulator."""

import time
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from apps.providers.simulation import messages
from apps.providers.simulation.messages import Request, Response, json_response
from apps.providers.simulation.world import World

Repository = dict[str, Any]
HOUR_SECONDS = 3600
DOCUMENTATION_URL = "https://docs.github.com/rest"


class GitHubApiError(messages.HttpError):
    """Aborts a request with an error response in GitHub's format."""

    def __init__(self, status: int, message: str, errors: Sequence[object] | None = None, **headers: str) -> None:
        super().__init__(error_response(status, message, errors, **headers))


def error_response(status: int, message: str, errors: Sequence[object] | None = None, **headers: str) -> Response:
    """Return an error in GitHub's format, which repeats the status as a string in the body."""
    body: dict[str, object] = {"message": message, "documentation_url": DOCUMENTATION_URL, "status": str(status)}
    return json_response(status, {**body, "errors": errors} if errors else body, **headers)


def authenticate_token(world: World, request: Request) -> Response | None:
    """Reject a missing, unknown or expired token, one without SSO authorisation, or an exhausted rate limit."""
    settings = world.settings("github")
    if request.path in ("/", "/meta"):
        return None
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    token_info = world.state("github")["tokens"].get(token)
    if (
        scheme.lower() not in ("bearer", "token")
        or token_info is None
        or token_info.get("ends", world.now() + 1) < world.now()
    ):
        return error_response(401, "Bad credentials" if token else "Requires authentication")
    if settings["requests_left"] <= 0:
        return error_response(403, "API rate limit exceeded for user ID 1.")
    if settings["sso"] and request.path.startswith("/repos/"):
        message = "Resource protected by organization SAML enforcement. You must grant your token access."
        return error_response(403, message, x_github_sso="required; url=https://github.com/orgs/sso?authorization=1")
    return None


def add_standard_headers(world: World, request: Request, response: Response) -> Response:
    """Add the rate limit, token expiry and scope headers to a response."""
    settings = world.settings("github")
    remaining = 0 if response.status == 429 or settings["requests_left"] <= 0 else settings["requests_left"]
    if "retry-after" in response.headers:
        remaining = settings["requests_left"]  # a secondary limit does not affect the primary one
    rate_limit = {
        "limit": 5000,
        "remaining": remaining,
        "used": 5000 - remaining,
        "reset": int(time.time()) // HOUR_SECONDS * HOUR_SECONDS + HOUR_SECONDS,
    }
    resource = "graphql" if request.path == "/graphql" else "core"
    version = request.headers.get("x-github-api-version", "2022-11-28")
    headers = {f"x-ratelimit-{name}": str(value) for name, value in rate_limit.items()}
    headers |= {"x-ratelimit-resource": resource, "x-github-api-version-selected": version}
    headers["x-github-media-type"] = "github.v3; format=json"
    if settings["signs_in_with"] == "classic":
        headers["x-oauth-scopes"] = "repo, workflow" if settings["rights"] != "read" else "read:org"
    is_app_token = request.headers.get("authorization", "").partition(" ")[2].startswith("ghs_")
    if settings["expires_in_days"] is not None and not is_app_token:
        expires_at = datetime.fromtimestamp(world.now() + settings["expires_in_days"] * 24 * HOUR_SECONDS, UTC)
        headers["github-authentication-token-expiration"] = f"{expires_at:%Y-%m-%d %H:%M:%S} UTC"
    response.headers = {**headers, **response.headers}
    return response


def require_repository(world: World, request: Request, owner: str, repo: str, permission: str = "") -> Repository:
    """Return the repository if the token's organisation owns it and has `permission` (write or admin).

    Raises GitHubApiError: 404 if the token may not see it, 403 if it lacks the permission.
    """
    token = request.headers.get("authorization", "").partition(" ")[2]
    organisation_slug = world.state("github")["tokens"][token]["organisation"]
    repository: Repository | None = world.state("github")["repositories"].get(f"{owner}/{repo}".lower())
    if repository is None or repository["organisation"] != organisation_slug:
        raise GitHubApiError(404, "Not Found")
    levels = ("read", "write", "admin")
    if permission and levels.index(world.settings("github")["rights"]) < levels.index(permission):
        accepted_permissions = "administration=write" if permission == "admin" else "contents=write"
        message = "Resource not accessible by personal access token"
        raise GitHubApiError(403, message, x_accepted_github_permissions=accepted_permissions)
    return repository


def get_app_id(world: World, request: Request) -> int | None:
    """Return the ID of the GitHub App that the request's token belongs to, if any."""
    token = request.headers.get("authorization", "").partition(" ")[2]
    return world.state("github")["tokens"][token].get("app_id")


def paginated_response(request: Request, entries: Sequence[object], key: str = "") -> Response:
    """Return one page of a list, with the other pages' URLs in the `Link` header."""
    page_size = max(1, min(request.int_query_param("per_page", 30), 100))
    page = max(1, request.int_query_param("page", 1))
    last_page = max(1, -(-len(entries) // page_size))
    page_entries = entries[(page - 1) * page_size : page * page_size]
    links = {"prev": page - 1, "first": 1} if page > 1 else {}
    links |= {"next": page + 1, "last": last_page} if page < last_page else {}
    other_params = "".join(
        f"&{name}={values[0]}" for name, values in request.query.items() if name not in ("page", "per_page")
    )
    url = f"{request.base_url}{request.path}?per_page={page_size}{other_params}"
    body = {"total_count": len(entries), key: page_entries} if key else page_entries
    link_header = {"link": ", ".join(f'<{url}&page={page_number}>; rel="{rel}"' for rel, page_number in links.items())}
    return json_response(200, body, **(link_header if links else {}))


def format_timestamp(epoch: float | None) -> str | None:
    return None if epoch is None else datetime.fromtimestamp(epoch, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

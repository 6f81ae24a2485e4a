"""Authentication, repository lookup, errors and pagination of the GitHub simulator."""

import math
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from rollback_portal.simulators.server import messages
from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_requested_page

Repository = dict[str, Any]
HOUR_SECONDS = 3600
HOURLY_REQUEST_LIMIT = 5000
DOCUMENTATION_URL = "https://docs.github.com/rest"


class GitHubApiError(messages.HttpError):
    """Aborts a request with an error response in GitHub's format."""

    def __init__(self, status: int, message: str, errors: Sequence[object] | None = None, **headers: str) -> None:
        super().__init__(error_response(status, message, errors, **headers))


def error_response(status: int, message: str, errors: Sequence[object] | None = None, **headers: str) -> Response:
    """Return an error in GitHub's format, which repeats the status as a string in the body."""
    body: dict[str, object] = {"message": message, "documentation_url": DOCUMENTATION_URL, "status": str(status)}
    return json_response(status, {**body, "errors": errors} if errors else body, **headers)


def get_record_or_404(records: Sequence[dict[str, Any]], number: str, key: str = "id") -> dict[str, Any]:
    """Return the record whose `key` matches a number from the URL."""
    for record in records:
        if str(record[key]) == number:
            return record
    raise GitHubApiError(404, "Not Found")


def get_token(request: Request) -> str:
    """Return the token from the Authorization header, whatever its scheme."""
    _, _, token = request.headers.get("authorization", "").partition(" ")
    return token


def authenticate_token(world: World, request: Request) -> Response | None:
    """Reject a missing, unknown or expired token, one without SSO authorisation, or an exhausted rate limit."""
    settings = world.settings("github")
    if request.path in ("/", "/meta"):  # public endpoints
        return None
    scheme, _, token = request.headers.get("authorization", "").partition(" ")
    token_info = world.state("github")["tokens"].get(token)
    is_valid_token = token_info is not None and world.now() <= token_info.get("ends", math.inf)
    if scheme.lower() not in ("bearer", "token") or not is_valid_token:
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
    headers = _build_rate_limit_headers(request, response, settings["requests_left"])
    headers["x-github-api-version-selected"] = request.headers.get("x-github-api-version", "2022-11-28")
    headers["x-github-media-type"] = "github.v3; format=json"
    if settings["signs_in_with"] == "classic":  # only classic personal access tokens have OAuth scopes
        write_scopes = "repo, workflow" if may_change_workflows(world) else "repo"
        headers["x-oauth-scopes"] = write_scopes if settings["rights"] != "read" else "read:org"
    is_app_token = get_token(request).startswith("ghs_")
    if settings["expires_in_days"] is not None and not is_app_token:
        expires_at = datetime.fromtimestamp(world.now() + settings["expires_in_days"] * 24 * HOUR_SECONDS, UTC)
        headers["github-authentication-token-expiration"] = f"{expires_at:%Y-%m-%d %H:%M:%S} UTC"
    response.headers = {**headers, **response.headers}
    return response


def _build_rate_limit_headers(request: Request, response: Response, requests_left: int) -> dict[str, str]:
    """Return the headers for GitHub's primary (hourly) rate limit."""
    # A 429 with Retry-After comes from the separate secondary limit, so it does not mean that this one is used up.
    is_secondary_limit = "retry-after" in response.headers
    is_exhausted = response.status == 429 or requests_left <= 0
    remaining = 0 if is_exhausted and not is_secondary_limit else requests_left
    hour_start = int(time.time()) // HOUR_SECONDS * HOUR_SECONDS
    return {
        "x-ratelimit-limit": str(HOURLY_REQUEST_LIMIT),
        "x-ratelimit-remaining": str(remaining),
        "x-ratelimit-used": str(HOURLY_REQUEST_LIMIT - remaining),
        "x-ratelimit-reset": str(hour_start + HOUR_SECONDS),
        "x-ratelimit-resource": "graphql" if request.path == "/graphql" else "core",
    }


def require_repository(world: World, request: Request, owner: str, repo: str, permission: str = "") -> Repository:
    """Return the repository if the token's organisation owns it and has `permission` (write or admin).

    Raises GitHubApiError: 404 if the token may not see it, 403 if it lacks the permission.
    """
    token = get_token(request)
    organisation_slug = world.state("github")["tokens"][token]["organisation"]
    repository: Repository | None = world.state("github")["repositories"].get(f"{owner}/{repo}".lower())
    if repository is None or repository["organisation"] != organisation_slug:
        raise GitHubApiError(404, "Not Found")
    levels = ("read", "write", "admin")
    granted_level = world.settings("github")["rights"]  # one simulator setting gives every token its level
    if permission and levels.index(granted_level) < levels.index(permission):
        accepted_permissions = "administration=write" if permission == "admin" else "contents=write"
        message = "Resource not accessible by personal access token"
        raise GitHubApiError(403, message, x_accepted_github_permissions=accepted_permissions)
    return repository


def may_change_workflows(world: World) -> bool:
    settings = world.settings("github")
    return settings["rights"] != "read" and bool(settings.get("may_change_workflows", True))


def list_merge_methods(world: World) -> list[str]:
    """Return the merge methods that the repository's settings allow."""
    return list(world.settings("github").get("merge_methods", ("merge", "squash", "rebase")))


def get_app_id(world: World, request: Request) -> int | None:
    """Return the ID of the GitHub App that the request's token belongs to, if any."""
    token = get_token(request)
    return world.state("github")["tokens"][token].get("app_id")


def paginated_response(request: Request, entries: Sequence[object], key: str = "") -> Response:
    """Return one page of a list, with the other pages' URLs in the `Link` header. With `key`, wrap it in an object."""
    page = get_requested_page(request, entries, default_size=30)
    body = {"total_count": len(entries), key: page.items} if key else page.items

    links: dict[str, int] = {}
    if page.number > 1:
        links.update(prev=page.number - 1, first=1)
    if page.has_next:
        links.update(next=page.number + 1, last=math.ceil(len(entries) / page.size))
    if not links:
        return json_response(200, body)
    other_params = "".join(
        f"&{name}={values[0]}" for name, values in request.query.items() if name not in ("page", "per_page")
    )
    url = f"{request.base_url}{request.path}?per_page={page.size}{other_params}"
    link_header = ", ".join(f'<{url}&page={page_number}>; rel="{rel}"' for rel, page_number in links.items())
    return json_response(200, body, link=link_header)


def format_timestamp(epoch: float | None) -> str | None:
    return None if epoch is None else datetime.fromtimestamp(epoch, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

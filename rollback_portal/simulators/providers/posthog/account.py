"""Authentication: scoped personal API keys for the private API, project tokens for the public API."""

from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

ROUTES = Routes()
PUBLIC_PATH_PREFIXES = ("/flags", "/decide", "/batch", "/capture", "/i/v0/", "/e/")


def build_error_body(error_type: str, code: str, detail: str, attr: str | None = None) -> dict[str, object]:
    return {"type": error_type, "code": code, "detail": detail, "attr": attr}


def authorize_request(world: World, request: Request) -> Response | None:
    """Return 401 for a private API request without a known personal API key, otherwise None."""
    if request.path.startswith(PUBLIC_PATH_PREFIXES) or request.bearer_token() in world.state("posthog")["keys"]:
        return None
    detail = "Invalid access token." if request.bearer_token() else "Authentication credentials were not provided."
    code = "authentication_failed" if request.bearer_token() else "not_authenticated"
    return json_response(401, build_error_body("authentication_error", code, detail))


def require_project_access(world: World, request: Request, project_id: str, scope: str) -> dict[str, Any]:
    """Return the project. Raises a 403 unless it belongs to the API key and the key has `scope`."""
    state = world.state("posthog")
    key_project_id = state["keys"][request.bearer_token()]
    if project_id not in (key_project_id, "@current"):
        raise HttpError(
            json_response(403, build_error_body("authentication_error", "permission_denied", "You don't have access."))
        )
    if scope not in state["simulation"]["scopes"]:
        detail = f"API key missing required scope '{scope}'"
        raise HttpError(json_response(403, build_error_body("authentication_error", "permission_denied", detail)))
    return state["projects"][key_project_id]


def paginated_response(request: Request, items: Sequence[object], max_page_size: int) -> Response:
    """Return one page of `items` with next and previous URLs."""
    page_size = min(request.int_query_param("limit", 100), max_page_size)
    page = Page(items, request.int_query_param("offset", 0), page_size)
    url_prefix = f"{request.base_url}{request.original_path}?limit={page_size}&offset="
    next_url = f"{url_prefix}{page.next_offset}" if page.has_next else None
    previous_url = f"{url_prefix}{page.previous_offset}" if page.offset else None
    return json_response(200, {"count": len(items), "next": next_url, "previous": previous_url, "results": page.items})


@ROUTES.add("GET", "/api/personal_api_keys/@current/", "/api/personal_api_keys/@current")
def get_current_key(world: World, request: Request) -> Response:
    """Return the API key's scopes."""
    scopes = world.settings("posthog")["scopes"]
    return json_response(200, {"id": "simulated", "label": "Rollback portal", "scopes": scopes, "scoped_teams": []})


@ROUTES.add("GET", "/api/projects/{project}/", "/api/environments/{project}/")
def get_project(world: World, request: Request, project: str) -> Response:
    project_record = require_project_access(world, request, project, "query:read")
    project_id = world.state("posthog")["keys"][request.bearer_token()]  # `project` may be "@current"
    return json_response(200, {"id": int(project_id), "name": project_record["name"]})

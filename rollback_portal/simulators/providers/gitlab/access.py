"""Authentication, project lookup, errors and pagination for the GitLab simulator."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any, NotRequired, TypedDict

from rollback_portal.simulators.server import messages
from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_requested_page

Project = dict[str, Any]
ROLE_LEVELS = {"reporter": 20, "developer": 30, "maintainer": 40}
STATUS_MESSAGES = {401: "401 Unauthorized", 403: "403 Forbidden", 404: "404 Not Found", 405: "405 Method Not Allowed"}


class Pipeline(TypedDict):
    id: int
    iid: int
    ref: str
    sha: str
    source: str
    created: float
    ends: float
    waits: bool  # for a manual job
    will: str  # its final status
    variables: Sequence[object]
    retried: NotRequired[bool]
    retry_of: NotRequired[int]


class GitLabApiError(messages.HttpError):
    """Aborts the request with an error response in GitLab's format."""

    def __init__(self, status: int, message: object = "", **fields: object) -> None:
        super().__init__(json_response(status, {"message": message or STATUS_MESSAGES[status], **fields}))


def get_token(request: Request) -> str:
    """Return the token from the `PRIVATE-TOKEN` or `Authorization` header."""
    return request.headers.get("private-token") or request.bearer_token()


def authenticate(world: World, request: Request) -> Response | None:
    """Reject a missing, unknown or revoked token, and writes with a read-only token."""
    token_record = world.state("gitlab")["tokens"].get(get_token(request))
    is_revoked = not world.settings("gitlab")["token_lives"]
    if token_record is None or is_revoked:
        return json_response(401, {"message": "401 Unauthorized"})
    is_read_only = world.settings("gitlab")["scopes"] != ["api"]  # "api" is the scope that allows writes
    if is_read_only and request.method != "GET":
        description = "The request requires higher privileges than provided by the access token."
        return json_response(403, {"error": "insufficient_scope", "error_description": description, "scope": "api"})
    return None


def require_project(world: World, request: Request, id_: str, min_role: str = "") -> Project:
    """Return the project by path or ID, if the token's organisation owns it and its user has `min_role`.

    Raises GitLabApiError: 404 if the token cannot see the project, 403 if the role is too low. The old path of a
    renamed project redirects a GET to the numeric ID and still accepts writes.
    """
    state = world.state("gitlab")
    organisation_slug = state["tokens"][get_token(request)]["organisation"]
    renamed_id = state["renamed"].get(id_.lower())
    if renamed_id is not None and request.method == "GET":
        raise messages.HttpError(_redirect_to_project(request, str(renamed_id)))

    project = _find_project(world, id_)
    if project is None and renamed_id is not None:
        project = _find_project(world, str(renamed_id))
    if project is None or project["organisation"] != organisation_slug:
        raise GitLabApiError(404, "404 Project Not Found")
    role = world.settings("gitlab")["role"]
    if min_role and ROLE_LEVELS[role] < ROLE_LEVELS[min_role]:
        raise GitLabApiError(403)
    return project


def _redirect_to_project(request: Request, project_id: str) -> Response:
    """Redirect to the same path, with `project_id` as the segment after /projects/."""
    segments = request.path.split("/")
    project_index = segments.index("projects") + 1
    segments[project_index] = project_id
    return Response(301, b"", {"location": request.base_url + "/".join(segments)})


def _find_project(world: World, id_or_path: str) -> Project | None:
    for project in world.state("gitlab")["projects"].values():
        if id_or_path.lower() in (str(project["id"]), project["path"].lower()):
            return project
    return None


def paginated_response(request: Request, items: Sequence[object]) -> Response:
    """Return one page of `items`, with the next page number in a header."""
    page = get_requested_page(request, items, default_size=20)
    next_page = str(page.number + 1) if page.has_next else ""
    return json_response(200, page.items, x_page=str(page.number), x_per_page=str(page.size), x_next_page=next_page)


def format_timestamp(epoch: float | None) -> str | None:
    return None if epoch is None else datetime.fromtimestamp(epoch, UTC).isoformat(timespec="milliseconds")

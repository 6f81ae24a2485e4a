"""Authentication, pagination and error responses of the Cachet simulator."""

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World
from rollback_portal.simulators.shared.organisations import ORGANISATIONS
from rollback_portal.simulators.shared.pagination import get_requested_page

INCIDENT_LABELS = {0: "Unknown", 1: "Investigating", 2: "Identified", 3: "Watching", 4: "Fixed"}
COMPONENT_LABELS = {1: "Operational", 2: "Performance issues", 3: "Partial outage", 4: "Major outage", 5: "Unknown",
                    6: "Under maintenance"}  # fmt: skip


def build_error_response(error: ErrorDetails) -> Response:
    """Return an error in Laravel's format."""
    return error.to_response({"message": error.message})


def validation_error(field: str, message: str) -> HttpError:
    """Return a 422 error for an invalid field."""
    return HttpError(json_response(422, {"message": message, "errors": {field: [message]}}))


def not_found_error() -> HttpError:
    return HttpError(json_response(404, {"message": "Not Found"}))


def is_authenticated(world: World, request: Request) -> bool:
    return request.bearer_token() in world.state("cachet")["tokens"]


def get_page(world: World, request: Request) -> dict[str, Any]:
    """Return the token's status page, or the first one for an anonymous visitor."""
    state = world.state("cachet")
    return state["pages"][state["tokens"].get(request.bearer_token(), ORGANISATIONS[0].slug)]


def require_ability(world: World, request: Request, ability: str) -> dict[str, Any]:
    """Return the token's status page, or reject the request with 401 or 403."""
    if not is_authenticated(world, request):
        raise HttpError(json_response(401, {"message": "Unauthenticated."}))
    if ability not in world.settings("cachet")["abilities"]:
        raise HttpError(json_response(403, {"message": "Invalid ability provided."}))
    return get_page(world, request)


def paginated_response(request: Request, resources: Sequence[dict[str, object]]) -> Response:
    """Return one page in the format of Laravel's simple paginator: a next link but no total."""
    page = get_requested_page(request, resources, default_size=15)
    links = {
        "first": f"{request.base_url}?page=1",
        "last": None,
        "prev": f"{request.base_url}?page={page.number - 1}" if page.number > 1 else None,
        "next": f"{request.base_url}?page={page.number + 1}" if page.has_next else None,
    }
    meta = {"current_page": page.number, "from": page.offset + 1, "path": request.base_url, "per_page": page.size}
    return json_response(200, {"data": page.items, "links": links, "meta": meta})


def serialize_timestamp(timestamp: float) -> dict[str, str]:
    return {"human": "a while ago", "string": datetime.fromtimestamp(timestamp, UTC).strftime("%Y-%m-%d %H:%M:%S")}

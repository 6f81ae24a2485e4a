"""Routes for chart annotations."""

from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import build_error_body, paginated_response, require_project_access
from .seed import build_annotation

ROUTES = Routes()
ANNOTATIONS_PATH = "/api/projects/{project}/annotations/"
MAX_CONTENT_LENGTH = 400


@ROUTES.add("GET", ANNOTATIONS_PATH)
def list_annotations(world: World, request: Request, project: str) -> Response:
    """List annotations that are not deleted, newest first. `search` filters by content."""
    project_record = require_project_access(world, request, project, "annotation:read")
    matches = [
        record
        for record in project_record["annotations"]
        if not record["deleted"] and request.query_param("search") in record["content"]
    ]
    return paginated_response(request, list(reversed(matches)), max_page_size=world.settings("posthog")["page"])


@ROUTES.add("POST", ANNOTATIONS_PATH)
def create_annotation(world: World, request: Request, project: str) -> Response:
    """Create an annotation. Duplicates are not detected."""
    project_record = require_project_access(world, request, project, "annotation:write")
    body = request.json_object()
    content = body.get("content")
    if not isinstance(content, str) or not 1 <= len(content) <= MAX_CONTENT_LENGTH:
        detail = (
            f"Ensure this field has at most {MAX_CONTENT_LENGTH} characters."
            if content
            else "This field may not be blank."
        )
        raise HttpError(json_response(400, build_error_body("validation_error", "invalid_input", detail, "content")))

    optional_fields = {name: body[name] for name in ("date_marker", "scope") if body.get(name)}
    new_annotation = build_annotation(len(project_record["annotations"]) + 1, content, world.now(), **optional_fields)
    project_record["annotations"].append(new_annotation)
    request.record_effect("annotation", content=content)
    return json_response(201, new_annotation)


@ROUTES.add("GET", ANNOTATIONS_PATH + "{number}/")
def get_annotation(world: World, request: Request, project: str, number: str) -> Response:
    return json_response(
        200, _get_annotation_or_404(require_project_access(world, request, project, "annotation:read"), number)
    )


@ROUTES.add("PATCH", ANNOTATIONS_PATH + "{number}/")
def update_annotation(world: World, request: Request, project: str, number: str) -> Response:
    """Update an annotation's content, time, scope or `deleted` flag."""
    record = _get_annotation_or_404(require_project_access(world, request, project, "annotation:write"), number)
    body = request.json_object()
    record.update({name: body[name] for name in ("content", "date_marker", "scope", "deleted") if name in body})
    request.record_effect("annotation_changed", id=record["id"])
    return json_response(200, record)


def _get_annotation_or_404(project: dict[str, Any], annotation_id: str) -> dict[str, Any]:
    for record in project["annotations"]:
        if str(record["id"]) == annotation_id:
            return record
    raise HttpError(json_response(404, build_error_body("invalid_request", "not_found", "Not found.")))

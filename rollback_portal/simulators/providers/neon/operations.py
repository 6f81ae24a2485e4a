"""Asynchronous operations. They run sequentially, and their status is derived from the simulated clock."""

import uuid
from typing import Any, NamedTuple

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import State, World
from rollback_portal.simulators.shared.pagination import Page

from .account import Project, api_error, get_project_or_404
from .timing import format_timestamp

ROUTES = Routes()
RETRY_DELAY_MS = 30_000  # an operation in status "error" succeeds after this delay
TERMINAL_STATUSES = frozenset({"finished", "skipped", "cancelled", "failed"})
LOCKED_MESSAGE = "project already has running conflicting operations, scheduling of new ones is prohibited"
Operation = dict[str, Any]


class OperationSpec(NamedTuple):
    """An operation to schedule on a branch, or on its compute endpoint."""

    action: str
    branch_id: str
    endpoint_id: str = ""


@ROUTES.add("GET", "/projects/{project}/operations")
def list_operations(world: World, request: Request, project: str) -> Response:
    """Return a page of the project's operations, newest first."""
    project_record = get_project_or_404(world, request, project)
    operations = list(reversed(project_record["operations"]))
    requested_limit = request.int_query_param("limit", 100)
    if not 1 <= requested_limit <= 1000:
        raise api_error(400, "limit must be between 1 and 1000")

    max_page_size = world.settings("neon")["page"]
    limit = min(requested_limit, max_page_size)
    page = Page(operations, request.int_query_param("cursor", 0), limit)
    body: dict[str, object] = {
        "operations": [serialize_operation(project_record, operation, world.now_ms()) for operation in page.items]
    }
    if page.has_next:
        body["pagination"] = {"cursor": str(page.next_offset)}
    return json_response(200, body)


@ROUTES.add("GET", "/projects/{project}/operations/{operation}")
def get_operation(world: World, request: Request, project: str, operation: str) -> Response:
    project_record = get_project_or_404(world, request, project)
    for candidate in project_record["operations"]:
        if candidate["id"] == operation:
            return json_response(200, {"operation": serialize_operation(project_record, candidate, world.now_ms())})
    raise api_error(404, "operation not found")


def require_unlocked(world: World, project: Project) -> None:
    """Raise a 423 while any operation of the project is unfinished."""
    if any(
        get_operation_status(operation, world.now_ms()) not in TERMINAL_STATUSES for operation in project["operations"]
    ):
        raise api_error(423, LOCKED_MESSAGE)


def start_operations(world: World, project: Project, *specs: OperationSpec) -> list[Operation]:
    """Schedule the operations to run sequentially and return their records."""
    settings: State = world.settings("neon")
    operations: list[Operation] = []
    start_ms = world.now_ms()
    duration_ms = int(settings["operation_seconds"] * 1000)
    earlier_failed = False
    for action, branch_id, endpoint_id in specs:
        # The settings can make one action fail, either as "error" or as "failed". Empty means that it succeeds.
        failure_mode = settings["failing_as"] if action == settings["failing_action"] else ""
        index = len(project["operations"])
        operation = {
            "id": str(uuid.uuid5(uuid.NAMESPACE_URL, f"{project['id']}/{index}")),
            "action": action,
            "branch": branch_id,
            "endpoint": endpoint_id,
            "made": world.now_ms(),
            "begins": start_ms,
            "ends": start_ms + duration_ms,
            "fails": failure_mode,
            "cancelled": earlier_failed,
            "never": not settings["operations_end"],  # runs forever
        }
        operations.append(operation)
        project["operations"].append(operation)

        start_ms += duration_ms
        if failure_mode == "error":  # temporary: the operation succeeds when it is retried
            start_ms += RETRY_DELAY_MS
        elif failure_mode == "failed":  # permanent: the remaining operations are cancelled
            earlier_failed = True
    return operations


def get_operation_status(operation: Operation, now_ms: int) -> str:
    """Return the status at `now_ms`: scheduling, running, error, failed, cancelled or finished."""
    if now_ms < operation["begins"]:
        return "scheduling"
    if operation["cancelled"]:
        return "cancelled"
    runs_forever = operation["never"]
    if runs_forever or now_ms < operation["ends"]:
        return "running"
    failure_mode = operation["fails"]  # "error" is retried successfully, and "failed" is permanent
    if failure_mode == "error" and now_ms < operation["ends"] + RETRY_DELAY_MS:
        return "error"
    return "failed" if failure_mode == "failed" else "finished"


def have_all_finished(project: Project, operation_ids: list[str], now_ms: int) -> bool:
    """Return True if all the given operations finished successfully."""
    return all(
        get_operation_status(operation, now_ms) == "finished"
        for operation in project["operations"]
        if operation["id"] in operation_ids
    )


def serialize_operation(project: Project, operation: Operation, now_ms: int) -> Operation:
    status = get_operation_status(operation, now_ms)
    duration_ms = max(0, min(now_ms, operation["ends"]) - operation["begins"])
    optional_fields = {"branch_id": operation["branch"], "endpoint_id": operation["endpoint"]}
    has_failed = status in ("error", "failed")
    if has_failed:
        optional_fields["error"] = "internal: the operation did not succeed"
    if status == "error":  # temporary, unlike "failed"
        optional_fields["retry_at"] = format_timestamp(operation["ends"] + RETRY_DELAY_MS)
    return {
        "id": operation["id"],
        "project_id": project["id"],
        "action": operation["action"],
        "status": status,
        "failures_count": 1 if has_failed else 0,
        "created_at": format_timestamp(operation["made"]),
        "updated_at": format_timestamp(min(now_ms, operation["ends"])),
        "total_duration_ms": duration_ms,
        **{name: value for name, value in optional_fields.items() if value},
    }

"""Simulated incident endpoints. Each new incident and each update emails the subscribers."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_requested_page
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .account import api_error, parse_body_object, require_page
from .components import COMPONENT_STATUSES

ROUTES = Routes()
REALTIME_STATUSES = ("investigating", "identified", "monitoring", "resolved")
MAINTENANCE_STATUSES = ("scheduled", "in_progress", "verifying", "completed")
IMPACTS = ("none", "maintenance", "minor", "major", "critical")
STATUSES_BY_LIST = {
    "unresolved": REALTIME_STATUSES[:3],
    "scheduled": MAINTENANCE_STATUSES[:1],
    "upcoming": MAINTENANCE_STATUSES[:1],
    "active_maintenance": MAINTENANCE_STATUSES[1:3],
}
IMPACT_BY_COMPONENT_STATUS = {"degraded_performance": "minor", "partial_outage": "major", "major_outage": "critical"}


@ROUTES.add("POST", "/pages/{page}/incidents")
def create_incident(world: World, request: Request, page: str) -> Response:
    """Create an incident, without deduplicating against open ones."""
    status_page = require_page(world, request, page)
    payload = parse_body_object(request, "incident")
    if not payload.get("name"):
        raise api_error(world, 422, "Name can't be blank")
    _validate_payload(world, status_page, payload)

    # "made" counts every incident ever created, so a deleted incident's ID is not reused.
    incident_number = status_page.get("made", len(status_page["incidents"])) + 1
    status_page["made"] = incident_number
    incident_id = f"inc{incident_number:09d}"
    now = format_iso_millis(world.now())
    incident = {
        "id": incident_id,
        "page_id": page,
        "name": payload["name"],
        "status": payload.get("status", "investigating"),
        "impact_override": payload.get("impact_override"),
        "created_at": now,
        "updated_at": now,
        "monitoring_at": None,
        "resolved_at": None,
        "shortlink": f"https://stspg.example/{incident_id}",
        "metadata": {},
        "component_ids": [],
        "incident_updates": [],
    }
    status_page["incidents"][incident_id] = incident
    _apply_changes(world, status_page, incident, {"body": "", **payload})  # a body, even empty, posts the first update
    request.record_effect("incident", incident=incident_id, name=payload["name"])
    return json_response(201, _serialize_incident(status_page, incident))


@ROUTES.add("PATCH", "/pages/{page}/incidents/{key}")
@ROUTES.add("PUT", "/pages/{page}/incidents/{key}")
def update_incident(world: World, request: Request, page: str, key: str) -> Response:
    """Update an incident. A body or status adds an incident update."""
    status_page = require_page(world, request, page)
    payload = parse_body_object(request, "incident")
    incident = _require_incident(world, status_page, key)
    _validate_payload(world, status_page, payload)
    _apply_changes(world, status_page, incident, payload)
    # The `resolve_resets` setting simulates a page on which resolving an incident also restores its components.
    if payload.get("status") == "resolved" and world.settings("statuspage")["resolve_resets"]:
        for component_id in incident["component_ids"]:
            status_page["components"][component_id]["status"] = "operational"
    request.record_effect("update", incident=key, status=incident["status"])
    return json_response(200, _serialize_incident(status_page, incident))


@ROUTES.add("GET", *(f"/pages/{{page}}/incidents/{name}" for name in STATUSES_BY_LIST))
def list_incidents_by_status(world: World, request: Request, page: str) -> Response:
    """List unresolved incidents, or scheduled, active or upcoming maintenance, newest first."""
    status_page = require_page(world, request, page)
    _, _, list_name = request.path.rpartition("/")
    statuses = STATUSES_BY_LIST[list_name]
    matches = [incident for incident in _list_newest_first(status_page) if incident["status"] in statuses]
    return _paginate(request, status_page, matches, size_param="per_page")


@ROUTES.add("GET", "/pages/{page}/incidents")
def list_incidents(world: World, request: Request, page: str) -> Response:
    """List incidents, newest first. `q` searches names, statuses and updates."""
    status_page = require_page(world, request, page)
    search_term = request.query_param("q").lower()
    matches = [incident for incident in _list_newest_first(status_page) if search_term in _get_search_text(incident)]
    return _paginate(request, status_page, matches, size_param="limit")


@ROUTES.add("GET", "/pages/{page}/incidents/{key}")
def get_incident(world: World, request: Request, page: str, key: str) -> Response:
    """Return an incident with its updates, newest first."""
    status_page = require_page(world, request, page)
    return json_response(200, _serialize_incident(status_page, _require_incident(world, status_page, key)))


@ROUTES.add("PATCH", "/pages/{page}/incidents/{key}/incident_updates/{number}")
@ROUTES.add("PUT", "/pages/{page}/incidents/{key}/incident_updates/{number}")
def edit_incident_update(world: World, request: Request, page: str, key: str, number: str) -> Response:
    """Edit the text of an incident update without emailing subscribers."""
    incident = _require_incident(world, require_page(world, request, page), key)
    for update in incident["incident_updates"]:
        if update["id"] == number:
            update["body"] = parse_body_object(request, "incident_update").get("body", update["body"])
            request.record_effect("correction", incident=key)
            return json_response(200, update)
    raise api_error(world, 404, "Incident update not found")


@ROUTES.add("DELETE", "/pages/{page}/incidents/{key}")
def delete_incident(world: World, request: Request, page: str, key: str) -> Response:
    status_page = require_page(world, request, page)
    deleted_incident = _serialize_incident(status_page, _require_incident(world, status_page, key))
    del status_page["incidents"][key]
    request.record_effect("deletion", incident=key)
    return json_response(200, deleted_incident)


def _validate_payload(world: World, status_page: dict[str, Any], payload: dict[str, Any]) -> None:
    if payload.get("status", "investigating") not in REALTIME_STATUSES + MAINTENANCE_STATUSES:
        raise api_error(world, 422, "Status is not included in the list")
    if payload.get("impact_override", "none") not in IMPACTS:
        raise api_error(world, 422, "Impact override is not included in the list")
    metadata = payload.get("metadata") or {}
    if not all(isinstance(value, dict) for value in metadata.values()):
        raise api_error(world, 422, "All top-level values in metadata must be objects")
    component_statuses = payload.get("components") or {}
    for component_id, status in component_statuses.items():
        if component_id not in status_page["components"] or status not in COMPONENT_STATUSES:
            raise api_error(world, 422, f"Component {component_id} cannot be {status}")
    component_ids = set(payload.get("component_ids") or [])
    if not component_ids.issubset(status_page["components"]):
        raise api_error(world, 422, "Component ids do not belong to this page")


def _set_component_statuses(status_page: dict[str, Any], new_statuses: dict[str, str]) -> list[dict[str, object]]:
    """Set the components' statuses, and return the changes as an incident update lists them."""
    changes: list[dict[str, object]] = []
    for component_id, status in new_statuses.items():
        component = status_page["components"][component_id]
        changes.append(
            {"code": component_id, "name": component["name"], "old_status": component["status"], "new_status": status}
        )
        component["status"] = status
    return changes


def _apply_changes(
    world: World, status_page: dict[str, Any], incident: dict[str, Any], payload: dict[str, Any]
) -> None:
    """Apply the payload to the incident and its components. A body or status also posts an incident update."""
    for name in ("name", "impact_override", "metadata"):
        if name in payload:
            incident[name] = payload[name]

    new_statuses = payload.get("components") or {}
    affected_components = _set_component_statuses(status_page, new_statuses)
    added_ids = payload.get("component_ids") or []
    component_ids = [*incident["component_ids"], *added_ids, *new_statuses]
    incident["component_ids"] = list(dict.fromkeys(component_ids))

    now = format_iso_millis(world.now())
    incident["updated_at"] = now
    if "body" not in payload and "status" not in payload:
        return

    incident["status"] = payload.get("status", incident["status"])
    if incident["status"] in ("monitoring", "resolved"):
        incident[f"{incident['status']}_at"] = now
    should_notify = payload.get("deliver_notifications", True) is not False
    if should_notify:
        status_page["mails"] += 1  # counts the emails that subscribers would have received
    number = len(incident["incident_updates"]) + 1
    update = {
        "id": f"{incident['id']}u{number}",
        "incident_id": incident["id"],
        "status": incident["status"],
        "body": payload.get("body", ""),
        "created_at": now,
        "display_at": now,
        "deliver_notifications": should_notify,
        "affected_components": affected_components or None,
    }
    incident["incident_updates"].insert(0, update)


def _serialize_incident(status_page: dict[str, Any], incident: dict[str, Any]) -> dict[str, object]:
    affected_components = [status_page["components"][component_id] for component_id in incident["component_ids"]]
    impacts = [IMPACT_BY_COMPONENT_STATUS.get(component["status"], "none") for component in affected_components]
    worst_impact = max(impacts, key=IMPACTS.index, default="none")  # IMPACTS is in order of severity
    fields = {name: value for name, value in incident.items() if name != "component_ids"}
    return {**fields, "impact": incident["impact_override"] or worst_impact, "components": affected_components}


def _paginate(
    request: Request, status_page: dict[str, Any], incidents: list[dict[str, Any]], size_param: str
) -> Response:
    """Return the requested page of up to 100 incidents. `size_param` names the page size query parameter."""
    page = get_requested_page(request, incidents, default_size=100, size_param=size_param)
    return json_response(200, [_serialize_incident(status_page, incident) for incident in page.items])


def _get_search_text(incident: dict[str, Any]) -> str:
    updates = [update["body"] for update in incident["incident_updates"]]
    return "\n".join([incident["name"], incident["status"], *updates]).lower()


def _list_newest_first(status_page: dict[str, Any]) -> list[dict[str, object]]:
    return list(status_page["incidents"].values())[::-1]


def _require_incident(world: World, status_page: dict[str, Any], incident_id: str) -> dict[str, Any]:
    if incident_id not in status_page["incidents"]:
        raise api_error(world, 404, "Incident not found")
    return status_page["incidents"][incident_id]

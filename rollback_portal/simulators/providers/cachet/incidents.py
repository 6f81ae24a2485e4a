"""Cachet simulator endpoints for incidents and their updates."""

import uuid
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import State, World

from .account import (
    INCIDENT_LABELS,
    get_page,
    is_authenticated,
    not_found_error,
    paginated_response,
    require_ability,
    serialize_timestamp,
    validation_error,
)
from .components import serialize_component, validate_component_status

ROUTES = Routes()


@ROUTES.add("POST", "/api/incidents")
def create_incident(world: World, request: Request) -> Response:
    """Create an incident. Without `visible`, only authenticated users can see it."""
    page = require_ability(world, request, "incidents.manage")
    payload = request.json_object()
    if not str(payload.get("name") or ""):
        raise validation_error("name", "The name field is required.")
    if len(payload["name"]) > 255:
        raise validation_error("name", "The name field must not be greater than 255 characters.")
    message = _validate_message(payload)
    component_states = {}
    for component in payload.get("components") or []:
        if str(component.get("id")) not in page["components"]:
            raise validation_error("components.0.id", "The selected components.0.id is invalid.")
        component_states[str(component["id"])] = validate_component_status(component.get("status"))

    incident_id = len(page["incidents"]) + 1
    incident = {
        "id": incident_id,
        "guid": str(uuid.uuid4()),
        "name": payload["name"].strip(),
        "status": _validate_status(payload),
        "message": message,
        "visible": bool(payload.get("visible", False)),
        "stickied": bool(payload.get("stickied")),
        "notifications": bool(payload.get("notifications")),
        "at": world.now(),
        "components": component_states,
        "meta": payload.get("meta") or {},
        "updates": [],
    }
    page["incidents"][str(incident_id)] = incident
    if incident["notifications"]:
        page["mails"] += 1  # counts the emails that subscribers would have received
    request.record_effect("incident", incident=incident_id, name=incident["name"])
    return json_response(201, {"data": _serialize_incident(incident)})


@ROUTES.add("PUT", "/api/incidents/{key}")
@ROUTES.add("PATCH", "/api/incidents/{key}")
def update_incident(world: World, request: Request, key: str) -> Response:
    """Update an incident's own fields. `meta` is replaced, not merged."""
    page = require_ability(world, request, "incidents.manage")
    payload = request.json_object()
    incident = _get_incident_or_404(page, key)
    for name in ("name", "message", "visible", "stickied", "notifications", "meta"):
        if name in payload:
            incident[name] = payload[name]
    if "status" in payload:
        incident["status"] = _validate_status(payload)
    request.record_effect("change", incident=incident["id"])
    return json_response(200, {"data": _serialize_incident(incident)})


@ROUTES.add("GET", "/api/incidents")
def list_incidents(world: World, request: Request) -> Response:
    """List visible incidents, newest first, filtered by name, status or metadata."""
    matches = [incident for incident in _list_visible_incidents(world, request) if _matches_filters(incident, request)]
    return paginated_response(request, [_serialize_incident(incident, request) for incident in matches])


@ROUTES.add("GET", "/api/incidents/{key}")
def get_incident(world: World, request: Request, key: str) -> Response:
    """Return an incident with the relations named in `include`."""
    page = get_page(world, request)
    incident = _get_visible_incident_or_404(world, request, key)
    body: dict[str, object] = {"data": _serialize_incident(incident, request)}
    if "components" in request.query_param("include"):
        body["included"] = [
            serialize_component(page["components"][component_id]) for component_id in incident["components"]
        ]
    return json_response(200, body)


@ROUTES.add("GET", "/api/incidents/{key}/updates")
def list_incident_updates(world: World, request: Request, key: str) -> Response:
    """List an incident's updates, oldest first."""
    incident = _get_visible_incident_or_404(world, request, key)
    return paginated_response(request, [_serialize_update(incident_update) for incident_update in incident["updates"]])


@ROUTES.add("POST", "/api/incidents/{key}/updates")
def create_incident_update(world: World, request: Request, key: str) -> Response:
    """Add an update, which also sets the incident's status."""
    page = require_ability(world, request, "incident-updates.manage")
    payload = request.json_object()
    incident = _get_incident_or_404(page, key)
    if "status" not in payload:
        raise validation_error("status", "The status field is required.")
    new_update = {
        "id": int(key) * 1000 + len(incident["updates"]) + 1,  # each incident has its own block of 1000 IDs
        "updateable_id": incident["id"],
        "updateable_type": "incident",
        "status": _validate_status(payload),
        "message": _validate_message(payload),
        "at": world.now(),
    }
    incident["updates"].append(new_update)
    incident["status"] = new_update["status"]
    if incident["notifications"]:
        page["mails"] += 1  # counts the emails that subscribers would have received
    request.record_effect("update", incident=incident["id"], status=new_update["status"])
    return json_response(201, {"data": _serialize_update(new_update)})


def _validate_status(payload: dict[str, Any]) -> int:
    if payload.get("status") not in INCIDENT_LABELS:
        raise validation_error("status", "The selected status is invalid.")
    return int(payload["status"])


def _validate_message(payload: dict[str, object]) -> str:
    if not str(payload.get("message") or "").strip():
        raise validation_error("message", "The message field is required.")
    return str(payload["message"]).strip()  # Laravel trims


def _get_incident_or_404(page: dict[str, Any], incident_id: str) -> dict[str, Any]:
    if incident_id not in page["incidents"]:
        raise not_found_error()
    return page["incidents"][incident_id]


def _get_visible_incident_or_404(world: World, request: Request, incident_id: str) -> State:
    for incident in _list_visible_incidents(world, request):
        if str(incident["id"]) == incident_id:
            return incident
    raise not_found_error()


def _list_visible_incidents(world: World, request: Request) -> list[dict[str, Any]]:
    incidents = list(get_page(world, request)["incidents"].values())[::-1]
    return [incident for incident in incidents if incident["visible"] or is_authenticated(world, request)]


def _matches_filters(incident: dict[str, Any], request: Request) -> bool:
    status = request.query_param("filter[status]")
    if status and status != str(incident["status"]):
        return False
    name = request.query_param("filter[name]")
    if name.lower() not in incident["name"].lower():
        return False
    for param, values in request.query.items():
        if param.startswith("filter[meta]["):
            meta_key = param.removeprefix("filter[meta][").removesuffix("]")
            if str(incident["meta"].get(meta_key)) != values[0]:
                return False
    return True


def _serialize_incident(incident: dict[str, Any], request: Request | None = None) -> dict[str, object]:
    internal_fields = ("at", "components", "updates", "meta")
    attributes = {name: value for name, value in incident.items() if name not in internal_fields}
    if request and "meta" in request.query_param("include"):
        attributes["meta"] = incident["meta"]
    attributes["status"] = {"human": INCIDENT_LABELS[incident["status"]], "value": incident["status"]}
    timestamps = {name: serialize_timestamp(incident["at"]) for name in ("occurred", "published", "created", "updated")}
    return {"id": str(incident["id"]), "type": "incidents", "attributes": {**attributes, **timestamps}}


def _serialize_update(update: dict[str, Any]) -> dict[str, object]:
    """Return the update in Cachet's format. Its stored time, "at", serves as both timestamps."""
    attributes = {name: value for name, value in update.items() if name != "at"}
    attributes["status"] = {"human": INCIDENT_LABELS[update["status"]], "value": update["status"]}
    timestamps = {name: serialize_timestamp(update["at"]) for name in ("created", "updated")}
    return {"id": str(update["id"]), "type": "updates", "attributes": {**attributes, **timestamps}}

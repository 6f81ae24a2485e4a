"""REST routes to list, get, create, update and snooze incidents."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

from .account import PagerDutyApiError, get_account, get_acting_user, get_incident_or_404
from .factories import add_incident, change_status, derive_id, serialize_incident

ROUTES = Routes()
STATUSES = ("triggered", "acknowledged", "resolved")
MAX_PAGINATION_END = 10_000  # upper bound for offset + limit


@ROUTES.add("GET", "/incidents")
def list_incidents(world: World, request: Request) -> Response:
    """Return a page of incidents, newest first."""
    limit = min(request.int_query_param("limit", 25), 100)
    offset = request.int_query_param("offset", 0)
    if offset + limit > MAX_PAGINATION_END:
        raise PagerDutyApiError(400, 2001, "Invalid Input Provided", "Offset plus limit must be at most 10000.")
    matches = [
        record for record in get_account(world, request)["incidents"].values() if _matches_filters(record, request)
    ]
    matches.sort(key=lambda record: record["incident_number"], reverse=True)
    page = Page(matches, offset, limit)
    incidents = [_serialize_for_request(world, request, record) for record in page.items]
    total = len(matches) if request.query_param("total") == "true" else None
    return json_response(
        200, {"incidents": incidents, "limit": limit, "offset": offset, "more": page.has_next, "total": total}
    )


@ROUTES.add("GET", "/incidents/{name}")
def get_incident(world: World, request: Request, name: str) -> Response:
    """Return an incident by id or number."""
    return json_response(
        200, {"incident": _serialize_for_request(world, request, get_incident_or_404(world, request, name))}
    )


@ROUTES.add("POST", "/incidents")
def create_incident(world: World, request: Request) -> Response:
    """Create an incident. Raises a 400 if an open incident has the same `incident_key`."""
    get_acting_user(world, request)  # validates the From header
    account = get_account(world, request)
    fields = request.json_object().get("incident") or {}
    if not fields.get("title") or not fields.get("service"):
        raise PagerDutyApiError(400, 2001, "Invalid Input Provided", "Title and service are required.")
    if fields["service"].get("id") != account["service"]["id"]:
        raise PagerDutyApiError(400, 2001, "Invalid Input Provided", "Service not found.")

    incident_key = str(fields.get("incident_key") or "")
    open_keys = {
        incident["incident_key"] for incident in account["incidents"].values() if incident["status"] != "resolved"
    }
    if incident_key and incident_key in open_keys:
        message = "Open incident with matching dedup key already exists on this service"
        raise PagerDutyApiError(400, 2002, "Arguments Caused Error", message)

    state = world.state("pagerduty")
    slug = next(slug for slug, candidate in state["accounts"].items() if candidate is account)
    new_incident = add_incident(state, slug, str(fields["title"]), world.now(), incident_key)
    body = fields.get("body") or {}
    new_incident["body"] = str(body.get("details", ""))
    new_incident["urgency"] = fields.get("urgency") or "high"
    request.record_effect("open_incident", incident=new_incident["id"], key=incident_key)
    return json_response(201, {"incident": _serialize_for_request(world, request, new_incident)})


@ROUTES.add("PUT", "/incidents/{name}")
def update_incident(world: World, request: Request, name: str) -> Response:
    """Update an incident's status or other fields."""
    user = get_acting_user(world, request)
    record = get_incident_or_404(world, request, name)
    _apply_update(world, request, record, request.json_object().get("incident") or {}, user)
    return json_response(200, {"incident": _serialize_for_request(world, request, record)})


@ROUTES.add("PUT", "/incidents")
def bulk_update_incidents(world: World, request: Request) -> Response:
    user = get_acting_user(world, request)
    updates = request.json_object().get("incidents") or []
    # Look up every incident first, so that an unknown ID fails the request before anything changes.
    records = [(get_incident_or_404(world, request, str(fields.get("id"))), fields) for fields in updates]
    for record, fields in records:
        _apply_update(world, request, record, fields, user)
    return json_response(200, {"incidents": [_serialize_for_request(world, request, record) for record, _ in records]})


@ROUTES.add("POST", "/incidents/{name}/snooze")
def snooze_incident(world: World, request: Request, name: str) -> Response:
    get_acting_user(world, request)  # validates the From header
    record = get_incident_or_404(world, request, name)
    duration = request.json_object().get("duration")
    if not isinstance(duration, int) or not 1 <= duration <= 604800:  # one week, in seconds
        raise PagerDutyApiError(400, 2001, "Invalid Input Provided", "Duration must be between 1 and 604800.")
    request.record_effect("snooze", incident=record["id"], seconds=duration)
    return json_response(201, {"incident": _serialize_for_request(world, request, record)})


@ROUTES.add("GET", "/incidents/{name}/alerts")
def list_alerts(world: World, request: Request, name: str) -> Response:
    """List the single alert of an incident created by an event. Incidents created over REST have none."""
    record = get_incident_or_404(world, request, name)
    alert = {
        "id": derive_id("A", record["id"]),
        "type": "alert",
        "status": "resolved" if record["status"] == "resolved" else "triggered",
        "alert_key": record["incident_key"],
        "summary": record["title"],
        "created_at": record["created_at"],
        "severity": "critical",
        "suppressed": False,
        "service": record["service"],
        "body": {"type": "alert_body", **record.get("alert", {})},
    }
    alerts = [alert] if record.get("by_event") else []
    return json_response(200, {"alerts": alerts, "limit": 25, "offset": 0, "more": False, "total": None})


def _serialize_for_request(world: World, request: Request, record: dict[str, Any]) -> dict[str, object]:
    payload = serialize_incident(record, request.base_url, world.settings("pagerduty"))
    if "body" not in request.query.get("include[]", []):
        del payload["body"]
    return payload


def _apply_update(
    world: World, request: Request, record: dict[str, Any], fields: dict[str, object], user: dict[str, Any]
) -> None:
    """Apply the requested status and field changes to an incident."""
    status = fields.get("status")
    if status is not None:
        if status not in STATUSES:
            raise PagerDutyApiError(400, 1003, "Invalid Status Provided", f"{status} is not a status.")
        if status != record["status"]:
            change_status(record, status, world.now(), user["name"])
            request.record_effect("status", incident=record["id"], status=status)
        elif world.settings("pagerduty")["repeats"] == "refuse":  # simulate an error when the status is already set
            error_codes = {"resolved": 1001, "acknowledged": 1002, "triggered": 1003}
            title = f"Incident Already {status.capitalize()}"
            raise PagerDutyApiError(400, error_codes[status], title, "Incident already has this status.")

    for name in ("title", "urgency", "priority", "conference_bridge"):
        if name in fields:
            record[name] = fields[name]
            request.record_effect("change_incident", incident=record["id"], field=name)


def _matches_filters(record: dict[str, Any], request: Request) -> bool:
    statuses = request.query.get("statuses[]", [])
    if statuses and record["status"] not in statuses:
        return False
    service_ids = request.query.get("service_ids[]", [])
    if service_ids and record["service"]["id"] not in service_ids:
        return False
    incident_key = request.query_param("incident_key")
    if incident_key and record["incident_key"] != incident_key:
        return False

    created_at: str = record["created_at"]  # ISO 8601, so it sorts as text
    # A missing bound defaults to the incident's own time, so that it always matches.
    since = request.query_param("since") or created_at
    until = request.query_param("until") or created_at
    return since <= created_at <= until

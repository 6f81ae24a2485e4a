"""Datadog simulator event endpoints. Events are accepted immediately but become visible after a delay."""

import time
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

ROUTES = Routes()
FIRST_ID = 7_000_000_000_000_000_001


def get_organisation_slug(world: World, request: Request) -> str:
    """Return the slug of the organisation that owns the API key."""
    return world.state("datadog")["api_keys"][request.headers["dd-api-key"]]


@ROUTES.add("POST", "/api/v1/events")
def create_event(world: World, request: Request) -> Response:
    """Create an event. Duplicates are not detected."""
    body = request.json_object()
    has_valid_text = isinstance(body.get("text"), str) and len(body["text"]) <= 4000
    if not body.get("title") or not has_valid_text:
        raise HttpError(json_response(400, {"errors": ["Missing required attributes: title, text"]}))
    events_by_organisation = world.state("datadog")["events"]
    stored_events = events_by_organisation[get_organisation_slug(world, request)]
    event_count = sum(len(events) for events in events_by_organisation.values())
    event_id = FIRST_ID + event_count
    event = {
        "id": event_id,
        "id_str": str(event_id),
        "title": body["title"],
        "text": body["text"],
        "date_happened": int(world.now()),
        "handle": None,
        "priority": body.get("priority") or "normal",
        "related_event_id": None,
        "tags": [str(tag).lower() for tag in body.get("tags") or []],
        "url": f"https://app.datadoghq.example/event/event?id={event_id}",
    }
    received_at = world.now()  # the event becomes visible to reads a few seconds after this
    stored_events.append({**event, "alert_type": body.get("alert_type", "info"), "taken_at": received_at})
    request.record_effect("event", title=body["title"])
    return json_response(202, {"status": "ok", "event": event})


@ROUTES.add("GET", "/api/v1/events")
def list_events(world: World, request: Request) -> Response:
    """List the events in a time range that have all the given tags."""
    clock_offset = world.now() - time.time()  # converts the caller's real times to the simulator's clock
    start = request.int_query_param("start", 0) + clock_offset
    end = request.int_query_param("end", 0) + clock_offset
    if not request.query_param("start") or not request.query_param("end"):
        raise HttpError(json_response(400, {"errors": ["start and end are required"]}))
    tags = [tag for tag in request.query_param("tags").split(",") if tag]

    events = world.state("datadog")["events"][get_organisation_slug(world, request)]
    matches = []
    for event in reversed(events):
        is_in_range = start <= event["date_happened"] <= end
        has_all_tags = all(tag in event["tags"] for tag in tags)
        if _is_visible(world, event) and is_in_range and has_all_tags:
            matches.append(_serialize_event(event))
    page_size = world.settings("datadog")["page"]
    offset = request.int_query_param("page", 0) * page_size
    return json_response(200, {"events": matches[offset : offset + page_size], "status": "ok"})


@ROUTES.add("GET", "/api/v1/events/{number}")
def get_event(world: World, request: Request, number: str) -> Response:
    for event in world.state("datadog")["events"][get_organisation_slug(world, request)]:
        if event["id_str"] == number and _is_visible(world, event):
            return json_response(200, {"event": _serialize_event(event), "status": "ok"})
    raise HttpError(json_response(404, {"errors": ["No event matches that event_id."]}))


def _is_visible(world: World, event: dict[str, Any]) -> bool:
    return bool(event["taken_at"] + world.settings("datadog")["appear_seconds"] <= world.now())


def _serialize_event(event: dict[str, Any]) -> dict[str, object]:
    internal_fields = ("taken_at", "handle", "related_event_id")
    return {name: value for name, value in event.items() if name not in internal_fields}

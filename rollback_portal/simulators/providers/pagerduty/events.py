"""Events API v2: events are accepted immediately and processed after a delay."""

import hashlib

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import State, World

ROUTES = Routes()
ACTIONS = ("trigger", "acknowledge", "resolve")
SEVERITIES = ("critical", "error", "warning", "info")


@ROUTES.add("POST", "/v2/enqueue")
def enqueue_event(world: World, request: Request) -> Response:
    """Accept any well-formed event with 202, whether or not it will match an incident."""
    body = request.json_object()
    state = world.state("pagerduty")
    if errors := _validate_event(state, body):
        return _invalid_event_response(errors)

    key_seed = f"{world.now_ms()}{request.digest}{len(state['pending'])}".encode()
    generated_key = hashlib.sha256(key_seed).hexdigest()[:32]
    dedup_key = str(body.get("dedup_key") or generated_key)
    payload = body.get("payload") or {}
    # As in PagerDuty, events are processed asynchronously. This one takes effect at "appears_at".
    state["pending"].append(
        {
            "routing_key": body["routing_key"],
            "action": body["event_action"],
            "dedup_key": dedup_key,
            "summary": payload.get("summary", ""),
            "about": {"client": body.get("client"), "details": payload.get("custom_details") or {}},
            "appears_at": world.now() + state["simulation"]["event_delay_seconds"],
        }
    )
    request.record_effect("event", action=body["event_action"], dedup_key=dedup_key)
    return json_response(202, {"status": "success", "message": "Event processed", "dedup_key": dedup_key})


@ROUTES.add("POST", "/v2/change/enqueue")
def enqueue_change_event(world: World, request: Request) -> Response:
    """Store a change event. It does not page anyone."""
    body = request.json_object()
    state = world.state("pagerduty")
    payload = body.get("payload") or {}
    if body.get("routing_key") not in state["routing"] or not payload.get("summary"):
        return _invalid_event_response(["'routing_key' and 'payload.summary' are required"])
    state["changes"].append({"summary": payload["summary"], "at": world.now()})
    request.record_effect("change_event", summary=payload["summary"])
    return json_response(202, {"status": "success", "message": "Change event processed"})


def _validate_event(state: State, body: dict[str, object]) -> list[str]:
    errors = []
    if body.get("routing_key") not in state["routing"]:
        errors.append("'routing_key' is invalid")
    if body.get("event_action") not in ACTIONS:
        errors.append("'event_action' must be one of trigger, acknowledge, resolve")
    if len(str(body.get("dedup_key") or "")) > 255:
        errors.append("'dedup_key' is longer than 255 characters")
    if body.get("event_action") == "trigger":
        payload = body.get("payload")
        errors += _validate_payload(payload if isinstance(payload, dict) else {})
    elif not body.get("dedup_key"):
        errors.append("'dedup_key' is missing or blank")
    return errors


def _validate_payload(payload: dict[str, object]) -> list[str]:
    missing_fields = [name for name in ("summary", "source") if not payload.get(name)]
    errors = [f"'payload.{name}' is missing or blank" for name in missing_fields]
    if payload.get("severity") not in SEVERITIES:
        errors.append("'payload.severity' is invalid (must be one of: critical, error, warning, info)")
    if len(str(payload.get("summary") or "")) > 1024:
        errors.append("'payload.summary' is longer than 1024 characters")
    return errors


def _invalid_event_response(errors: list[str]) -> Response:
    return json_response(400, {"status": "invalid event", "message": "Event object is invalid", "errors": errors})

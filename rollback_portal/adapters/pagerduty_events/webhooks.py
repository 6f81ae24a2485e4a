"""The receiving side of the PagerDuty Events API v2: `POST /v2/enqueue`.

Source: PagerDuty/api-schema reference/events-v2/openapiv3.json.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any
from uuid import uuid4

from rollback_portal.sdk.alert_webhooks import AlertWebhookScheme, build_alert_key
from rollback_portal.sdk.alerts import MAX_LABELS, Alert, build_alert, clean_text
from rollback_portal.sdk.webhook_signatures import PayloadError, parse_strict_json

EVENT_ACTIONS = ("trigger", "acknowledge", "resolve")
SEVERITIES = ("critical", "error", "warning", "info")
LABEL_FIELDS = ("source", "component", "group", "class")
MAX_DEDUP_KEY_LENGTH = 255


@dataclass(frozen=True)
class EventsV2Scheme(AlertWebhookScheme):
    """Events that are authenticated by their routing key, and get PagerDuty's responses."""

    header: str = "X-Routing-Key"  # older clients send the key here instead of in the body
    prefix: str = ""
    secret: str = "routing_key"  # noqa: S105

    max_body_bytes = 512 * 1024
    success_status = 202

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if the event's routing key is the secret. Raises PayloadError if the body is not an object."""
        routing_key = _parse_event(body).get("routing_key") or headers.get(self.header)
        return isinstance(routing_key, str) and self.signs(routing_key.strip(), body, secret)

    def describe_authentication_failure(self, headers: Mapping[str, str], query: Mapping[str, str]) -> str:
        return "The routing key is missing or does not match the connection's."

    def redact(self, body: bytes, secret: str) -> bytes:
        """Remove the routing key from the parsed event, because the sender may have escaped it in any way."""
        event = {name: value for name, value in _parse_event(body).items() if name != "routing_key"}
        return super().redact(json.dumps(event).encode(), secret)

    def normalise(self, payload: Mapping[str, object], settings: Mapping[str, object]) -> Mapping[str, object]:
        """Validate the event and convert it to alerts. Raises PayloadError.

        An acknowledgement is accepted but ignored. A trigger without a `dedup_key` gets a random one.
        """
        if errors := _validate(payload):
            raise PayloadError(*errors)
        action = payload["event_action"]
        dedup_key = _get_dedup_key(payload) or uuid4().hex
        alerts = [] if action == "acknowledge" else _build_alerts(payload, build_alert_key(dedup_key))
        return {"event": action, "dedup_key": dedup_key, "alerts": alerts}

    def reply(self, payload: Mapping[str, object]) -> str:
        return json.dumps({"status": "success", "message": "Event processed", "dedup_key": payload["dedup_key"]})

    def format_error(self, status: int, code: str, messages: Sequence[str]) -> tuple[int, dict[str, object]]:
        """Translate a portal error into the status and body of PagerDuty's Events API.

        The status decides what a PagerDuty client does next: it retries after a 429 or 5xx, and otherwise gives up.
        """
        errors = ["Invalid routing key"] if code == "unauthenticated" else list(messages)
        if code == "too_often":  # rate limited
            return 429, {"status": "throttle exceeded", "message": "Too many events", "errors": errors}
        if status >= 500:
            return status, {"status": "unavailable", "message": "Event not processed", "errors": errors}
        status = 400 if status == 422 else status  # PagerDuty rejects an invalid event with 400
        return status, {"status": "invalid event", "message": "Event object is invalid", "errors": errors}


def _parse_event(body: bytes) -> dict[str, object]:
    try:
        event = parse_strict_json(body)
    except ValueError, RecursionError:
        raise PayloadError("The body is not valid JSON.") from None
    if not isinstance(event, dict):
        raise PayloadError("The body is not a JSON object.")
    return event


def _validate(event: Mapping[str, object]) -> list[str]:
    action = event.get("event_action")
    if action not in EVENT_ACTIONS:
        return [f"'event_action' must be one of: {', '.join(EVENT_ACTIONS)}."]

    errors = []
    dedup_key = _get_dedup_key(event)
    is_key_unusable = bool(event.get("dedup_key")) and not dedup_key
    if is_key_unusable or len(dedup_key) > MAX_DEDUP_KEY_LENGTH:
        errors.append(f"'dedup_key' must be a string of at most {MAX_DEDUP_KEY_LENGTH} characters.")
    elif action != "trigger" and not dedup_key:
        errors.append(f"'dedup_key' is required to {action} an alert.")
    if action == "trigger":
        errors += _validate_details(event.get("payload"))
    return errors


def _validate_details(details: object) -> list[str]:
    if not isinstance(details, dict):
        return ["'payload' is required to trigger an alert, and must be an object."]
    errors = [
        f"'payload.{name}' is missing or blank." for name in ("summary", "source") if not clean_text(details.get(name))
    ]
    if clean_text(details.get("severity")).lower() not in SEVERITIES:
        errors.append(f"'payload.severity' must be one of: {', '.join(SEVERITIES)}.")
    return errors


def _get_dedup_key(event: Mapping[str, object]) -> str:
    dedup_key = event.get("dedup_key")
    return str(dedup_key) if clean_text(dedup_key) else ""


def _build_alerts(event: Mapping[str, Any], key: str) -> list[Alert]:
    """Convert a trigger or resolve event to a list of alerts.

    Both are dated by their time of receipt, because a resolve event has no timestamp of its own.
    """
    received_at = datetime.now(UTC).isoformat()
    if event["event_action"] == "resolve":
        title = key  # a resolve event has no summary
        return build_alert(key, title, fires=False, at=received_at)

    details = event["payload"]
    return build_alert(
        key,
        details["summary"],
        fires=True,
        labels=list(_build_labels(event).items())[:MAX_LABELS],
        url=_get_url(event),
        began_at=details.get("timestamp"),
        at=received_at,
    )


def _build_labels(event: Mapping[str, Any]) -> dict[str, str]:
    """Return a trigger event's non-empty labels. Standard fields take precedence over `custom_details`."""
    details = event["payload"]
    labels = {"severity": clean_text(details["severity"]).lower(), "client": clean_text(event.get("client"))}
    labels |= {name: clean_text(details.get(name)) for name in LABEL_FIELDS}
    custom_details = details.get("custom_details")
    if isinstance(custom_details, dict):
        custom_labels = {clean_text(name): clean_text(value) for name, value in custom_details.items()}
        labels |= {name: value for name, value in custom_labels.items() if not labels.get(name)}
    return {name: value for name, value in labels.items() if value}


def _get_url(event: Mapping[str, object]) -> object:
    """Return the first link, which is about the alert, or else the URL of the monitor itself."""
    match event.get("links"):
        case [{"href": str(href)}, *_] if href:
            return href
    return event.get("client_url")

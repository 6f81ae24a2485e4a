"""Incident record helpers shared by the seed data, the REST routes and event processing."""

from typing import Any

from rollback_portal.simulators.server.world import State
from rollback_portal.simulators.shared.timestamps import format_iso_seconds


def add_incident(
    state: State, organisation_slug: str, title: str, timestamp: float, incident_key: str = "", by_event: bool = False
) -> dict[str, object]:
    """Add a triggered incident to an account and return it. `by_event` means that the Events API created it."""
    account = state["accounts"][organisation_slug]
    state["last_number"] += 1
    number = state["last_number"]
    account_prefix = account["service"]["id"][1:7]  # the six characters after the leading "P"
    incident_id = f"Q{account_prefix}{number:05d}"
    record = {
        "id": incident_id,
        "type": "incident",
        "summary": f"[#{number}] {title}",
        "incident_number": number,
        "title": title,
        "status": "triggered",
        "urgency": "high",
        "incident_key": incident_key or incident_id.lower(),
        "created_at": format_iso_seconds(timestamp),
        "updated_at": format_iso_seconds(timestamp),
        "resolved_at": None,
        "last_status_change_at": format_iso_seconds(timestamp),
        "service": {**account["service"], "type": "service_reference"},
        "assignments": [],
        "acknowledgements": [],
        "escalation_policy": account["policy"],
        "priority": None,
        "teams": [],
        "alert_counts": {"all": 1, "triggered": 1, "resolved": 0},
        "incident_type": {"name": "incident_default"},
        "conference_bridge": None,
        "body": "",
        "notes": [],
        "status_updates": [],
        "responder_requests": [],
        "incidents_responders": [],
        "by_event": by_event,
        "log": [{"type": "trigger_log_entry", "created_at": format_iso_seconds(timestamp), "summary": "Triggered"}],
    }
    account["incidents"][incident_id] = record
    return record


def derive_id(prefix: str, incident_id: str) -> str:
    """Return the ID of an object that belongs to an incident: the incident's ID with another leading letter."""
    return prefix + incident_id[1:]


def change_status(record: dict[str, Any], status: str, timestamp: float, by: str) -> None:
    """Set the incident's status and append a log entry. Any status other than resolved reopens it."""
    record.update(
        status=status, updated_at=format_iso_seconds(timestamp), last_status_change_at=format_iso_seconds(timestamp)
    )
    record["resolved_at"] = format_iso_seconds(timestamp) if status == "resolved" else None
    log_entry_kind = {"acknowledged": "acknowledge", "resolved": "resolve", "triggered": "unacknowledge"}[status]
    record["log"].append(
        {
            "type": f"{log_entry_kind}_log_entry",
            "created_at": format_iso_seconds(timestamp),
            "summary": f"{status} by {by}",
        }
    )


def serialize_incident(record: dict[str, Any], base_url: str, settings: dict[str, Any]) -> dict[str, object]:
    """Serialize an incident for the REST API. Notes, status updates and log entries have separate endpoints."""
    hidden_fields = {"notes", "status_updates", "log", "body", "by_event", "alert"}
    is_from_events_api = record.get("by_event")
    if is_from_events_api and settings.get("event_keys") == "on_alerts":  # only the incident's alert shows the key
        hidden_fields.add("incident_key")
    if "coordinated_responding" not in settings["abilities"]:  # a feature of the account's pricing plan
        hidden_fields |= {"responder_requests", "incidents_responders"}
    hidden_fields |= {name for name in ("priority", "conference_bridge") if record[name] is None}
    fields = {name: value for name, value in record.items() if name not in hidden_fields}
    return {
        **fields,
        "self": f"{base_url}/incidents/{record['id']}",
        "html_url": f"{base_url}/view/{record['id']}",
        "body": {"type": "incident_body", "details": record["body"]} if record["body"] else None,
    }

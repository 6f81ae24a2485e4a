"""Delayed processing of accepted events. Events that match no open incident are silently dropped."""

from typing import Any

from rollback_portal.simulators.server.world import State, World

from .factories import add_incident, change_status


def process_due_events(world: World) -> None:
    state = world.state("pagerduty")
    due_events = [event for event in state["pending"] if event["appears_at"] <= world.now()]
    for event in due_events:
        state["pending"].remove(event)
        _process_event(state, event)


def _process_event(state: State, event: dict[str, Any]) -> None:
    """Apply an event to the open incident with its dedup key. Without one, a trigger opens a new incident."""
    organisation = state["routing"][event["routing_key"]]
    processed_at = event["appears_at"]  # events take effect after a simulated delay
    dedup_key = event["dedup_key"]
    open_alert_key = f"{event['routing_key']}/{dedup_key}"
    incident_id = state["open_alerts"].get(open_alert_key, "")
    incident = state["accounts"][organisation]["incidents"].get(incident_id)

    if incident is None or incident["status"] == "resolved":
        if event["action"] == "trigger":
            new_incident = add_incident(state, organisation, event["summary"], processed_at, dedup_key, by_event=True)
            new_incident["alert"] = event["about"]  # the sending client and its custom details
            state["open_alerts"][open_alert_key] = new_incident["id"]
        return

    if event["action"] == "trigger":
        incident["alert_counts"]["all"] += 1
    elif event["action"] == "acknowledge":
        change_status(incident, "acknowledged", processed_at, "the integration")
    else:
        change_status(incident, "resolved", processed_at, "the integration")
        del state["open_alerts"][open_alert_key]

"""Delayed processing of accepted events. Events that match no open incident are silently dropped."""

from typing import Any

from apps.providers.simulation.world import State, World

from .factories import add_incident, change_status


def process_due_events(world: World) -> None:
    state = world.state("pagerduty")
    due_events = [event for event in state["pending"] if event["appears_at"] <= world.now()]
    for event in due_events:
        state["pending"].remove(event)
        _process_event(state, event)


def _process_event(state: State, event: dict[str, Any]) -> None:
    organisation, dedup_key = state["routing"][event["routing_key"]], event["dedup_key"]
    open_alert_key = f"{event['routing_key']}/{dedup_key}"
    existing_incident = state["accounts"][organisation]["incidents"].get(state["open_alerts"].get(open_alert_key, ""))
    still_open = existing_incident is not None and existing_incident["status"] != "resolved"
    if event["action"] == "trigger":
        if still_open and existing_incident is not None:
            existing_incident["alert_counts"]["all"] += 1
            return
        new_incident = add_incident(
            state, organisation, event["summary"], event["appears_at"], dedup_key, by_event=True
        )
        new_incident["alert"] = event["about"]
        state["open_alerts"][open_alert_key] = new_incident["id"]
    elif still_open and existing_incident is not None:
        status = "acknowledged" if event["action"] == "acknowledge" else "resolved"
        change_status(existing_incident, status, event["appears_at"], "the integration")
        if status == "resolved":
            del state["open_alerts"][open_alert_key]

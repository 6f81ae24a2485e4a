"""Pages the on-call responders through the Events API or the REST API. All attempts share one dedup key."""

from __future__ import annotations

from collections.abc import Mapping

from rollback_portal.adapters.pagerduty import outcomes
from rollback_portal.adapters.pagerduty.client import (
    CLIENT_NAME,
    EVENTS_API,
    PORTAL_KEY_PREFIX,
    RESOLVED,
    REST_API,
    SIGNATURE,
    find_incident_by_key,
    get_events_config,
    has_credential,
)
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import ambiguous_outcome, dig, rejected_outcome

MAX_KEY_LENGTH = 255


def get_dedup_key(call: ActionCall, attempt: AttemptContext) -> str:
    """Return the key that deduplicates all attempts of a step, truncated to 255 characters."""
    return str(call.parameters.get("key") or f"{PORTAL_KEY_PREFIX}{attempt.idempotency_key}")[:MAX_KEY_LENGTH]


def observe_trigger(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Observation:
    """Observe whether an incident with our key exists. Raises ProviderError if it cannot be read."""
    if not has_credential(access, "api_token"):
        summary = "An API token is required to check whether PagerDuty created the incident."
        return Observation(
            ObservedState.UNREADABLE,
            f"{summary} This step is safe to retry because it uses the same deduplication key.",
        )
    incident = find_incident_by_key(access, get_dedup_key(call, attempt))
    # A user-supplied key may have been used before. Once that incident is resolved, the key opens a new one.
    is_from_earlier_use = call.parameters.get("key") and dig(incident, "status") == RESOLVED
    if not incident or is_from_earlier_use:
        return Observation(ObservedState.OTHER, "No open PagerDuty incident found with this key.", {"sent": "no"})
    readings = {"incident": dig(incident, "id"), "status": dig(incident, "status")}
    return Observation(ObservedState.DESIRED, "The incident exists in PagerDuty.", {"sent": "yes"}, readings)


def trigger_incident(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Send a trigger event, or create the incident over REST if there is no routing key."""
    if has_credential(access, "routing_key"):
        return send_event(access, attempt, "trigger", get_dedup_key(call, attempt), _build_event_fields(call, attempt))
    if not access.settings.get("service_id"):
        return rejected_outcome("Paging requires a routing key, or an API token and a service ID. Nothing was sent.")
    return _create_incident(access, call, attempt)


def _build_event_fields(call: ActionCall, attempt: AttemptContext) -> dict[str, object]:
    payload = {
        "summary": call.parameters["summary"],
        "source": "rollback-portal",
        "severity": "critical",
        "custom_details": {"reason": call.parameters.get("details") or attempt.reason, "sent_by": CLIENT_NAME},
    }
    fields: dict[str, object] = {"client": CLIENT_NAME, "payload": payload}
    if url := call.parameters.get("url"):
        fields["client_url"] = url
    return fields


def send_event(
    access: ConnectionConfig,
    attempt: AttemptContext,
    action: str,
    dedup_key: str,
    extra_fields: Mapping[str, object] | None = None,
) -> Outcome:
    """Send one Events API event. `action` is trigger, acknowledge or resolve."""
    body = {
        "routing_key": access.credentials["routing_key"],
        "event_action": action,
        "dedup_key": dedup_key,
        **(extra_fields or {}),
    }
    events_config = get_events_config(access)
    response = EVENTS_API.mutate(events_config, attempt, "POST", "/v2/enqueue", body=body)
    return outcomes.classify_event(response, EVENTS_API.extract_error_text(events_config, response), action, dedup_key)


def _create_incident(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    incident_key = get_dedup_key(call, attempt)
    details = call.parameters.get("details") or attempt.reason
    url = call.parameters.get("url")
    if url and url not in details:  # the REST API has no field for a link
        details += f"\n{url}"
    body = {
        "incident": {
            "type": "incident",
            "title": call.parameters["summary"],
            "service": {"id": access.settings["service_id"], "type": "service_reference"},
            "incident_key": incident_key,
            "body": {"type": "incident_body", "details": f"{details}\n\n{SIGNATURE}"},
        }
    }
    response = REST_API.mutate(access, attempt, "POST", "/incidents", body=body)
    try:
        # A duplicate key also gets a 400, in which case the incident already exists.
        existing_incident = find_incident_by_key(access, incident_key) if response.status == 400 else None
    except ProviderError as error:
        return ambiguous_outcome(
            f"PagerDuty returned 400. Could not determine whether the incident already exists: {error}", response
        )
    # A user-supplied key can be reused, so a resolved incident with that key belongs to an earlier page.
    if call.parameters.get("key") and dig(existing_incident, "status") == RESOLVED:
        existing_incident = None
    return outcomes.classify_incident_creation(
        response, REST_API.extract_error_text(access, response), incident_key, existing_incident
    )

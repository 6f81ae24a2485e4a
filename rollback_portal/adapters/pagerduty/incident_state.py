"""Idempotently acknowledges or resolves an incident, identified by id, number or dedup key."""

from __future__ import annotations

from rollback_portal.adapters.pagerduty import outcomes, page
from rollback_portal.adapters.pagerduty.client import (
    RESOLVED,
    REST_API,
    fetch_incident,
    find_incident_by_key,
    has_credential,
    incident_path,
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
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text

STATUS_BY_ACTION = {"acknowledge": "acknowledged", "resolve": RESOLVED}


def get_validation_error(call: ActionCall) -> str:
    """Return an error message unless the call identifies exactly one incident, otherwise ""."""
    incident_ref = call.parameters.get("incident")
    key = call.parameters.get("key")
    if bool(incident_ref) == bool(key):  # both or neither
        return "Specify exactly one of “incident” and “key”."
    if key and len(key) > page.MAX_KEY_LENGTH:
        return f"The key must be at most {page.MAX_KEY_LENGTH} characters."
    return ""


def observe_status(access: ConnectionConfig, call: ActionCall) -> Observation:
    """Observe the incident's status. Raises ProviderError if it cannot be read."""
    if not has_credential(access, "api_token"):
        summary = "An API token is required to read the incident. This step is safe to retry."
        return Observation(ObservedState.UNREADABLE, summary)
    incident = _fetch_incident(access, call)
    if incident is None:
        summary = "No PagerDuty incident found with this key."
        return Observation(ObservedState.OTHER, summary, {"status": "absent"})
    status = dig(incident, "status")
    if not isinstance(status, str):
        raise ProviderError("PagerDuty did not return the incident's status.")
    readings = {"incident": dig(incident, "id"), "status": status, "title": sanitise_text(dig(incident, "title"))}
    state = ObservedState.DESIRED if status == STATUS_BY_ACTION[call.action] else ObservedState.OTHER
    return Observation(state, f"The incident is {status}.", {"status": status}, readings)


def set_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Set the incident's status with one write request. Never reopens a resolved incident."""
    key = call.parameters.get("key")  # a deduplication key, as an alternative to the incident's ID
    if key and has_credential(access, "routing_key"):  # use the Events API, which needs no incident ID
        return page.send_event(access, attempt, call.action, key)  # a no-op unless the incident is open

    needs_id_lookup = bool(key)
    could_reopen_incident = call.action == "acknowledge"
    if needs_id_lookup or could_reopen_incident:
        incident = _fetch_incident(access, call)
    else:  # resolving by ID works even if the incident cannot be read
        incident = _fetch_incident_or_none(access, call)
    if key and not incident:
        return rejected_outcome("No PagerDuty incident found with this key. Nothing was sent.")
    if could_reopen_incident and dig(incident, "status") == RESOLVED:
        return rejected_outcome(
            "The incident is already resolved, and acknowledging it would reopen it. Nothing was sent."
        )
    incident_id = str(dig(incident, "id") or call.parameters.get("incident"))
    return _put_status(access, call, attempt, incident_id)


def _put_status(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, incident_id: str) -> Outcome:
    status = STATUS_BY_ACTION[call.action]
    incident_fields: dict[str, object] = {"type": "incident_reference", "status": status}
    if resolution := call.parameters.get("resolution"):
        incident_fields["resolution"] = resolution
    path = incident_path(incident_id)
    response = REST_API.mutate(access, attempt, "PUT", path, body={"incident": incident_fields})
    return outcomes.classify_status_change(response, REST_API.extract_error_text(access, response), status)


def _fetch_incident(access: ConnectionConfig, call: ActionCall) -> object:
    if key := call.parameters.get("key"):
        return find_incident_by_key(access, key)
    return fetch_incident(access, call.parameters["incident"])


def _fetch_incident_or_none(access: ConnectionConfig, call: ActionCall) -> object:
    """Return the incident, or None if the read fails. Raises NotSentError if no request could be sent at all."""
    try:
        return _fetch_incident(access, call)
    except NotSentError:
        raise
    except ProviderError:
        return None

"""Incident notes, stakeholder status updates and responder requests."""

from __future__ import annotations

from rollback_portal.adapters.pagerduty import outcomes
from rollback_portal.adapters.pagerduty.client import (
    REST_API,
    fetch_incident,
    find_note_by_marker,
    find_user_by_email,
    incident_path,
)
from rollback_portal.sdk.api_client import quote_path_segment
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text

STATUS_UPDATES_UNREADABLE_MESSAGE = "PagerDuty does not report which status updates have been sent."


def append_marker(text: str, attempt: AttemptContext) -> str:
    """Append the attempt's marker, which is used to find the text again."""
    return f"{text}\n\n[{attempt.marker}]"


def observe_note_or_request(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Observation:
    """Observe whether the attempt's note or responder request exists, by the unique marker in its text.

    Raises ProviderError if it cannot be read.
    """
    incident_id = call.parameters["incident"]
    if call.action == "note":
        noun = "note"
        marked_entry = find_note_by_marker(access, incident_id, attempt.marker)
    else:
        noun = "request"
        marked_entry = _find_responder_request(access, incident_id, attempt)
    if marked_entry:
        return Observation(ObservedState.DESIRED, f"The {noun} was added to the incident.", {"sent": "yes"})
    return Observation(ObservedState.OTHER, f"No {noun} from this step was found on the incident.", {"sent": "no"})


def add_note(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    incident_id = call.parameters["incident"]
    body = {"note": {"content": append_marker(call.parameters["content"], attempt)}}
    response = REST_API.mutate(access, attempt, "POST", f"{incident_path(incident_id)}/notes", body=body)
    return outcomes.classify_incident_write(
        response, REST_API.extract_error_text(access, response), ("note", "id"), "added a note to", incident_id
    )


def send_status_update(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Notify the stakeholders. Not idempotent, so the request is never retried."""
    incident_id = call.parameters["incident"]
    body = {"message": call.parameters["message"]}
    if subject := call.parameters.get("subject"):
        body["subject"] = subject
    response = REST_API.mutate(access, attempt, "POST", f"{incident_path(incident_id)}/status_updates", body=body)
    return outcomes.classify_incident_write(
        response,
        REST_API.extract_error_text(access, response),
        confirmation_path=("status_update", "id"),
        success_verb="sent a status update for",
        incident_id=incident_id,
    )


def request_responders(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
    """Request users and escalation policies as responders, on behalf of the connection's user."""
    incident_id = call.parameters["incident"]
    user_ids = call.parameters.get("users") or ()
    policy_ids = call.parameters.get("policies") or ()
    targets = [_build_responder_target(user_id, "user_reference") for user_id in user_ids]
    targets += [_build_responder_target(policy_id, "escalation_policy_reference") for policy_id in policy_ids]

    email = access.settings.get("from_email", "")
    requester_id = dig(find_user_by_email(access, email), "id")
    if not requester_id:
        return rejected_outcome(f"Requester {sanitise_text(email)} is not a PagerDuty user. Nothing was sent.")

    message = append_marker(call.parameters["message"], attempt)
    body = {"requester_id": requester_id, "message": message, "responder_request_targets": targets}
    response = REST_API.mutate(access, attempt, "POST", f"{incident_path(incident_id)}/responder_requests", body=body)
    return outcomes.classify_incident_write(
        response,
        REST_API.extract_error_text(access, response),
        confirmation_path=("responder_request", "requested_at"),
        success_verb="requested responders for",
        incident_id=incident_id,
    )


def get_responder_validation_error(call: ActionCall) -> str:
    """Return an error message if the responder ids are missing or invalid, otherwise ""."""
    user_ids = call.parameters.get("users") or ()
    policy_ids = call.parameters.get("policies") or ()
    target_ids = [*user_ids, *policy_ids]
    try:
        for target_id in target_ids:
            quote_path_segment(target_id, "a PagerDuty ID")  # raises if the ID is invalid
    except ProviderError as error:
        return str(error)
    return "" if target_ids else "Specify at least one user or escalation policy."


def _build_responder_target(target_id: str, reference_type: str) -> dict[str, object]:
    return {"responder_request_target": {"id": target_id, "type": reference_type}}


def _find_responder_request(access: ConnectionConfig, incident_id: str, attempt: AttemptContext) -> object:
    """Return the responder request whose message contains this attempt's unique marker, or None.

    Raises ProviderError if the incident has neither of the two fields in which PagerDuty lists such requests.
    """
    incident = fetch_incident(access, incident_id)
    candidates = [dig(incident, "responder_requests"), dig(incident, "incidents_responders")]
    request_lists = [candidate for candidate in candidates if isinstance(candidate, list)]
    if not request_lists:
        raise ProviderError(
            "PagerDuty did not return responder requests for the incident. Your PagerDuty plan may not include them."
        )
    for request_list in request_lists:
        for responder_request in request_list:
            if attempt.marker in str(dig(responder_request, "message")):
                return responder_request
    return None

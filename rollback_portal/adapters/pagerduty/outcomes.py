"""Maps PagerDuty's responses to write requests to outcomes."""

from __future__ import annotations

from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    retry_later_outcome,
    sanitise_text,
)

# PagerDuty API error codes.
ALREADY_RESOLVED, ALREADY_ACKNOWLEDGED, CONCURRENT_UPDATE = 1001, 1002, 1005
REQUESTER_UNKNOWN = 1008  # the From email is not a user
RETRY_AFTER_UPDATE_SECONDS = 1.0
EVENT_DESCRIPTIONS = {
    "trigger": ("page the on-call responders", "page the on-call responders"),
    "acknowledge": ("acknowledge the incident", "acknowledge the incident with this key, if one is open"),
    "resolve": ("resolve the incident", "resolve the incident with this key, if one is open"),
}
WRITE_DESCRIPTIONS = {
    "note": "add a note to incident {}",
    "status_update": "send a status update for incident {}",
    "responder_request": "request responders for incident {}",
}
ALREADY_EXISTS_MESSAGE = "An incident with this key already exists in PagerDuty."


def classify_event(response: Response, error_text: str, action: str, dedup_key: str) -> Outcome:
    """Return the outcome of an Events API request.

    202 only means accepted: processing is asynchronous, and an event for an unknown key has no effect.
    """
    operation, expected_effect = EVENT_DESCRIPTIONS[action]
    if not response.ok:
        return classify_error_response(response, operation, error_text)
    body = response.json()
    if dig(body, "status") != "success" or dig(body, "dedup_key") not in (dedup_key, None):
        return ambiguous_outcome(
            f"PagerDuty returned {response.status}, but did not confirm the event. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    message = f"PagerDuty accepted the event and will {expected_effect}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"dedup_key": dedup_key})


def classify_status_change(response: Response, error_text: str, status: str) -> Outcome:
    """Return the outcome of a status change. An incident that already has the status counts as success."""
    if response.status in (400, 409):
        code = dig(response.json_or_none(), "error", "code")
        already_set_codes = {"resolved": ALREADY_RESOLVED, "acknowledged": ALREADY_ACKNOWLEDGED}
        if code == already_set_codes[status]:
            return Outcome(OutcomeKind.SUCCEEDED, f"The incident was already {status}.", status=response.status)
        if code == CONCURRENT_UPDATE:
            message = f"The incident was not {status} because it was modified concurrently. Error: “{error_text}”."
            return retry_later_outcome(message, response, RETRY_AFTER_UPDATE_SECONDS)
    if not response.ok:
        return _classify_error(response, error_text, f"mark the incident as {status}")

    body = dig(response.json(), "incident")
    if dig(body, "status") != status:
        return ambiguous_outcome(
            (
                f"PagerDuty returned {response.status}, but the response does not show the incident as "
                f"{status}. {UNKNOWN_EFFECT_MESSAGE}"
            ),
            response,
        )
    evidence = {"incident": dig(body, "id")}
    message = f"PagerDuty incident {sanitise_text(dig(body, 'id'))} is now {status}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence=evidence)


def classify_incident_creation(
    response: Response, error_text: str, incident_key: str, existing_incident: object
) -> Outcome:
    """Return the outcome of creating an incident.

    PagerDuty rejects a duplicate `incident_key`. The caller then passes the `existing_incident` with that key, and the
    rejection counts as success.
    """
    if not response.ok and not existing_incident:
        return _classify_error(response, error_text, "create an incident")

    incident = existing_incident or dig(response.json(), "incident")
    incident_id = dig(incident, "id")
    is_confirmed = bool(incident_id) and dig(incident, "incident_key") in (incident_key, None)
    if response.ok and not is_confirmed:
        return ambiguous_outcome(
            f"PagerDuty returned {response.status}, but the response does not include the incident. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )

    if existing_incident:
        message = ALREADY_EXISTS_MESSAGE
    else:
        message = f"Created PagerDuty incident {sanitise_text(incident_id)}."
    url = str(dig(incident, "html_url") or "")
    return Outcome(
        OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"incident": incident_id}, external_url=url
    )


def classify_incident_write(
    response: Response, error_text: str, confirmation_path: tuple[str, str], success_verb: str, incident_id: str
) -> Outcome:
    """Return the outcome of adding something, such as a note, to an incident.

    The write is confirmed if the response has a value at `confirmation_path`, such as ("note", "id").
    `success_verb` goes into the message, as in "added a note to".
    """
    resource, field = confirmation_path
    if not response.ok:
        return _classify_error(response, error_text, WRITE_DESCRIPTIONS[resource].format(incident_id))
    confirmation = dig(response.json(), resource, field)
    if not confirmation:
        return ambiguous_outcome(
            f"PagerDuty returned {response.status}, but did not confirm the change. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    message = f"PagerDuty {success_verb} incident {incident_id}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={resource: confirmation})


def _classify_error(response: Response, error_text: str, operation: str) -> Outcome:
    if response.status == 402:
        message = (
            f"Could not {operation}: your PagerDuty plan does not include this feature (“{error_text}”). "
            "Nothing was changed. Complete this step manually, or contact PagerDuty to enable the feature."
        )
        return rejected_outcome(message, response=response, error_text=error_text)
    if response.status == 400 and response.body and dig(response.json_or_none(), "error", "code") == REQUESTER_UNKNOWN:
        message = (
            f"PagerDuty rejected the request to {operation}: “{error_text}”. Nothing was changed. The "
            "connection's “From” must be the email address of a PagerDuty user."
        )
        return rejected_outcome(message, response=response)
    return classify_error_response(response, operation, error_text)

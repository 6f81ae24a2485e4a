"""Maps PagerDuty's responses to write requests to outcomes."""

from __future__ import annotations

from typing import Any

from rollback_portal.sdk.contract import Outcome, OutcomeKind, ProviderError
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
    "trigger": ("page the people on call", "page the people on call"),
    "acknowledge": ("acknowledge the incident", "acknowledge the incident with this key, if one is open"),
    "resolve": ("resolve the incident", "resolve the incident with this key, if one is open"),
}
WRITE_DESCRIPTIONS = {
    "note": "add a note to the incident {}",
    "status_update": "tell the stakeholders of the incident {}",
    "responder_request": "ask people to join the incident {}",
}
ALREADY_EXISTS_MESSAGE = "PagerDuty already has the incident with our key."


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
            f"PagerDuty answered {response.status}, but did not confirm the event. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    message = f"PagerDuty took the event and will {expected_effect}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"dedup_key": dedup_key})


def classify_status_change(response: Response, error_text: str, status: str) -> Outcome:
    """Return the outcome of a status change. An incident that already has the status counts as success."""
    code = dig(_parse_json_or_none(response), "error", "code") if not response.ok else None
    already_set_code = {"resolved": ALREADY_RESOLVED, "acknowledged": ALREADY_ACKNOWLEDGED}[status]
    if response.status in (400, 409) and code == already_set_code:
        return Outcome(OutcomeKind.SUCCEEDED, f"The incident was {status} already.", status=response.status)
    if response.status in (400, 409) and code == CONCURRENT_UPDATE:
        message = f"Somebody changed the incident at the same moment. It says: “{error_text}”. It was not {status}."
        return retry_later_outcome(message, response, RETRY_AFTER_UPDATE_SECONDS)
    if not response.ok:
        return _classify_error(response, error_text, f"set the incident to {status}")
    body = dig(response.json(), "incident")
    if dig(body, "status") != status:
        return ambiguous_outcome(
            (
                f"PagerDuty answered {response.status}, but does not show the incident as {status}. "
                f"{UNKNOWN_EFFECT_MESSAGE}"
            ),
            response,
        )
    evidence = {"incident": dig(body, "id")}
    message = f"PagerDuty shows the incident {sanitise_text(dig(body, 'id'))} as {status}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence=evidence)


def classify_incident_creation(
    response: Response, error_text: str, incident_key: str, existing_incident: Any
) -> Outcome:
    """Return the outcome of creating an incident. `existing_incident` is an earlier one with our key."""
    incident = existing_incident or (dig(response.json(), "incident") if response.ok else None)
    if response.ok and (not dig(incident, "id") or dig(incident, "incident_key") not in (incident_key, None)):
        return ambiguous_outcome(
            f"PagerDuty answered {response.status}, but not with an incident. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    if incident:
        message = (
            ALREADY_EXISTS_MESSAGE
            if existing_incident
            else f"PagerDuty made the incident {sanitise_text(dig(incident, 'id'))}."
        )
        return Outcome(
            OutcomeKind.SUCCEEDED,
            message,
            status=response.status,
            evidence={"incident": dig(incident, "id")},
            external_url=str(dig(incident, "html_url") or ""),
        )
    return _classify_error(response, error_text, "make an incident")


def classify_incident_write(
    response: Response, error_text: str, confirmation_path: tuple[str, str], success_verb: str, incident_id: str
) -> Outcome:
    """Return the outcome of a write to an incident. `confirmation_path` locates the confirming field."""
    if not response.ok:
        return _classify_error(response, error_text, WRITE_DESCRIPTIONS[confirmation_path[0]].format(incident_id))
    confirmation = dig(response.json(), *confirmation_path)
    if not confirmation:
        return ambiguous_outcome(
            f"PagerDuty answered {response.status}, but not with what was written. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    message = f"PagerDuty {success_verb} the incident {incident_id}."
    return Outcome(
        OutcomeKind.SUCCEEDED, message, status=response.status, evidence={confirmation_path[0]: confirmation}
    )


def _classify_error(response: Response, error_text: str, operation: str) -> Outcome:
    if response.status == 402:
        message = (
            f"PagerDuty refused to {operation}: the account's plan does not have this (“{error_text}”). "
            "Nothing was changed. "
            "Do it by hand in another way, or ask PagerDuty for the ability."
        )
        return rejected_outcome(message, response=response)
    if (
        response.status == 400
        and response.body
        and dig(_parse_json_or_none(response), "error", "code") == REQUESTER_UNKNOWN
    ):
        message = (
            f"PagerDuty refused to {operation}: “{error_text}”. Nothing was changed. The connection's “From” must be "
            "the e-mail address of a PagerDuty user."
        )
        return rejected_outcome(message, response=response)
    return classify_error_response(response, operation, error_text)


def _parse_json_or_none(response: Response) -> Any:
    try:
        return response.json()
    except ProviderError:
        return None

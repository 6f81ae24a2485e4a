"""Convert Statuspage's responses to write requests into outcomes."""

from __future__ import annotations

from rollback_portal.adapters.statuspage.client import RATE_LIMIT_STATUSES, RATE_LIMIT_WAIT_SECONDS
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


def classify_incident_response(
    response: Response, error_text: str, operation: str, success_message: str, expected_fields: dict[str, object]
) -> Outcome:
    """Return the outcome of an incident change. The response must echo all of `expected_fields`."""
    if not response.ok:
        return _classify_error(response, error_text, operation)
    body = response.json()
    incident_id = dig(body, "id")
    shows_change = all(dig(body, name) == value for name, value in expected_fields.items())
    if not isinstance(incident_id, str) or not shows_change:
        return ambiguous_outcome(
            f"Statuspage returned {response.status}, but the response does not show the requested change. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    evidence = {"incident": sanitise_text(incident_id), "status": sanitise_text(dig(body, "status"))}
    link = dig(body, "shortlink")
    url = link if isinstance(link, str) and link.startswith(("https://", "http://")) else ""
    return Outcome(OutcomeKind.SUCCEEDED, success_message, status=response.status, evidence=evidence, external_url=url)


def classify_component_response(
    response: Response, error_text: str, component_id: str, name: str, status: str
) -> Outcome:
    """Return the outcome of setting a component's status."""
    if not response.ok:
        return _classify_error(response, error_text, f"set {name} to {status}")
    body = response.json()
    if dig(body, "id") != component_id or dig(body, "status") != status:
        return ambiguous_outcome(
            f"Statuspage returned {response.status}, but the response does not show {name} as {status}. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    text = f"Set {name} to {format_status(status)} in Statuspage."
    return Outcome(OutcomeKind.SUCCEEDED, text, status=response.status, evidence={"component": component_id})


def format_status(status: object) -> str:
    return sanitise_text(status).replace("_", " ") or "unknown"


def _classify_error(response: Response, error_text: str, operation: str) -> Outcome:
    if response.status in RATE_LIMIT_STATUSES:
        text = (
            f"Statuspage's rate limit of one request per second was exceeded ({response.status}). Nothing was changed."
        )
        return retry_later_outcome(text, response, RATE_LIMIT_WAIT_SECONDS)
    if response.status == 404:
        text = f"Could not {operation}: the page, incident or component was not found in Statuspage."
        return rejected_outcome(
            f"{text} Nothing was changed. Check the page ID and the API key's access.", response=response
        )
    return classify_error_response(response, operation, error_text)

"""Classification of Cachet's responses to write requests."""

from __future__ import annotations

from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    sanitise_text,
)


def classify_response(
    response: Response, error_text: str, operation: str, success_message: str, expected: dict[str, object]
) -> Outcome:
    """Return the outcome of a write. To succeed, the response must echo every attribute in `expected`."""
    if response.status == 401:
        return rejected_outcome(
            f"Cachet rejected the API token. Nothing was changed. Enter a valid token to {operation}.",
            error_text=error_text,
            response=response,
        )
    if response.status == 403:
        advice = "The token needs incidents.manage, incident-updates.manage and components.manage."
        return rejected_outcome(
            f"The Cachet token does not have permission to {operation}. Nothing was changed. {advice}",
            error_text=error_text,
            response=response,
        )
    if not response.ok:
        return classify_error_response(response, operation, error_text)
    body = response.json()
    resource_id = dig(body, "data", "id")
    attributes = dig(body, "data", "attributes")
    shows_change = all(_unwrap_attribute(dig(attributes, name)) == value for name, value in expected.items())
    if not resource_id or not shows_change:
        return ambiguous_outcome(
            f"Cachet returned {response.status}, but the response does not show the requested change. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    return Outcome(
        OutcomeKind.SUCCEEDED, success_message, status=response.status, evidence={"id": sanitise_text(resource_id)}
    )


def format_state(state: str) -> str:
    return state.replace("_", " ") or "in an unrecognised state"


def _unwrap_attribute(attribute: object) -> object:
    """Return the attribute's value. Cachet wraps enums such as the status in an object with name and value."""
    return attribute.get("value") if isinstance(attribute, dict) else attribute

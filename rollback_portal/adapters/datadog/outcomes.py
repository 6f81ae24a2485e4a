"""Classification of Datadog's response to a posted event."""

from __future__ import annotations

from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, classify_error_response, dig


def classify_event_response(response: Response, error_text: str) -> Outcome:
    """Return the outcome of posting an event. A 202 means accepted; the event appears shortly afterwards."""
    if not response.ok:
        return classify_error_response(response, "post an event", error_text)
    body = response.json()
    event_id = dig(body, "event", "id_str") or dig(body, "event", "id")
    if dig(body, "status") != "ok" or not event_id:
        return ambiguous_outcome(
            f"Datadog returned {response.status}, but the response does not include the event. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    url = str(dig(body, "event", "url") or "")
    evidence = {"event": str(event_id)}
    return Outcome(
        OutcomeKind.SUCCEEDED,
        "Datadog accepted the event.",
        status=response.status,
        evidence=evidence,
        external_url=url,
    )

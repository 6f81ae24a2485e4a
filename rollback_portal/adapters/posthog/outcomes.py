"""Maps PostHog's response to an annotation request to an outcome."""

from __future__ import annotations

from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, classify_error_response, dig


def classify_annotation(response: Response, error_text: str, content: str) -> Outcome:
    """Return the outcome of creating an annotation."""
    if not response.ok:
        return classify_error_response(response, "create an annotation", error_text)
    annotation = response.json()
    if not dig(annotation, "id") or dig(annotation, "content") != content:
        return ambiguous_outcome(
            f"PostHog returned {response.status}, but the response does not include the annotation. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    message = "Created the annotation in PostHog."
    return Outcome(
        OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"annotation": dig(annotation, "id")}
    )

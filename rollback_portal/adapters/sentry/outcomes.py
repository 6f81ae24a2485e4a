"""Maps Sentry's responses to release and deploy requests to outcomes."""

from __future__ import annotations

from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, ambiguous_outcome, classify_error_response, dig

ALREADY_EXISTS_STATUS = 208


def classify_release(response: Response, error_text: str, version: str) -> Outcome:
    """Return the outcome of creating a release. Both 201 (created) and 208 (already exists) are success."""
    if not response.ok:
        return classify_error_response(response, f"create release {version}", error_text)
    if dig(response.json(), "version") != version:
        return ambiguous_outcome(
            f"Sentry returned {response.status}, but the response does not include release {version}. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    result = "already exists" if response.status == ALREADY_EXISTS_STATUS else "was created"
    return Outcome(OutcomeKind.SUCCEEDED, f"Release {version} {result} in Sentry.", status=response.status)


def classify_deploy(response: Response, error_text: str, version: str, environment: str) -> Outcome:
    """Return the outcome of recording a deploy."""
    operation = f"record a deploy of {version} to {environment}"
    if response.status == 404:
        operation_with_hint = f"{operation} (release {version} not found; create the release first)"
        return classify_error_response(response, operation_with_hint, error_text)
    if not response.ok:
        return classify_error_response(response, operation, error_text)
    deploy = response.json()
    if not dig(deploy, "id") or dig(deploy, "environment") != environment:
        return ambiguous_outcome(
            f"Sentry returned {response.status}, but the response does not include the deploy. "
            f"{UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    message = f"Sentry recorded the deploy of {version} to {environment}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"deploy": dig(deploy, "id")})

"""Map LaunchDarkly's responses to flag changes to outcomes, and describe a flag's state."""

from __future__ import annotations

from collections.abc import Callable

from rollback_portal.adapters.launchdarkly import approvals
from rollback_portal.adapters.launchdarkly.client import API
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    retry_later_outcome,
    sanitise_text,
)

RETRY_AFTER_CONFLICT_SECONDS = 1.0


def build_failure(
    access: ConnectionConfig,
    response: Response,
    flag: str,
    operation: str,
    result_phrase: str,
    describe_approval: Callable[[], str],
) -> Outcome:
    """Return the outcome of a flag change that LaunchDarkly did not confirm.

    `operation` is a verb phrase ("turn X off") and `result_phrase` its participle ("turned off"). `describe_approval`
    is called only if an approval is required, and describes the approval request.
    """
    error_text = API.extract_error_text(access, response)
    detail = f" Error: “{error_text}”." if error_text else ""
    if approvals.is_approval_required(response, error_text):
        environment = access.settings.get("environment_key")
        return rejected_outcome(
            f"LaunchDarkly requires approval for changes in {environment}.{detail} {flag} was not changed, "
            f"and retrying will not help. {describe_approval()} Once the flag is {result_phrase} in "
            "LaunchDarkly, mark this step as done.",
            needs_operator=True,
            response=response,
            error_text=error_text,
            category=ErrorCategory.REJECTED,  # whatever the status, other credentials would not help
        )
    if response.status == 409:
        # Documented as atomic and safe to retry.
        message = f"{flag} was not {result_phrase} because of a concurrent change (409).{detail}"
        return retry_later_outcome(message, response, RETRY_AFTER_CONFLICT_SECONDS)
    if response.status == 404:
        return rejected_outcome(
            f"Flag {flag} not found in this LaunchDarkly project, or the token cannot access it.{detail} "
            f"{flag} was not changed. Check the flag keys.",
            response=response,
        )
    # Earlier flags of this step may have been switched, so the message names only this one.
    return classify_error_response(response, operation, error_text, unchanged=f"{flag} was not changed")


def build_toggle_outcome(response: Response, flag: str, environment: str, turn_on: bool) -> Outcome:
    """Return the outcome of a 2xx response to a toggle: unknown unless the body is consistent with it."""
    body = response.json()
    if dig(body, "key") != flag:
        return ambiguous_outcome(
            f"LaunchDarkly returned {response.status}, but the response did not include flag {flag}.", response
        )
    reported_on = dig(body, "environments", environment, "on")
    if reported_on is not None and reported_on != turn_on:
        return ambiguous_outcome(f"LaunchDarkly returned {response.status} but reports {flag} as unchanged.", response)
    return Outcome(
        OutcomeKind.SUCCEEDED,
        f"LaunchDarkly turned {flag} {'on' if turn_on else 'off'} in {environment}.",
        status=response.status,
        evidence={"version": dig(body, "environments", environment, "version") or dig(body, "_version")},
    )


def describe_flag_state(flag_data: object, environment: str) -> str:
    """Describe a flag's state, including the variation it serves while off."""
    if dig(flag_data, "environments", environment, "on"):
        return "on"
    index = dig(flag_data, "environments", environment, "offVariation")
    variation = dig(flag_data, "variations", index) if isinstance(index, int) else None
    if variation is None:
        return "off; applications use their own default"
    return f"off, serves {sanitise_text(dig(variation, 'name') or dig(variation, 'value'))}"

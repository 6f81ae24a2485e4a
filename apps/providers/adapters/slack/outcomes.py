"""Maps Slack's response to a message request to an outcome, based on `ok` since errors also return 200."""

from __future__ import annotations

from apps.providers.adapters.slack.client import (
    AMBIGUOUS_ERRORS,
    CATEGORY_BY_ERROR,
    RATE_LIMIT_ERRORS,
    format_error,
    parse_body,
)
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    rejected_outcome,
    retry_later_outcome,
    sanitise_text,
)


def classify_response(response: Response, error_text: str, channel: str, verb: str = "post") -> Outcome:
    """Return the outcome of posting or updating a message in `channel`."""
    past_tense = f"{verb}d" if verb.endswith("e") else f"{verb}ed"
    if not response.ok:
        return classify_error_response(response, f"{verb} the message in {sanitise_text(channel)}", error_text)
    body = parse_body(response)
    if body is None:
        return ambiguous_outcome(
            f"Slack returned {response.status} with an invalid response body. {UNKNOWN_EFFECT_MESSAGE}",
            response,
        )
    if body["ok"]:
        channel_id, ts = sanitise_text(body.get("channel") or channel), sanitise_text(body.get("ts"))
        evidence = {"channel": channel_id, "ts": ts}
        message = f"Message {past_tense} in Slack channel {sanitise_text(channel)}."
        return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence=evidence)
    error_code = body.get("error")
    message = format_error("the message", body)
    if isinstance(error_code, str) and error_code in RATE_LIMIT_ERRORS:
        return retry_later_outcome(f"{message} Nothing was {past_tense}. Try again later.", response)
    if not isinstance(error_code, str) or error_code in AMBIGUOUS_ERRORS:
        return ambiguous_outcome(f"{message} {UNKNOWN_EFFECT_MESSAGE}", response)
    return rejected_outcome(
        f"{message} Nothing was {past_tense}.",
        response=response,
        error_text=sanitise_text(error_code),
        category=CATEGORY_BY_ERROR.get(error_code),
    )

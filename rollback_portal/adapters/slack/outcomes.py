"""Maps Slack's response to a write request to an outcome, based on `ok` since errors also return 200."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.slack.client import (
    AMBIGUOUS_ERRORS,
    API,
    CATEGORY_BY_ERROR,
    RATE_LIMIT_ERRORS,
    format_error,
    parse_body,
)
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    capture_outcome,
    classify_error_response,
    dig,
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
    if body is None or not body["ok"]:
        return _classify_failure(response, body, "the message", f"Nothing was {past_tense}.")
    channel_id = sanitise_text(body.get("channel") or channel)
    ts = sanitise_text(body.get("ts"))
    message = f"Message {past_tense} in Slack channel {sanitise_text(channel)}."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"channel": channel_id, "ts": ts})


def call_write_method(
    provider: Any,
    access: ConnectionConfig,
    attempt: AttemptContext,
    method: str,
    arguments: Mapping[str, object],
    operation: str,
) -> Outcome:
    """Call a `views.*` or `conversations.*` method once. `operation` is a phrase for messages, such as "invite a user".

    The outcome's `evidence` has the `channel` ID from the response or, if Slack reports a failure, its `error` code.
    """

    def send_request() -> Outcome:
        response = API.mutate(access, attempt, "POST", f"/api/{method}", body=arguments)
        if not response.ok:
            return classify_error_response(response, operation, API.extract_error_text(access, response))
        body = parse_body(response)
        if body is None or not body["ok"]:
            # No sentence such as "Nothing was posted." (`unchanged`) is appended to the message.
            outcome = _classify_failure(response, body, f"the request to {operation}", unchanged="")
            return replace(outcome, evidence={"error": sanitise_text(dig(body, "error"))})
        evidence = {"channel": sanitise_text(dig(body, "channel", "id"))}
        return Outcome(OutcomeKind.SUCCEEDED, f"Slack accepted the request to {operation}.", evidence=evidence)

    return capture_outcome(provider, method, send_request)


def _classify_failure(response: Response, body: dict[str, object] | None, subject: str, unchanged: str) -> Outcome:
    """Classify a failure that Slack reported with HTTP 2xx. `body` is None if it could not be parsed.

    `unchanged`, such as "Nothing was posted.", is appended to the message if the request certainly had no effect.
    """
    if body is None:
        return ambiguous_outcome(
            f"Slack returned {response.status} with an invalid response body. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    error_code = body.get("error")
    message = format_error(subject, body)
    if not isinstance(error_code, str) or error_code in AMBIGUOUS_ERRORS:
        return ambiguous_outcome(f"{message} {UNKNOWN_EFFECT_MESSAGE}", response)
    message = f"{message} {unchanged}".strip()
    if error_code in RATE_LIMIT_ERRORS:
        return retry_later_outcome(f"{message} Try again later.", response)
    return rejected_outcome(
        message, response=response, error_text=sanitise_text(error_code), category=CATEGORY_BY_ERROR.get(error_code)
    )

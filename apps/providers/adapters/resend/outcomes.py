"""Maps Resend's batch send response to an outcome, using the error name where the status is ambiguous."""

from __future__ import annotations

from apps.providers.adapters.resend.client import get_error_name
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    retry_later_outcome,
)

QUOTA_PERIOD_BY_ERROR = {"daily_quota_exceeded": "today's", "monthly_quota_exceeded": "this month's"}
IN_FLIGHT_WAIT_SECONDS = 2.0
IDEMPOTENCY_WINDOW_MESSAGE = "Resend keeps a key for 24 hours; within them the same mail is never sent twice."


def classify_response(response: Response, error_text: str, email_count: int) -> Outcome:
    """Return the outcome of sending a batch of `email_count` emails."""
    quoted_error, error_name = f" It says: “{error_text}”." if error_text else "", get_error_name(response)
    if response.ok:
        return _confirm_accepted(response, email_count)
    if error_name in QUOTA_PERIOD_BY_ERROR:
        return rejected_outcome(
            "Resend's plan allows no more mails: "
            f"{QUOTA_PERIOD_BY_ERROR[error_name]} quota is used up.{quoted_error} Nothing was sent. "
            "Raise the plan, or tell people in another way.",
            needs_operator=True,
            response=response,
        )
    if response.status == 409 and error_name == "concurrent_idempotent_requests":
        message = f"Resend is still busy with the same mail.{quoted_error} Nothing was sent a second time."
        return retry_later_outcome(message, response, IN_FLIGHT_WAIT_SECONDS)
    if response.status == 409 and error_name == "invalid_idempotent_request":
        return rejected_outcome(
            f"Under this step's key Resend has already taken a mail with other content.{quoted_error} Nothing was "
            "sent now. "
            "Look in Resend what was sent, and decide whether people need another mail.",
            needs_operator=True,
            response=response,
        )
    if response.status == 403 and error_name == "validation_error":
        return rejected_outcome(
            f"Resend does not let this sender mail these people (403).{quoted_error} Nothing was sent. "
            "Verify the sender's domain in Resend, or correct the sender in the connection.",
            response=response,
        )
    return classify_error_response(response, f"send {_format_email_count(email_count)}", error_text)


def _confirm_accepted(response: Response, email_count: int) -> Outcome:
    entries = dig(response.json(), "data")
    email_ids = [
        email_id for email_id in (dig(entry, "id") for entry in entries or []) if isinstance(email_id, str) and email_id
    ]
    if not isinstance(entries, list) or len(email_ids) != email_count:
        message = (
            f"Resend answered {response.status}, but named {len(email_ids)} mails and not {email_count}. "
            f"{UNKNOWN_EFFECT_MESSAGE} {IDEMPOTENCY_WINDOW_MESSAGE}"
        )
        return ambiguous_outcome(message, response)
    message = (
        f"Resend accepted {_format_email_count(email_count)}. Whether they arrive is told by its delivery reports."
    )
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"mails": email_ids})


def _format_email_count(email_count: int) -> str:
    return "1 mail" if email_count == 1 else f"{email_count} mails"

"""Maps Resend's batch send response to an outcome, using the error name where the status is ambiguous."""

from __future__ import annotations

from rollback_portal.adapters.resend.client import get_error_name
from rollback_portal.sdk.contract import ErrorCategory, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    rejected_outcome,
    retry_later_outcome,
)
from rollback_portal.text import format_count

QUOTA_PERIOD_BY_ERROR = {"daily_quota_exceeded": "daily", "monthly_quota_exceeded": "monthly"}
IN_FLIGHT_WAIT_SECONDS = 2.0
IDEMPOTENCY_WINDOW_MESSAGE = (
    "Resend deduplicates requests for 24 hours, so a retry within that time does not send a duplicate."
)


def classify_response(response: Response, error_text: str, email_count: int) -> Outcome:
    """Return the outcome of sending a batch of `email_count` emails."""
    quoted_error = f" Error: “{error_text}”." if error_text else ""
    error_name = get_error_name(response)
    if response.ok:
        return _confirm_accepted(response, email_count)
    if error_name in QUOTA_PERIOD_BY_ERROR:
        return rejected_outcome(
            f"Your {QUOTA_PERIOD_BY_ERROR[error_name]} Resend quota is exhausted.{quoted_error} Nothing was "
            "sent. Upgrade your Resend plan or use another notification channel.",
            needs_operator=True,
            response=response,
            error_text=error_text,
            category=ErrorCategory.QUOTA,
        )
    if response.status == 409 and error_name == "concurrent_idempotent_requests":
        message = f"Resend is still processing the same email.{quoted_error} No duplicate was sent."
        return retry_later_outcome(message, response, IN_FLIGHT_WAIT_SECONDS)
    if response.status == 409 and error_name == "invalid_idempotent_request":
        return rejected_outcome(
            f"Resend already accepted an email with different content for this step.{quoted_error} This email "
            "was not sent. Review the earlier email in Resend before sending another.",
            needs_operator=True,
            response=response,
        )
    if response.status == 403 and error_name == "validation_error":
        return rejected_outcome(
            f"Resend does not allow this sender to email these recipients (403).{quoted_error} Nothing was "
            "sent. Verify the sender's domain in Resend, or change the sender in the connection.",
            error_text=error_text,
            response=response,
        )
    return classify_error_response(response, f"send {format_count(email_count, 'email')}", error_text)


def _confirm_accepted(response: Response, email_count: int) -> Outcome:
    entries = dig(response.json(), "data")
    reported_ids = [dig(entry, "id") for entry in entries or []]
    email_ids = [email_id for email_id in reported_ids if isinstance(email_id, str) and email_id]
    if not isinstance(entries, list) or len(email_ids) != email_count:
        message = (
            f"Resend returned {response.status}, but confirmed {len(email_ids)} of {email_count} emails. "
            f"{UNKNOWN_EFFECT_MESSAGE} {IDEMPOTENCY_WINDOW_MESSAGE}"
        )
        return ambiguous_outcome(message, response)
    message = f"Resend accepted {format_count(email_count, 'email')}. See Resend for delivery status."
    return Outcome(OutcomeKind.SUCCEEDED, message, status=response.status, evidence={"mails": email_ids})

"""Sends personal notices through the portal's email backend: SMTP or an Anymail service."""

from __future__ import annotations

from smtplib import SMTPException, SMTPRecipientsRefused, SMTPResponseException
from urllib.parse import urlsplit

from anymail.exceptions import AnymailError
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.mail import EmailMessage

from apps.communications.models import Notification
from rollback_portal.sdk.contract import AttemptContext, Outcome, OutcomeKind

SMTP_AUTH_ERROR_CODES = frozenset({530, 534, 535, 538})  # retryable: an operator can fix the configuration


def send_email(notification: Notification, attempt: AttemptContext) -> Outcome:
    """Make one delivery attempt. Retries reuse the Message-ID, so mailboxes can deduplicate them."""
    assert notification.person is not None
    host = urlsplit(settings.BASE_URL).hostname or "localhost"
    headers = {"Message-ID": f"<{notification.pk}@{host}>", "Auto-Submitted": "auto-generated"}
    message = EmailMessage(notification.subject, notification.text, None, [notification.person.email], headers=headers)
    if not attempt.permit():
        return Outcome(OutcomeKind.NOT_SENT, "Another worker is sending this email.")
    try:
        message.send()
    except (SMTPException, AnymailError, ImproperlyConfigured, OSError) as error:
        return _classify_error(error, notification.person.email)
    return Outcome(OutcomeKind.SUCCEEDED, "Accepted by the mail server.")


def _classify_error(error: Exception, email: str) -> Outcome:
    """Classify a failure as permanent (REJECTED) or retryable (NOT_SENT)."""
    code, error_text = getattr(error, "status_code", None) or 0, str(error)
    if isinstance(error, SMTPRecipientsRefused):
        code, smtp_reply = next(iter(error.recipients.values()))
        error_text = _decode_reply(smtp_reply)
    elif isinstance(error, SMTPResponseException):
        code, error_text = error.smtp_code, _decode_reply(error.smtp_error)
    if isinstance(error, SMTPException) and 500 <= code < 600 and code not in SMTP_AUTH_ERROR_CODES:
        return Outcome(
            OutcomeKind.REJECTED, f"The mail server rejected the email to {email}: {code} {error_text}"[:500]
        )
    if code == 422 or type(error).__name__ == "AnymailRecipientsRefused":
        return Outcome(OutcomeKind.REJECTED, f"The email provider rejected the email to {email}: {error_text}"[:500])
    return Outcome(OutcomeKind.NOT_SENT, f"Could not send the email: {error_text or type(error).__name__}"[:500])


def _decode_reply(smtp_reply: bytes | str) -> str:
    return smtp_reply.decode("utf-8", "replace") if isinstance(smtp_reply, bytes) else smtp_reply

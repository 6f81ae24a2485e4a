"""Mail one person by the portal's own mail: a mail server, or another service of the mail library."""

from __future__ import annotations

from smtplib import SMTPException, SMTPRecipientsRefused, SMTPResponseException
from urllib.parse import urlsplit

from anymail.exceptions import AnymailError
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.mail import EmailMessage

from apps.communications.models import Notice
from rollback_portal.sdk.contract import Outcome, OutcomeKind, Sending

CONFIGURATION = frozenset({530, 534, 535, 538})  # the server does not let the portal in: an operator can change that


def mail(notice: Notice, sending: Sending) -> Outcome:
    """Send once. A repeat has the same Message-ID, by which mailboxes know it."""
    assert notice.person is not None
    host = urlsplit(settings.BASE_URL).hostname or "localhost"
    headers = {"Message-ID": f"<{notice.pk}@{host}>", "Auto-Submitted": "auto-generated"}
    message = EmailMessage(notice.subject, notice.text, None, [notice.person.email], headers=headers)
    if not sending.permit():
        return Outcome(OutcomeKind.NOT_SENT, "Somebody else sends it.")
    try:
        message.send()
    except (SMTPException, AnymailError, ImproperlyConfigured, OSError) as error:
        return _failed(error, notice.person.email)
    return Outcome(OutcomeKind.SUCCEEDED, "The mail server took it.")


def _failed(error: Exception, address: str) -> Outcome:
    """Tell a mail that will never be taken from one that may be taken later."""
    code, said = getattr(error, "status_code", None) or 0, str(error)
    if isinstance(error, SMTPRecipientsRefused):
        code, answer = next(iter(error.recipients.values()))
        said = _text(answer)
    elif isinstance(error, SMTPResponseException):
        code, said = error.smtp_code, _text(error.smtp_error)
    if isinstance(error, SMTPException) and 500 <= code < 600 and code not in CONFIGURATION:
        return Outcome(OutcomeKind.REJECTED, f"The mail server refused the mail to {address}: {code} {said}"[:500])
    if code == 422 or type(error).__name__ == "AnymailRecipientsRefused":
        return Outcome(OutcomeKind.REJECTED, f"The mail service refused the mail to {address}: {said}"[:500])
    return Outcome(OutcomeKind.NOT_SENT, f"The mail server did not take the mail: {said or type(error).__name__}"[:500])


def _text(answer: bytes | str) -> str:
    return answer.decode("utf-8", "replace") if isinstance(answer, bytes) else answer

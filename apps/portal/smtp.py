"""The email backend for an `smtp://` or `smtps://` EMAIL_URL. It uses the same session as `mail` connections."""

from __future__ import annotations

import email.policy
import smtplib
import socket
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from email.utils import parseaddr

from django.conf import settings
from django.core.mail import EmailMessage
from django.core.mail.backends.base import BaseEmailBackend
from django.core.mail.message import sanitize_address

from apps.core.email_errors import EmailRefusedError, EmailUnconfirmedError
from rollback_portal.runner.network.tls import create_context
from rollback_portal.sdk.contract import Finding, ProviderError
from rollback_portal.sdk.http_client import MisconfiguredError, NotSentError
from rollback_portal.sdk.shared.smtp_check import check_account
from rollback_portal.sdk.shared.smtp_replies import ReplyKind
from rollback_portal.sdk.shared.smtp_session import ReplyLostError, SmtpAccount, SmtpSession, start_session


class EmailBackend(BaseEmailBackend):
    """Sends each message in a session of its own."""

    def send_messages(self, email_messages: Sequence[EmailMessage]) -> int:
        """Return the number sent. Raises EmailRefusedError, or another OSError if the session fails."""
        sent_count = 0
        for message in email_messages:
            if not message.recipients():
                continue
            try:
                _send_message(message)
            except OSError:  # includes SMTPException
                if not self.fail_silently:
                    raise
            else:
                sent_count += 1
        return sent_count

    def check_connection(self) -> list[Finding]:
        """Test the server as far as RCPT, without sending an email. The last finding is the verdict."""
        return check_account(_open_session(settings.DEFAULT_FROM_EMAIL))


def _send_message(message: EmailMessage) -> None:
    """Send the message. As in Django's backend, it fails only if no recipient is accepted."""
    body = message.message(policy=email.policy.SMTP).as_bytes()
    try:
        with _open_session(message.from_email) as session:
            replies = [session.submit(_get_envelope_address(recipient), body) for recipient in message.recipients()]
    except ReplyLostError as error:
        raise EmailUnconfirmedError(str(error)) from error
    except ProviderError as error:
        raise smtplib.SMTPException(str(error)) from None
    if not any(reply.kind is ReplyKind.ACCEPTED for reply in replies):
        raise EmailRefusedError(replies[0])


@contextmanager
def _open_session(sender: str) -> Iterator[SmtpSession]:
    """The server administrator sets EMAIL_URL, so the system's CAs apply and OUTBOUND_ALLOW does not."""
    host, port = settings.EMAIL_HOST, settings.EMAIL_PORT
    try:
        envelope_sender = _get_envelope_address(sender)
    except ValueError:
        raise MisconfiguredError("Invalid DEFAULT_FROM_EMAIL: expected an email address.") from None
    account = SmtpAccount(
        server_name=host,
        host=host,
        sender=envelope_sender,
        starttls=settings.EMAIL_USE_TLS,
        create_ssl_context=lambda: create_context(""),
        user=settings.EMAIL_HOST_USER,
        password=settings.EMAIL_HOST_PASSWORD,
        oauth_options=dict(settings.MAIL.oauth_options),
    )
    try:
        sock = socket.create_connection((host, port), settings.EMAIL_TIMEOUT)
        if settings.EMAIL_USE_SSL:
            sock = account.create_ssl_context().wrap_socket(sock, server_hostname=host)
    except OSError as error:
        raise NotSentError(f"Could not connect to {host}:{port} ({error}).") from None
    with start_session(sock, account) as session:
        yield session


def _get_envelope_address(address: str) -> str:
    return parseaddr(sanitize_address(address, settings.DEFAULT_CHARSET))[1]

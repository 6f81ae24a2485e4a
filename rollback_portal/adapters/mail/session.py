"""SMTP sessions: connect through the SSRF guard, negotiate TLS and authenticate.

smtplib implements the protocol, on a socket opened by the portal's egress guard. Sources: RFC 5321, RFC 3207, RFC 4954.
"""

from __future__ import annotations

import smtplib
import socket
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import AccessDeniedError, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause
from rollback_portal.sdk.http_client import MisconfiguredError, NotSentError, exchange_listener
from rollback_portal.sdk.network import certificates, egress_policy
from rollback_portal.sdk.network.sockets import open_socket
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared import smtp_oauth
from rollback_portal.sdk.shared.smtp_client import SmtpClient
from rollback_portal.sdk.shared.smtp_replies import format_reply

SCHEMES = ("smtp", "smtps")
IMPLICIT_TLS_PORT = 465  # always TLS, whatever the URL scheme
STARTTLS, NO_ENCRYPTION = "STARTTLS", "none"
AUTHENTICATION_ADVICE = {
    smtp_oauth.PASSWORD: (
        "Check the username and password. Many providers require an app password, and Microsoft 365 may require OAuth."
    ),
    smtp_oauth.MICROSOFT: (
        "Check that the app has the SMTP.SendAsApp permission and access to the mailbox, and that SMTP AUTH is enabled "
        "for the mailbox."
    ),
    smtp_oauth.GOOGLE: "Check that the refresh token belongs to this user and has the scope https://mail.google.com/.",
}


class SmtpSession(SmtpClient):
    """An SMTP client that uses an already connected socket."""

    def __init__(self, sock: socket.socket, host: str) -> None:
        """Wrap a connected socket. The client identifies itself in EHLO by its IP address, as an address literal."""
        local_ip = sock.getsockname()[0]
        super().__init__(local_hostname=f"[IPv6:{local_ip}]" if ":" in local_ip else f"[{local_ip}]")
        # Set what smtplib's own connect() would have set.
        self.sock = sock
        self.file = None
        self._host = host

    def greet(self) -> None:
        """Read the server's greeting and send EHLO."""
        code, greeting = self.getreply()
        if code != 220:
            raise smtplib.SMTPConnectError(code, greeting)
        self.ehlo_or_helo_if_needed()

    def set_timeout(self, seconds: float) -> None:
        """Set the timeout for each reply. Does nothing after a disconnect, which the next command reports."""
        if self.sock is not None:
            self.sock.settimeout(seconds)


def get_server_name(access: ConnectionConfig) -> str:
    """Return the server's name for use in messages."""
    return access.name or "The SMTP server"


@contextmanager
def open_session(access: ConnectionConfig, timeout: float) -> Iterator[SmtpSession]:
    """Yield a session that is encrypted and authenticated as configured, and close it afterwards.

    Raises NotSentError or AccessDeniedError before any email is sent.
    """
    smtp = _connect(access, timeout)
    try:
        _negotiate(smtp, access)
        yield smtp
    finally:
        smtp.disconnect()


def log_line(access: ConnectionConfig, line: str) -> None:
    """Add a redacted line to the step's log."""
    if listener := exchange_listener.get():
        listener(redact(line, extract_secrets(access.credentials)))


def _connect(access: ConnectionConfig, timeout: float) -> SmtpSession:
    server_name = get_server_name(access)
    try:
        host, port = egress_policy.parse_host_and_port(access.base_url, SCHEMES)
    except egress_policy.AddressNotAllowedError as policy_error:
        raise MisconfiguredError(f"Connection to {server_name} blocked: {policy_error}") from None
    log_line(access, f"→ connecting to {host}:{port}")
    implicit_tls = urlsplit(access.base_url).scheme == "smtps" or port == IMPLICIT_TLS_PORT
    sock = open_socket(host, port, server_name, secure=implicit_tls, timeout=timeout)
    sock.settimeout(timeout)
    return SmtpSession(sock, host)


def _negotiate(smtp: SmtpSession, access: ConnectionConfig) -> None:
    server_name = get_server_name(access)
    try:
        smtp.greet()
        if not smtp.is_encrypted and access.settings.get("encryption") != NO_ENCRYPTION:
            _start_tls(smtp, server_name)
        _authenticate(smtp, access)
    except smtplib.SMTPNotSupportedError as error:
        raise MisconfiguredError(
            f"Could not authenticate with {server_name}. {error} Check the port and the encryption and authentication "
            "settings."
        ) from None
    except smtplib.SMTPResponseException as error:
        raise _classify_error(access, error) from None
    except (smtplib.SMTPException, OSError) as error:
        raise NotSentError(
            f"Could not open a session with {server_name} ({sanitise_text(error) or type(error).__name__})."
        ) from None


def _start_tls(smtp: SmtpSession, server_name: str) -> None:
    if not smtp.has_extn("starttls"):
        raise MisconfiguredError(
            f"{server_name} does not support STARTTLS on this port. Use smtps://…:465, or set encryption to "
            f"“{NO_ENCRYPTION}” on a private network."
        )
    smtp.starttls(context=certificates.create_ssl_context())
    smtp.ehlo()


def _authenticate(smtp: SmtpSession, access: ConnectionConfig) -> None:
    """Sign in with OAuth if it is configured, or else with a password. Without either, stay anonymous."""
    user = access.settings.get("user", "").strip()
    host = urlsplit(access.base_url).hostname or ""
    if token_request := smtp_oauth.build_token_request(host, {**access.settings, **access.credentials}):
        smtp.authenticate_with_oauth(user, token_request)
    elif user:
        smtp.authenticate_with_password(user, require_credential(access, "password", get_server_name(access)))


def _classify_error(access: ConnectionConfig, error: smtplib.SMTPResponseException) -> NotSentError | AccessDeniedError:
    """Return AccessDeniedError for a permanent failure (5xx), and NotSentError for a temporary one."""
    reply = format_reply(error.smtp_error)
    message = f"{get_server_name(access)} returned {error.smtp_code}: “{reply}”."
    if error.smtp_code < 500:
        return NotSentError(message)
    if isinstance(error, smtplib.SMTPAuthenticationError):
        advice = AUTHENTICATION_ADVICE[access.settings.get("authentication") or smtp_oauth.PASSWORD]
        cause = ErrorCause(ErrorCategory.CREDENTIALS, error.smtp_code, reply)
        return AccessDeniedError(f"{message} {advice}", cause=cause)
    return AccessDeniedError(message, cause=ErrorCause(ErrorCategory.PERMISSION, error.smtp_code, reply))

"""SMTP sessions: connect through the SSRF guard, negotiate TLS and authenticate.

smtplib implements the protocol, on a socket opened by the portal's egress guard. Sources: RFC 5321, RFC 3207, RFC 4954.
"""

from __future__ import annotations

import smtplib
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import AccessDeniedError, require_credential
from rollback_portal.sdk.contract import ConnectionConfig, ErrorCategory, ErrorCause
from rollback_portal.sdk.http_client import NotSentError, exchange_listener
from rollback_portal.sdk.network import certificates, egress_policy
from rollback_portal.sdk.network.sockets import open_socket
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact

SCHEMES = ("smtp", "smtps")
IMPLICIT_TLS_PORT = 465  # always TLS, whatever the URL scheme
STARTTLS, NO_ENCRYPTION = "STARTTLS", "none"


class SmtpSession(smtplib.SMTP):
    """An smtplib client that uses an already connected socket."""

    def __init__(self, sock: socket.socket, host: str) -> None:
        local_ip = sock.getsockname()[0]
        super().__init__(local_hostname=f"[IPv6:{local_ip}]" if ":" in local_ip else f"[{local_ip}]")
        self.sock, self.file, self._host = sock, None, host
        code, greeting = self.getreply()
        if code != 220:
            raise smtplib.SMTPConnectError(code, greeting)

    @property
    def is_encrypted(self) -> bool:
        """Whether the connection uses TLS."""
        return isinstance(self.sock, ssl.SSLSocket)

    def set_timeout(self, seconds: float) -> None:
        assert self.sock is not None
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
        yield smtp
    finally:
        smtp.close()


def log_line(access: ConnectionConfig, line: str) -> None:
    """Add a redacted line to the step's log."""
    if listener := exchange_listener.get():
        listener(redact(line, extract_secrets(access.credentials)))


def format_reply(reply: bytes | str) -> str:
    """Return a server reply as a single line."""
    return sanitise_text(reply.decode("utf-8", "replace") if isinstance(reply, bytes) else reply)


def _connect(access: ConnectionConfig, timeout: float) -> SmtpSession:
    server_name = get_server_name(access)
    try:
        host, port = egress_policy.parse_host_and_port(access.base_url, SCHEMES)
    except egress_policy.AddressNotAllowedError as policy_error:
        raise NotSentError(f"Connection to {server_name} blocked: {policy_error}") from None
    log_line(access, f"→ connecting to {host}:{port}")
    implicit_tls = urlsplit(access.base_url).scheme == "smtps" or port == IMPLICIT_TLS_PORT
    sock = open_socket(host, port, server_name, secure=implicit_tls, timeout=timeout)
    sock.settimeout(timeout)
    try:
        smtp = SmtpSession(sock, host)
        smtp.ehlo_or_helo_if_needed()
        if not implicit_tls and access.settings.get("encryption") != NO_ENCRYPTION:
            _start_tls(smtp, server_name)
        if user := access.settings.get("user", "").strip():
            smtp.login(user, require_credential(access, "password", server_name))
    except smtplib.SMTPNotSupportedError:
        sock.close()
        raise AccessDeniedError(
            f"{server_name} does not support authentication on this connection. Try a different port or "
            "encryption setting."
        ) from None
    except smtplib.SMTPResponseException as error:
        sock.close()
        raise _classify_error(access, error) from None
    except (smtplib.SMTPException, OSError) as error:
        sock.close()
        raise NotSentError(
            f"Could not open a session with {server_name} ({sanitise_text(error) or type(error).__name__})."
        ) from None
    except BaseException:
        sock.close()
        raise
    return smtp


def _start_tls(smtp: SmtpSession, server_name: str) -> None:
    if not smtp.has_extn("starttls"):
        message = (
            f"{server_name} does not support STARTTLS on this port. Use smtps://…:465, or set encryption to "
            f"“{NO_ENCRYPTION}” on a private network."
        )
        raise AccessDeniedError(message)
    smtp.starttls(context=certificates.create_ssl_context())
    smtp.ehlo()


def _classify_error(access: ConnectionConfig, error: smtplib.SMTPResponseException) -> NotSentError | AccessDeniedError:
    """Return AccessDeniedError for a permanent failure (5xx), and NotSentError for a temporary one."""
    raw_reply = error.smtp_error.decode("utf-8", "replace") if isinstance(error.smtp_error, bytes) else error.smtp_error
    reply = format_reply(redact(raw_reply, extract_secrets(access.credentials)))  # a server may echo the password
    message = f"{get_server_name(access)} returned {error.smtp_code}: “{reply}”."
    if isinstance(error, smtplib.SMTPAuthenticationError) and error.smtp_code >= 500:
        return AccessDeniedError(
            f"{message} Check the username and password. Many providers require an app password.",
            cause=ErrorCause(ErrorCategory.CREDENTIALS, error.smtp_code, reply),
        )
    return AccessDeniedError(message) if error.smtp_code >= 500 else NotSentError(message)

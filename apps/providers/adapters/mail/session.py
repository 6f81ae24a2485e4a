"""Speak SMTP with a mail server: connect past the guard, encrypt, sign in.

smtplib has the protocol; the connection is opened by the portal's own guard. Sources: RFC 5321, RFC 3207, RFC 4954.
"""

from __future__ import annotations

import smtplib
import socket
import ssl
from collections.abc import Iterator
from contextlib import contextmanager
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import Denied, credential
from rollback_portal.sdk.contract import Access
from rollback_portal.sdk.http_client import NotSent, exchange_listener
from rollback_portal.sdk.network import certificates, egress_policy
from rollback_portal.sdk.network.sockets import connected
from rollback_portal.sdk.outcomes import quoted
from rollback_portal.sdk.redaction import redact, secrets_in

SCHEMES = ("smtp", "smtps")
TLS_PORT = 465  # where servers speak TLS from the first byte, whatever the address calls it
STARTTLS, PLAIN = "STARTTLS", "none"


class Session(smtplib.SMTP):
    """smtplib's client on a connection that was opened for it."""

    def __init__(self, opened: socket.socket, host: str) -> None:
        near = opened.getsockname()[0]
        super().__init__(local_hostname=f"[IPv6:{near}]" if ":" in near else f"[{near}]")
        self.sock, self.file, self._host = opened, None, host
        code, said = self.getreply()
        if code != 220:
            raise smtplib.SMTPConnectError(code, said)

    @property
    def is_encrypted(self) -> bool:
        """Whether nobody on the way can read what is said."""
        return isinstance(self.sock, ssl.SSLSocket)

    def wait_at_most(self, seconds: float) -> None:
        """Give up on an answer that takes longer."""
        assert self.sock is not None
        self.sock.settimeout(seconds)


def name_of(access: Access) -> str:
    """Return what sentences call the server."""
    return access.name or "The mail server"


@contextmanager
def session(access: Access, seconds: float) -> Iterator[Session]:
    """Lend a session that is encrypted and signed in. Raises NotSent or Denied; no mail has left then."""
    opened = _opened(access, seconds)
    try:
        yield opened
    finally:
        opened.close()


def tell(access: Access, line: str) -> None:
    """Add a line to the step's log."""
    if listener := exchange_listener.get():
        listener(redact(line, secrets_in(access.credentials)))


def words(answer: bytes | str) -> str:
    """Return a server's answer on one line."""
    return quoted(answer.decode("utf-8", "replace") if isinstance(answer, bytes) else answer)


def _opened(access: Access, seconds: float) -> Session:
    name = name_of(access)
    try:
        host, port = egress_policy.split_address(access.base_url, SCHEMES)
    except egress_policy.AddressRefused as refused:
        raise NotSent(f"{name} was not called: {refused}") from None
    tell(access, f"→ connecting to {host}:{port}")
    secure = urlsplit(access.base_url).scheme == "smtps" or port == TLS_PORT
    wire = connected(host, port, name, secure=secure, seconds=seconds)
    wire.settimeout(seconds)
    try:
        found = Session(wire, host)
        found.ehlo_or_helo_if_needed()
        if not secure and access.settings.get("encryption") != PLAIN:
            _encrypt(found, name)
        if user := access.settings.get("user", "").strip():
            found.login(user, credential(access, "password", name))
    except smtplib.SMTPNotSupportedError:
        wire.close()
        raise Denied(f"{name} takes no password on this connection. Choose another port or encryption.") from None
    except smtplib.SMTPResponseException as error:
        wire.close()
        raise _refusal(name, error) from None
    except (smtplib.SMTPException, OSError) as error:
        wire.close()
        raise NotSent(f"{name} did not let the portal in ({quoted(error) or type(error).__name__}).") from None
    except BaseException:
        wire.close()
        raise
    return found


def _encrypt(found: Session, name: str) -> None:
    if not found.has_extn("starttls"):
        text = f"{name} offers no encryption here. Use smtps://…:465, or choose “{PLAIN}” in your own network."
        raise Denied(text)
    found.starttls(context=certificates.trusting())
    found.ehlo()


def _refusal(name: str, error: smtplib.SMTPResponseException) -> NotSent | Denied:
    """Tell a refusal for good (5xx) from one for now."""
    said = f"{name} answered {error.smtp_code}: “{words(error.smtp_error)}”."
    if isinstance(error, smtplib.SMTPAuthenticationError) and error.smtp_code >= 500:
        return Denied(f"{said} Check the user and the password; many services want a password for apps.")
    return Denied(said) if error.smtp_code >= 500 else NotSent(said)

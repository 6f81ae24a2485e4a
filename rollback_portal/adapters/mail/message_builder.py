"""Build an email for transmission, with a Message-ID that is stable per step and recipient."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from email.headerregistry import Address
from email.message import EmailMessage
from email.policy import EmailPolicy
from email.utils import formatdate
from typing import Any

from rollback_portal.sdk.shared.emails import (
    build_unsubscribe_footer,
    build_unsubscribe_headers,
    insert_unsubscribe_link,
    parse_email_address,
)


class UnfoldedUnsubscribePolicy(EmailPolicy):
    """Folds all headers except List-Unsubscribe, whose URL email clients cannot read as encoded words."""

    def fold_binary(self, name: str, value: Any) -> bytes:
        if name == "List-Unsubscribe":
            return f"{name}: {value}{self.linesep}".encode("ascii")
        return super().fold_binary(name, value)


SMTP_POLICY = UnfoldedUnsubscribePolicy(linesep="\r\n")


def build_email(
    sender: str,
    reply_to: str,
    recipient: str,
    content: Mapping[str, Any],
    *,
    idempotency_key: str,
    unsubscribe_url: str,
) -> EmailMessage:
    """Build the email for one recipient. `unsubscribe_url` may be empty."""
    message = EmailMessage(policy=SMTP_POLICY)
    message["From"] = _build_header_address(sender)
    message["To"] = _build_header_address(recipient)
    if reply_to:
        message["Reply-To"] = _build_header_address(reply_to)
    message["Subject"] = content["subject"]
    message["Date"] = formatdate()
    message["Message-ID"] = _build_message_id(sender, recipient, idempotency_key)
    message["Auto-Submitted"] = "auto-generated"

    text = content["text"]
    if unsubscribe_url:
        text += build_unsubscribe_footer(unsubscribe_url)
        for header, value in build_unsubscribe_headers(unsubscribe_url).items():
            message[header] = value
    message.set_content(text, cte="quoted-printable")  # some servers relay only ASCII
    if html := content.get("html"):
        if unsubscribe_url:
            html = insert_unsubscribe_link(html, unsubscribe_url)
        message.add_alternative(html, subtype="html", cte="quoted-printable")
    return message


def _build_message_id(sender: str, recipient: str, idempotency_key: str) -> str:
    """Return a Message-ID that is the same for every attempt to send this email to this recipient."""
    seed = f"{idempotency_key}\n{get_envelope_address(recipient)}"
    digest = hashlib.sha256(seed.encode()).hexdigest()[:40]
    _, _, sender_domain = get_envelope_address(sender).rpartition("@")
    return f"<{digest}@{sender_domain}>"


def get_envelope_address(address: str) -> str:
    """Return the SMTP envelope address: no display name, and an IDNA-encoded domain."""
    mailbox = parse_email_address(address)
    assert mailbox is not None, "the caller validates email addresses"
    local_part, _, domain = str(mailbox.addr_spec).rpartition("@")
    if not domain.isascii():
        domain = domain.encode("idna").decode()
    return f"{local_part}@{domain}"


def _build_header_address(text: str) -> Address:
    mailbox = parse_email_address(text)
    return Address(mailbox.display_name if mailbox else "", addr_spec=get_envelope_address(text))

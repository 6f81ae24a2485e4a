"""Write one mail as it goes over the wire, always with the same Message-ID for the same step and address."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from email.headerregistry import Address
from email.message import EmailMessage
from email.policy import EmailPolicy
from email.utils import formatdate
from typing import Any

from rollback_portal.sdk.shared.emails import foot, one_click, parsed


class OnTheWire(EmailPolicy):
    """Fold headers as usual, but leave addresses of pages whole: a button of the mailbox reads no encoded words."""

    def fold_binary(self, name: str, value: Any) -> bytes:
        """Return the header as it is sent."""
        if name == "List-Unsubscribe":
            return f"{name}: {value}{self.linesep}".encode("ascii")
        return super().fold_binary(name, value)


WIRE = OnTheWire(linesep="\r\n")


def mail(sender: str, reply_to: str, to: str, said: Mapping[str, Any], *, key: str, page: str) -> EmailMessage:
    """Return the mail to one address. `page` is where its reader ends such mails, if anywhere."""
    message = EmailMessage(policy=WIRE)
    message["From"], message["To"] = _address(sender), _address(to)
    if reply_to:
        message["Reply-To"] = _address(reply_to)
    message["Subject"], message["Date"] = said["subject"], formatdate()
    name = hashlib.sha256(f"{key}\n{bare(to)}".encode()).hexdigest()[:40]
    message["Message-ID"] = f"<{name}@{bare(sender).rpartition('@')[2]}>"
    message["Auto-Submitted"] = "auto-generated"
    for header, value in (one_click(page) if page else {}).items():
        message[header] = value
    text = said["text"] + (foot(page) if page else "")
    message.set_content(text, cte="quoted-printable")  # some servers pass on nothing but ASCII
    if html := said.get("html"):
        message.add_alternative(html, subtype="html", cte="quoted-printable")
    return message


def bare(address: str) -> str:
    """Return an address as the server is told it: without its name, an international domain in ASCII."""
    found = parsed(address)
    assert found is not None, "addresses are checked before"
    user, _, domain = str(found.addr_spec).rpartition("@")
    return f"{user}@{domain.encode('idna').decode() if not domain.isascii() else domain}"


def _address(written: str) -> Address:
    found = parsed(written)
    return Address(found.display_name if found else "", addr_spec=bare(written))

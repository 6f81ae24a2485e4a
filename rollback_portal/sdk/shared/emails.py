"""Shared code for email adapters: action parameters, address validation and unsubscribe headers."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from html import escape
from typing import Any

from anymail.exceptions import AnymailInvalidAddress
from anymail.utils import EmailAddress, parse_address_list
from django.core.exceptions import ValidationError
from django.core.validators import EmailValidator

from rollback_portal.sdk.contract import Parameter, ValueFormat
from rollback_portal.sdk.outcomes import sanitise_text

MAX_EMAIL_RECIPIENTS = 100
MAX_EMAIL_SUBJECT_LENGTH = 255  # most email clients truncate longer ones
CONTROL_CHARACTER_RE = re.compile(r"[\x00-\x1f\x7f\x85\u2028\u2029]")
UNSUBSCRIBE_URL_RE = re.compile(r"https?://[!-;=?-~]+")  # header-safe: no spaces or angle brackets
EMAIL_PARAMETERS = (
    Parameter("to", "To", kind="list", help="Up to 100 email addresses. Each recipient gets a separate email."),
    Parameter("subject", "Subject", value_format=ValueFormat.TEXT),
    Parameter("text", "Text", value_format=ValueFormat.TEXT),
    Parameter("html", "HTML", required=False, help="HTML version of the message, sent along with the plain text."),
    Parameter(
        "unsubscribe",
        "Unsubscribe URLs",
        kind="list",
        required=False,
        help="One URL for each recipient in “To”. Email clients use it for their unsubscribe button.",
    ),
)


def validate_email_parameters(parameters: Mapping[str, Any]) -> Sequence[str]:
    """Return errors for invalid recipients, subject or unsubscribe URLs. Prevents header injection."""
    unsubscribe_urls = parameters.get("unsubscribe") or ()
    return (
        _validate_recipients(parameters["to"])
        + _validate_subject(parameters["subject"])
        + _validate_unsubscribe_urls(parameters["to"], unsubscribe_urls)
    )


def deduplicate_recipients(recipients: Sequence[str]) -> list[str]:
    """Return the recipients in order without duplicates, so that each gets one email."""
    by_email: dict[str, str] = {}
    for recipient in recipients:
        by_email.setdefault(normalise_email(recipient) or recipient, recipient.strip())
    return list(by_email.values())


def normalise_emails(recipients: object) -> list[str]:
    """Return the valid addresses in lower case, without display names."""
    if not isinstance(recipients, list):
        return []
    emails = [normalise_email(recipient) for recipient in recipients if isinstance(recipient, str)]
    return [email for email in emails if email]


def get_sender_domain(sender: str) -> str:
    """Return the lower-case domain of a sender such as “Ops <ops@harbour.example>”, or "" if it is invalid."""
    return (normalise_email(sender) or "").rpartition("@")[2]


def normalise_email(text: str) -> str | None:
    """Return the address in lower case without its display name, or None unless it is exactly one valid address."""
    mailbox = parse_email_address(text)
    return str(mailbox.addr_spec).lower() if mailbox else None


def parse_email_address(text: str) -> EmailAddress | None:
    """Parse a display name and address. Return None unless `text` is exactly one valid address."""
    if CONTROL_CHARACTER_RE.search(text):  # prevents header injection
        return None
    try:
        (mailbox,) = parse_address_list([text])  # raises ValueError unless there is exactly one
        validate_address = EmailValidator(allowlist=())  # the default allowlist accepts localhost
        validate_address(mailbox.addr_spec)
    except AnymailInvalidAddress, ValidationError, ValueError:
        return None
    return mailbox


def map_unsubscribe_urls(recipients: Sequence[str], urls: Sequence[str] | None) -> dict[str, str]:
    """Map each recipient to the unsubscribe URL at the same position."""
    return {recipient.strip(): url for recipient, url in zip(recipients, urls or (), strict=False)}


def build_unsubscribe_headers(url: str) -> dict[str, str]:
    """Return the List-Unsubscribe headers, with one-click unsubscribe (RFC 8058) if the URL is HTTPS."""
    headers = {"List-Unsubscribe": f"<{url}>"}
    if url.startswith("https://"):
        headers["List-Unsubscribe-Post"] = "List-Unsubscribe=One-Click"
    return headers


def build_unsubscribe_footer(url: str) -> str:
    """Return a plain-text footer with the unsubscribe URL, for clients without an unsubscribe button."""
    return f"\n\n-- \nManage your subscription or unsubscribe:\n{url}\n"


def insert_unsubscribe_link(html: str, url: str) -> str:
    """Replace the comment `<!-- unsubscribe -->` in an HTML email with the recipient's unsubscribe link."""
    link = f'<a href="{escape(url)}">Manage your subscription or unsubscribe</a>'
    return html.replace("<!-- unsubscribe -->", link)


def _validate_recipients(recipients: Sequence[str]) -> list[str]:
    if not recipients:
        return ["“to” must contain at least one recipient."]
    errors = []
    for recipient in recipients:
        if parse_email_address(recipient) is None:
            label = sanitise_text(recipient) or "(empty)"
            errors.append(f"“{label}” is not a valid email address.")
    if len(deduplicate_recipients(recipients)) > MAX_EMAIL_RECIPIENTS:
        errors.append(f"“to” exceeds the limit of {MAX_EMAIL_RECIPIENTS} recipients.")
    return errors


def _validate_unsubscribe_urls(recipients: Sequence[str], urls: Sequence[str]) -> list[str]:
    if urls and len(urls) != len(recipients):
        return ["“unsubscribe” must contain one URL for each recipient in “to”."]
    if all(UNSUBSCRIBE_URL_RE.fullmatch(url) for url in urls):
        return []
    return ["“unsubscribe” contains an invalid URL."]


def _validate_subject(subject: str) -> list[str]:
    if CONTROL_CHARACTER_RE.search(subject):
        return ["“subject” must not contain line breaks or other control characters."]
    if len(subject) > MAX_EMAIL_SUBJECT_LENGTH:
        return [f"“subject” must be at most {MAX_EMAIL_SUBJECT_LENGTH} characters."]
    return []

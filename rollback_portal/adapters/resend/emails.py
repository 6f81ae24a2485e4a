"""Builds Resend payloads with django-anymail: one email per recipient, so that recipients stay hidden.

Anymail handles Resend's format (display names, international domains, headers), but only its payload builder is used.
Its backend has its own HTTP client, which would bypass the SSRF guard, the deadline, the permission check just before
sending and secret redaction, and it would take defaults from global settings instead of the connection. The payload is
therefore built from an explicit message with empty defaults, never sees the API key, and is sent through the shared
HTTP module.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from anymail.backends.resend import EmailBackend, ResendPayload
from anymail.exceptions import AnymailError
from anymail.message import AnymailMessage
from anymail.utils import CaseInsensitiveCasePreservingDict

from rollback_portal.sdk.contract import ProviderError
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared.emails import (
    build_unsubscribe_footer,
    build_unsubscribe_headers,
    deduplicate_recipients,
    insert_unsubscribe_link,
    map_unsubscribe_urls,
    normalise_email,
)

TAG_NAME = "rollback_portal"
MAX_TAG_LENGTH = 256
INVALID_TAG_CHARS_RE = re.compile(r"[^A-Za-z0-9_-]")


def build_payloads(sender: str, reply_to: str, parameters: Mapping[str, Any], marker: str) -> list[dict[str, object]]:
    """Return one Resend payload per recipient. The output is byte-identical for the same call.

    `marker` becomes a tag that links delivery reports to the step. Raises ProviderError.
    """
    unsubscribe_urls = map_unsubscribe_urls(parameters["to"], parameters.get("unsubscribe"))
    recipients = deduplicate_recipients(parameters["to"])
    headers_by_email = {
        normalise_email(email): build_unsubscribe_headers(url) for email, url in unsubscribe_urls.items()
    }
    tag_value = INVALID_TAG_CHARS_RE.sub("-", marker)[:MAX_TAG_LENGTH]
    message = AnymailMessage(
        subject=parameters["subject"],
        body=parameters["text"],
        from_email=sender,
        to=recipients,
        reply_to=[reply_to] if reply_to else None,
        merge_data={},  # Anymail: send one email per recipient
        merge_headers=CaseInsensitiveCasePreservingDict(headers_by_email),
        esp_extra={"tags": [{"name": TAG_NAME, "value": tag_value}]},
    )
    if html := parameters.get("html"):
        message.attach_alternative(html, "text/html")

    # Anymail only builds the payload and sends nothing, so it gets no API key.
    try:
        payload = ResendPayload(message, {}, EmailBackend(api_key="not-used", ignore_unsupported_features=False))
        emails: list[dict[str, Any]] = json.loads(payload.serialize_data())
    except AnymailError as error:
        raise ProviderError(f"Could not build the email: {sanitise_text(error)}") from None

    for email_payload, recipient in zip(emails, recipients, strict=True):
        if unsubscribe_url := unsubscribe_urls.get(recipient):
            email_payload["text"] += build_unsubscribe_footer(unsubscribe_url)
            if html:
                email_payload["html"] = insert_unsubscribe_link(html, unsubscribe_url)
    return emails

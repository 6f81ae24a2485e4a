"""Write the mails of an audience, with the mail library: one mail for each address, nobody sees the others.

django-anymail knows how Resend wants a mail written (names beside addresses, international domains, headers). Only its
payload is used: its backend would send by a client of its own, past the address guard, the deadline, the permission
asked right before sending and the masking of secrets, and would take defaults from settings that belong to no
connection. So the payload is made of an explicit message with empty defaults, never sees the key, and leaves through
the one HTTP module like everything else.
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
from rollback_portal.sdk.outcomes import quoted
from rollback_portal.sdk.shared.emails import bare_one, foot, leaving_by, one_click, unique

TAG = "rollback_portal"
TAG_LETTERS = re.compile(r"[^A-Za-z0-9_-]")


def written(sender: str, reply_to: str, parameters: Mapping[str, Any], marker: str) -> list[dict[str, Any]]:
    """Return the mails of the call as Resend takes them, always the same bytes for the same call.

    `marker` becomes a tag, by which delivery reports name the step. Raises ProviderError.
    """
    pages = leaving_by(parameters["to"], parameters.get("unsubscribe"))
    people = unique(parameters["to"])
    message = AnymailMessage(
        subject=parameters["subject"],
        body=parameters["text"],
        from_email=sender,
        to=people,
        reply_to=[reply_to] if reply_to else None,
        merge_data={},  # its way to ask for one mail for each address
        merge_headers=CaseInsensitiveCasePreservingDict(
            {bare_one(address): one_click(page) for address, page in pages.items()}
        ),
        esp_extra={"tags": [{"name": TAG, "value": TAG_LETTERS.sub("-", marker)[:256]}]},
    )
    if html := parameters.get("html"):
        message.attach_alternative(html, "text/html")
    try:
        payload = ResendPayload(message, {}, EmailBackend(api_key="not-used", ignore_unsupported_features=False))
        mails: list[dict[str, Any]] = json.loads(payload.serialize_data())
    except AnymailError as error:
        raise ProviderError(f"The mail cannot be written: {quoted(error)}") from None
    for mail, person in zip(mails, people, strict=True):
        if page := pages.get(person):
            mail["text"] += foot(page)
    return mails

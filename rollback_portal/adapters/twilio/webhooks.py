"""Verify and parse Twilio status callbacks: forms signed together with their destination URL.

Sources: “Validating requests” and twilio's RequestValidator, which the tests compare against.
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Mapping
from dataclasses import dataclass, replace
from urllib.parse import parse_qs, urlsplit

from rollback_portal.adapters.twilio.client import ADVICE_BY_ERROR_CODE
from rollback_portal.sdk.capabilities.inbound_events import MessageReceipt
from rollback_portal.sdk.webhook_signatures import WebhookScheme

DEFAULT_PORTS = {"https": 443, "http": 80}
DELIVERED_STATUSES = {"delivered": "", "completed": ""}
FAILURE_MESSAGES = {
    "undelivered": "The SMS was not delivered",
    "failed": "The SMS or call failed",
    "busy": "The line was busy",
    "no-answer": "No one picked up the call",
    "canceled": "The call was cancelled",
}


@dataclass(frozen=True)
class TwilioHook(WebhookScheme):
    """Verifies an HMAC over the full URL and the sorted form fields. `url` is the one given to Twilio."""

    url: str = ""

    def at(self, url: str) -> TwilioHook:
        """Return a copy of the hook bound to this URL."""
        return replace(self, url=url)

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Verify Twilio's signature over the URL and the sorted form fields. The URL may include the default port."""
        fields = _parse_form(body)
        pairs = []
        for name in sorted(fields):
            pairs += [name + value for value in sorted(set(fields[name]))]
        signed_fields = "".join(pairs)
        expected_signatures = [
            _compute_signature(secret, url + signed_fields) for url in (self.url, _add_default_port(self.url))
        ]
        received_signature = headers.get(self.header, "").encode("utf-8", "replace")
        matches = [hmac.compare_digest(signature, received_signature) for signature in expected_signatures]
        return bool(secret) and any(matches)

    def read(self, headers: Mapping[str, str], body: bytes) -> dict[str, object]:
        """Parse the form fields."""
        return {name: values[-1] for name, values in _parse_form(body).items()}

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the deduplication key: the SID and the status, as each status is reported once."""
        return f"{get_sid(payload)} {get_status(payload)}"

    def event_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the delivery status."""
        return get_status(payload)


def parse_delivery_result(payload: Mapping[str, object]) -> MessageReceipt | None:
    """Return whether a text or call was delivered, or None if its status is not final."""
    status = get_status(payload)
    if status in DELIVERED_STATUSES:
        return MessageReceipt(get_sid(payload), arrived=True)
    if status not in FAILURE_MESSAGES:
        return None
    code = str(payload.get("ErrorCode") or "")
    advice_by_code = {str(error_code): text for error_code, text in ADVICE_BY_ERROR_CODE.items()}
    advice = advice_by_code.get(code, "")
    code_note = f" (Twilio error {code})" if code else ""
    reason = f"{FAILURE_MESSAGES[status]}{code_note}. {advice}"
    is_call_not_placed = payload.get("CallStatus") == "failed"
    return MessageReceipt(get_sid(payload), arrived=False, reason=reason.strip(), is_call_not_placed=is_call_not_placed)


def get_sid(payload: Mapping[str, object]) -> str:
    """Return the SID of the message or call."""
    return str(payload.get("MessageSid") or payload.get("CallSid") or "")


def get_status(payload: Mapping[str, object]) -> str:
    """Return the status of the message or call."""
    return str(payload.get("MessageStatus") or payload.get("CallStatus") or "")


def _parse_form(body: bytes) -> dict[str, list[str]]:
    return parse_qs(body.decode("utf-8", "replace"), keep_blank_values=True)


def _compute_signature(secret: str, text: str) -> bytes:
    return base64.b64encode(hmac.new(secret.encode(), text.encode(), "sha1").digest())


def _add_default_port(url: str) -> str:
    parts = urlsplit(url)
    if ":" in parts.netloc or parts.scheme not in DEFAULT_PORTS:
        return url
    return parts._replace(netloc=f"{parts.netloc}:{DEFAULT_PORTS[parts.scheme]}").geturl()

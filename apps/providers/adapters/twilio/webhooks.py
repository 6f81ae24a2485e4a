"""Believe what Twilio reports: a form, signed together with the address at which it arrives.

Source: “Validating requests” and twilio's RequestValidator, which the tests hold this against.
"""

from __future__ import annotations

import base64
import hmac
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import parse_qs, urlsplit

from rollback_portal.sdk.capabilities.inbound_events import Arrival
from rollback_portal.sdk.webhook_signatures import Hook

PORTS = {"https": 443, "http": 80}
ARRIVED = {"delivered": "", "completed": ""}
FAILED = {
    "undelivered": "The text did not arrive",
    "failed": "It could not be connected",
    "busy": "The line was busy",
    "no-answer": "Nobody answered the call",
    "canceled": "The call was cancelled",
}


@dataclass(frozen=True)
class TwilioHook(Hook):
    """An HMAC over the whole address and the sorted fields of the form. `address` is the one that Twilio was given."""

    address: str = ""

    def at(self, address: str) -> TwilioHook:
        """Return the hook as it is at this address."""
        return replace(self, address=address)

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Say whether address and fields are signed. Twilio writes the usual port into an address, or leaves it out."""
        fields = _fields(body)
        told = "".join(name + value for name in sorted(fields) for value in sorted(set(fields[name])))
        expected = [_signature(secret, one + told) for one in (self.address, _with_port(self.address))]
        given = headers.get(self.header, "").encode("utf-8", "replace")
        fits = [hmac.compare_digest(one, given) for one in expected]
        return bool(secret) and any(fits)

    def read(self, headers: Mapping[str, str], body: bytes) -> Any:
        """Return the fields of the form."""
        return {name: values[-1] for name, values in _fields(body).items()}

    def identity_of(self, headers: Mapping[str, str], told: Mapping[str, Any]) -> Any:
        """Return which text or call it is, and how it stands: each is told once."""
        return f"{sid_of(told)} {status_of(told)}"

    def event_of(self, headers: Mapping[str, str], told: Mapping[str, Any]) -> Any:
        """Return how it stands."""
        return status_of(told)


def arrival(told: Mapping[str, Any]) -> Arrival | None:
    """Return whether a text or call has arrived, or None while nobody knows."""
    status = status_of(told)
    if status in ARRIVED:
        return Arrival(sid_of(told), arrived=True)
    if status not in FAILED:
        return None
    code = str(told.get("ErrorCode") or "")
    return Arrival(sid_of(told), arrived=False, why=f"{FAILED[status]}{f' (Twilio error {code})' if code else ''}.")


def sid_of(told: Mapping[str, Any]) -> str:
    """Return Twilio's name of the text or call."""
    return str(told.get("MessageSid") or told.get("CallSid") or "")


def status_of(told: Mapping[str, Any]) -> str:
    """Return how it stands."""
    return str(told.get("MessageStatus") or told.get("CallStatus") or "")


def _fields(body: bytes) -> dict[str, list[str]]:
    return parse_qs(body.decode("utf-8", "replace"), keep_blank_values=True)


def _signature(secret: str, text: str) -> bytes:
    return base64.b64encode(hmac.new(secret.encode(), text.encode(), "sha1").digest())


def _with_port(address: str) -> str:
    parts = urlsplit(address)
    if ":" in parts.netloc or parts.scheme not in PORTS:
        return address
    return parts._replace(netloc=f"{parts.netloc}:{PORTS[parts.scheme]}").geturl()

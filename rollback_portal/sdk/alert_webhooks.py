"""Shared behaviour of webhooks that any monitor can send: a secret of the user's choice, and no delivery IDs."""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import uuid4

from rollback_portal.sdk.alerts import MAX_LABEL_LENGTH, Alert, clean_text
from rollback_portal.sdk.redaction import redact
from rollback_portal.sdk.results import Finding
from rollback_portal.sdk.webhook_signatures import SharedSecretScheme

MIN_SECRET_LENGTH = 16
KEY_HASH_LENGTH = 16
TOKEN_PARAMETER = "token"  # noqa: S105 (the name of a URL parameter)


@dataclass(frozen=True)
class AlertWebhookScheme(SharedSecretScheme):
    """Base class of schemes whose `normalise` returns the parsed alerts as `alerts`, and the event type as `event`."""

    event: tuple[str, ...] = ("event",)

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return a new ID. A second outage can have the same body as the first, so no delivery is a duplicate.

        Retries are harmless, because a repeat does not change the state of an alert.
        """
        return uuid4().hex

    def redact(self, body: bytes, secret: str) -> bytes:
        """Mask the secret. All other bytes are preserved, even if they are not UTF-8."""
        return redact(body.decode(errors="surrogateescape"), [secret]).encode(errors="surrogateescape")

    def alerts(self, payload: Mapping[str, Any]) -> Sequence[Alert]:
        alerts: Sequence[Alert] = payload["alerts"]
        return alerts


@dataclass(frozen=True)
class TokenWebhookScheme(AlertWebhookScheme):
    """Accepts the secret as a bearer token, a basic auth password or a URL parameter."""

    prefix: str = ""

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if the secret is the bearer token, or the basic auth password with any username."""
        return self.signs(_parse_authorization(headers.get(self.header, "")), body, secret)

    def accepts_query(self, query: Mapping[str, str], secret: str) -> bool:
        """Return True if the `token` parameter is the secret. An unescaped plus sign arrives as a space."""
        token = query.get(TOKEN_PARAMETER, "")
        return self.signs(token, b"", secret) or self.signs(token.replace(" ", "+"), b"", secret)

    def describe_authentication_failure(self, headers: Mapping[str, str], query: Mapping[str, str]) -> str:
        if _parse_authorization(headers.get(self.header, "")) or query.get(TOKEN_PARAMETER):
            return "The token or password does not match the connection's webhook secret."
        return "The request has no bearer token, basic auth password or token parameter."


def build_alert_key(source_id: str) -> str:
    """Return the key for a monitor's alert ID. An ID that cannot be stored as it is gets a hash, to stay unique."""
    key = clean_text(source_id)
    if key == source_id:
        return key
    digest = hashlib.sha256(source_id.encode("utf-8", "surrogatepass")).hexdigest()[:KEY_HASH_LENGTH]
    suffix = f"#{digest}"
    max_prefix_length = MAX_LABEL_LENGTH - len(suffix)
    return key[:max_prefix_length] + suffix


def check_secret(secret: str, label: str) -> Finding:
    """Report whether a webhook secret is set and long enough. `label` is the secret's name in the messages."""
    if not secret:
        return Finding("error", f"No {label} is set, so all alerts are rejected.", "webhook-secret")
    if len(secret) < MIN_SECRET_LENGTH:
        message = f"The {label} has fewer than {MIN_SECRET_LENGTH} characters. Replace it with a longer random value."
        return Finding("warning", message, "webhook-secret")
    return Finding("ok", f"The {label} is set. Send a test alert to verify the monitor's side.", "webhook-secret")


def _parse_authorization(header_value: str) -> str:
    """Return the bearer token or basic auth password, or an empty string."""
    scheme, _, credentials = header_value.strip().partition(" ")
    if scheme.lower() == "bearer":
        return credentials.strip()
    if scheme.lower() != "basic":
        return ""
    try:
        decoded_credentials = base64.b64decode(credentials.strip(), validate=True).decode()
    except ValueError:
        return ""
    _username, _, password = decoded_credentials.partition(":")
    return password

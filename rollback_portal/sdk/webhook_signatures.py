"""Webhook signature schemes, declared as data: how a provider signs and identifies its deliveries.

Every scheme works on the raw bytes, compares in constant time and rejects an empty secret. Only signed data is trusted:
an unsigned delivery ID or timestamp could be forged.
"""

from __future__ import annotations

import base64
import binascii
import hmac
import json
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, NoReturn
from urllib.parse import unquote_plus

from rollback_portal.sdk.alerts import Alert
from rollback_portal.sdk.declarations import Field
from rollback_portal.sdk.results import Finding

FORM_PAYLOAD_PREFIX = b"payload="
MAX_CLOCK_SKEW_SECONDS = 300  # replay window in both directions (Slack, Svix: five minutes)
WEBHOOK_SECRET = Field(
    "webhook_secret",
    "Webhook secret",
    required=False,
    help="Authenticates this connection's webhooks, as a signing secret or a token, depending on the provider.",
    source="The webhook's settings at the provider. If it does not issue a secret, enter the same random value there.",
    is_inbound_only=True,
)


class PayloadError(Exception):
    """A delivery's content cannot be used. `messages` are shown to the sender and to the portal's users."""

    def __init__(self, *messages: str) -> None:
        super().__init__(" ".join(messages))
        self.messages = messages


@dataclass(frozen=True)
class WebhookScheme:
    """Webhooks signed with an HMAC of the body, in lowercase hex.

    `identity` and `event` are key paths into the payload. A delivery without an ID is identified by its bytes.
    `event_header` names an unsigned header that is used only as a label. `secret` names the signing credential.
    """

    header: str  # holds one or more comma-separated signatures
    algorithm: str  # sha1 or sha256
    identity: tuple[str, ...]
    event: tuple[str, ...]
    prefix: str = ""  # precedes the hex digest
    event_header: str = ""
    secret: str = WEBHOOK_SECRET.name

    # Limits for senders whose deliveries exceed those of the REST API, which apply otherwise.
    max_body_bytes: ClassVar[int | None] = None
    max_json_nodes: ClassVar[int | None] = None
    success_status: ClassVar[int] = 200

    def at(self, url: str) -> WebhookScheme:
        """Return the scheme bound to the receiving URL, which some providers include in the signature."""
        return self

    def is_courtesy(self, body: bytes) -> bool:
        """Return True for an unsigned probe request, which gets an empty response and is otherwise ignored."""
        return False

    def read(self, headers: Mapping[str, str], body: bytes) -> Any:
        """Parse a verified body. Raises ValueError or RecursionError if it is malformed.

        Also accepts a form with the JSON in its single `payload` field, which is GitHub's default content type.
        """
        if not body.startswith(FORM_PAYLOAD_PREFIX):
            return parse_strict_json(body)
        encoded_payload = body.removeprefix(FORM_PAYLOAD_PREFIX).decode("ascii")
        return parse_strict_json(unquote_plus(encoded_payload, errors="strict"))

    def reply(self, payload: Mapping[str, object]) -> str | None:
        """Return the response body that the sender expects (JSON or empty), or None if any will do."""
        return None

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if the request was signed with the secret. `now` is in epoch seconds.

        A scheme whose secret is in the body raises PayloadError if the body cannot be parsed.
        """
        return self.signs(headers.get(self.header, ""), body, secret)

    def accepts_query(self, query: Mapping[str, str], secret: str) -> bool:
        """Return True if the query string authenticates the request, for senders that cannot set headers."""
        return False

    def get_challenge(self, headers: Mapping[str, str], query: Mapping[str, str]) -> str:
        """Return the `WWW-Authenticate` value if the sender withholds its credentials until challenged, or ""."""
        return ""

    def describe_authentication_failure(self, headers: Mapping[str, str], query: Mapping[str, str]) -> str:
        """Return the cause of a rejection for the portal's users. It must not quote the request."""
        if headers.get(self.header) or headers.get("Authorization"):
            return "The signature or token does not match the connection's secret, or has expired."
        return f"The request has no {self.header} header."

    def format_error(self, status: int, code: str, messages: Sequence[str]) -> tuple[int, dict[str, object]] | None:
        """Return the status and JSON body of an error in the sender's own format, or None for problem+json."""
        return None

    def redact(self, body: bytes, secret: str) -> bytes:
        """Return an authenticated body without the secret. Only the result is stored and parsed."""
        return body

    def normalise(self, payload: Mapping[str, object], settings: Mapping[str, object]) -> Mapping[str, Any]:
        """Validate the payload and return the form that the other methods receive. Raises PayloadError."""
        return payload

    def list_errors(self, payload: Mapping[str, object]) -> Sequence[str]:
        """Return a message for each part of an accepted delivery that could not be used."""
        return ()

    def signs(self, header_value: str, body: bytes, secret: str) -> bool:
        """Return True if any signature in the header matches the body. Always False for an empty secret."""
        expected = self.prefix + hmac.new(secret.encode(), body, self.algorithm).hexdigest()
        matches = [_constant_time_equals(expected, signature.strip()) for signature in header_value.split(",")]
        return bool(secret) and any(matches)

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        return get_at_path(payload, self.identity)

    def event_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the event type for display, or None if the delivery has none."""
        return get_at_path(payload, self.event) if self.event else headers.get(self.event_header)

    def completed(self, payload: Mapping[str, object], access: Callable[[], Any]) -> Mapping[str, Any]:
        """Add details that have to be fetched from the provider, if any. Runs outside a transaction."""
        return payload

    def alerts(self, payload: Mapping[str, object]) -> Sequence[Alert]:
        """Return the firing and resolved alerts in a verified payload. Most providers send none."""
        return ()


@dataclass(frozen=True)
class TimestampHeaderScheme(WebhookScheme):
    """An HMAC of a timestamp and the body, such as Slack's `v0:<time>:<body>`. Valid for five minutes."""

    stamp_header: str = ""
    before: str = "{stamp}:"  # signed ahead of the body

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if the signature covers the timestamp and body, and the timestamp is fresh."""
        timestamp = headers.get(self.stamp_header, "")
        signed_prefix = self.before.format(stamp=timestamp)  # `before` is a template, such as "v0:{stamp}:"
        signed_bytes = signed_prefix.encode("utf-8", "replace") + body
        has_valid_signature = self.signs(headers.get(self.header, ""), signed_bytes, secret)
        return has_valid_signature and is_fresh(timestamp, now)


@dataclass(frozen=True)
class InlineTimestampScheme(WebhookScheme):
    """One header holds both the timestamp and the signatures, as `t=<time>,v1=<hex>` (Mux, Stripe)."""

    algorithm: str = "sha256"
    identity: tuple[str, ...] = ("id",)
    event: tuple[str, ...] = ("type",)
    prefix: str = "v1="

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if any signature matches `<time>.<body>` and the timestamp is fresh."""
        header_value = headers.get(self.header, "")
        header_fields = [part.strip() for part in header_value.split(",")]
        timestamps = [part.removeprefix("t=") for part in header_fields if part.startswith("t=")]
        timestamp = timestamps[0] if timestamps else ""
        signed_bytes = f"{timestamp}.".encode("utf-8", "replace") + body
        return self.signs(header_value, signed_bytes, secret) and is_fresh(timestamp, now)


@dataclass(frozen=True)
class SvixScheme(WebhookScheme):
    """Svix webhooks (Resend, Clerk): base64 signatures of `<id>.<time>.<body>`, with a `whsec_` secret."""

    header: str = "svix-signature"
    algorithm: str = "sha256"
    identity: tuple[str, ...] = ()
    event: tuple[str, ...] = ("type",)

    def accepts(self, headers: Mapping[str, str], body: bytes, secret: str, now: float) -> bool:
        """Return True if any of the space-separated signatures matches and the timestamp is fresh."""
        delivery_id = headers.get("svix-id", "")
        timestamp = headers.get("svix-timestamp", "")
        try:
            key = base64.b64decode(secret.removeprefix("whsec_"), validate=True)
        except binascii.Error, ValueError:
            key = b""  # rejected below
        expected = sign_standard_webhook(key, delivery_id, timestamp, body, self.algorithm)
        signatures = headers.get(self.header, "").split(" ")
        matches = [_constant_time_equals(expected, signature) for signature in signatures]
        has_valid_signature = bool(key) and any(matches)
        return has_valid_signature and is_fresh(timestamp, now)

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the delivery ID header, which the signature covers."""
        return headers.get("svix-id")


@dataclass(frozen=True)
class SharedSecretScheme(WebhookScheme):
    """Unsigned webhooks that carry a secret in a header, such as Alertmanager's bearer token."""

    header: str = "Authorization"
    algorithm: str = ""
    identity: tuple[str, ...] = ()
    event: tuple[str, ...] = ()
    prefix: str = "Bearer "

    def signs(self, header_value: str, body: bytes, secret: str) -> bool:
        """Return True if the header holds the secret."""
        return _constant_time_equals(self.prefix + secret, header_value) and bool(secret)


def sign_standard_webhook(key: bytes, message_id: str, timestamp: str, body: bytes, algorithm: str = "sha256") -> str:
    """Return a signature in the format of Standard Webhooks and Svix."""
    signed_bytes = f"{message_id}.{timestamp}.".encode("utf-8", "replace") + body
    return "v1," + base64.b64encode(hmac.digest(key, signed_bytes, algorithm)).decode()


def check_webhook_secret(credentials: Mapping[str, object], provider_name: str) -> list[Finding]:
    """Return a warning if the connection has no webhook secret, so that its alerts would be rejected."""
    if credentials.get(WEBHOOK_SECRET.name):
        return []
    message = (
        f"No webhook secret is set, so alerts from {provider_name} will be rejected. Other features are not affected."
    )
    return [Finding("warning", message, "webhook-secret")]


def is_fresh(timestamp: str, now: float) -> bool:
    """Return True if the timestamp (epoch seconds as text) is within five minutes of `now`."""
    return bool(re.fullmatch(r"[0-9]{1,12}", timestamp)) and abs(now - int(timestamp)) <= MAX_CLOCK_SKEW_SECONDS


def parse_strict_json(body: bytes | str) -> Any:
    """Parse JSON, rejecting NaN and Infinity. Raises ValueError or RecursionError."""
    return json.loads(body, parse_constant=_reject_constant)


def get_at_path(node: object, path: tuple[str, ...]) -> Any:
    """Return the value at a key path in parsed JSON, or None if the path is empty or does not exist."""
    if not path:
        return None
    for key in path:
        if not isinstance(node, Mapping):
            return None
        node = node.get(key)
    return node


def _reject_constant(constant: str) -> NoReturn:
    raise ValueError(f"{constant} is not valid JSON.")


def _constant_time_equals(expected: str, actual: str) -> bool:
    return hmac.compare_digest(expected.encode(), actual.encode("utf-8", "replace"))

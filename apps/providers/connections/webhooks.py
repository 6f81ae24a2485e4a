"""Inbound webhook processing: verify the signature, store the raw body, then process it exactly once.

Two transactions are used. The first stores the raw body; the second marks the delivery as processed and applies all its
effects. The provider may be queried for details in between. After a crash at that point, the provider redelivers.
"""

from __future__ import annotations

import hashlib
import json
import logging
import secrets
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import timedelta
from functools import cache as memoize
from typing import Any, NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import connection as db_connection
from django.db import transaction
from django.dispatch import Signal
from django.urls import reverse

from apps.accounts.authentication import count_attempt
from apps.core.discovery import discover
from apps.core.ids import new_id
from apps.providers import events, registry
from apps.providers.connections import credentials, rejections
from apps.providers.encryption import DecryptionError, EncryptionKeysError, decrypt, encrypt
from apps.providers.models import Connection, Receipt, RejectionReason
from apps.timeline.audit_log import SYSTEM, record_event
from apps.web import rest_api
from apps.web.rest_api import RateLimitError
from rollback_portal.sdk.webhook_signatures import WEBHOOK_SECRET, PayloadError, WebhookScheme

logger = logging.getLogger(__name__)

# Arguments: connection, delivery (its ID), event (its type) and payload. Sent once per delivery, inside the
# transaction that records it. Receivers must be fast, because some senders time out after three seconds. A receiver may
# return a string to use as the reply, for senders that show replies to users. To call the provider before replying, it
# returns a `DeferredReply`, which runs after the commit.
hook_received = Signal()
DeferredReply = Callable[[], str]
WINDOW_SECONDS = 60
MAX_DELIVERIES_PER_WINDOW = 18_000  # 300 per second, 1.5 times the required throughput
MAX_LABEL_LENGTH = 200  # for a delivery ID or event type
FALLBACK_SCHEME = WebhookScheme("X-Signature", "sha256", (), ())  # used for unknown providers
NO_SECRET_MESSAGE = "The connection has no webhook secret, or it cannot be decrypted."  # noqa: S105
INSERT_DELIVERY_SQL = """
INSERT INTO providers_delivery (id, organisation_id, connection_id, delivery_id, event, taken_at)
VALUES (%s, %s, %s, %s, %s, clock_timestamp())
ON CONFLICT (organisation_id, connection_id, delivery_id) DO NOTHING
"""


class AuthenticatedSender(NamedTuple):
    """The connection that a delivery belongs to, and the scheme and secret that verified it."""

    connection: Connection
    scheme: WebhookScheme
    secret: str


class InvalidSignatureError(Exception):
    """The signature is invalid or the URL is unknown. The message is for the portal's users, not the sender."""


class InvalidPayloadError(PayloadError):
    """The body is not a JSON object within the size limits."""


@dataclass(frozen=True)
class DuplicateDelivery:
    """A verified delivery that was received before. `hook_received` is not sent for it."""

    connection: Connection
    payload: Mapping[str, Any]


@dataclass(frozen=True)
class DeliveryResult:
    """Whether a delivery was new, and the reply that its sender expects (None if any will do)."""

    is_new: bool
    reply: str | None = None
    duplicate: DuplicateDelivery | None = None


def receive(
    slug: str, connection_id: str, headers: Mapping[str, str], body: bytes, query: Mapping[str, str] | None = None
) -> DeliveryResult:
    """Process one webhook delivery from the provider `slug`.

    Signature and rate limit errors are raised before anything is stored; PayloadError after the raw body is.
    """
    # A scheme holds a provider's rules for verifying and parsing its webhooks.
    provider_scheme = _get_scheme(slug)
    is_unsigned_probe = provider_scheme is not None and provider_scheme.is_courtesy(body)
    if is_unsigned_probe:  # such as Slack's SSL check, which only needs an empty reply
        return DeliveryResult(is_new=False, reply="")

    connection, scheme, secret = _authenticate(slug, connection_id, headers, body, query or {})
    _enforce_rate_limit(connection)
    body = scheme.redact(body, secret)
    store_raw_body(connection, body)

    raw_payload = parse_payload(scheme, headers, body)
    partial_payload = scheme.normalise(raw_payload, connection.settings)
    # Fill in any details that the delivery lacks, which may query the provider.
    payload = scheme.completed(partial_payload, lambda: credentials.load_config(connection))
    result = _process_delivery(connection, scheme, headers, body, payload)
    if errors := scheme.list_errors(payload):  # invalid fields are logged, but do not fail the delivery
        rejections.record(slug, connection_id, RejectionReason.INVALID_FIELDS, " ".join(errors))
    return result


def receive_from_socket(connection: Connection, body: bytes) -> DeliveryResult:
    """Process a delivery from a socket that the portal opened, which needs no signature.

    Raises the same rate limit and payload errors as `receive`. A delivery that also arrives by webhook counts once.
    """
    scheme = get_scheme_or_fallback(connection.provider)
    _enforce_rate_limit(connection)
    store_raw_body(connection, body)
    return _process_delivery(connection, scheme, {}, body, parse_payload(scheme, {}, body))


def get_scheme_or_fallback(slug: str) -> WebhookScheme:
    """Return the provider's scheme. An unknown provider gets a stand-in, so that its requests fail like any other."""
    return _get_scheme(slug) or FALLBACK_SCHEME


def get_body_limit(slug: str) -> int:
    """Return the size in bytes of the largest delivery that the provider may send."""
    return get_scheme_or_fallback(slug).max_body_bytes or settings.DATA_UPLOAD_MAX_MEMORY_SIZE


def connection_exists(slug: str, connection_id: str) -> bool:
    """Return whether a webhook URL belongs to a connection."""
    return _find_connection(slug, connection_id) is not None


def _enforce_rate_limit(connection: Connection) -> None:
    """Count the delivery in Postgres. The limit is per connection, so one flood does not block the others."""
    now = time.time()
    window_number = int(now // WINDOW_SECONDS)
    key = f"deliveries:{connection.pk}:{window_number}"
    counter_lifetime = timedelta(seconds=2 * WINDOW_SECONDS)  # long enough to outlast the window
    delivery_count = count_attempt(key, counter_lifetime)
    if delivery_count > MAX_DELIVERIES_PER_WINDOW:
        retry_after = WINDOW_SECONDS - int(now) % WINDOW_SECONDS
        raise RateLimitError(
            f"Rate limit of {MAX_DELIVERIES_PER_WINDOW} deliveries per minute exceeded. Retry in {retry_after}s.",
            retry_after=retry_after,
        )


def store_raw_body(connection: Connection, body: bytes) -> None:
    """Store the body of a verified delivery. Identical bodies are stored once, with the latest time."""
    receipt = Receipt(
        organisation_id=connection.organisation_id, connection=connection, fingerprint=_hash_body(body), body=body
    )
    Receipt.objects.bulk_create(
        [receipt],
        update_conflicts=True,
        unique_fields=["organisation", "connection", "fingerprint"],
        update_fields=["received_at"],
    )


def get_webhook_url(connection: Connection) -> str:
    """Return the connection's webhook URL, or an empty string if its provider sends no webhooks."""
    if _get_scheme(connection.provider) is None:
        return ""
    return _build_webhook_url(connection.provider, str(connection.pk))


def _build_webhook_url(slug: str, connection_id: str) -> str:
    return settings.BASE_URL + reverse("webhook", args=[slug, connection_id])


def _authenticate(
    slug: str, connection_id: str, headers: Mapping[str, str], body: bytes, query: Mapping[str, str]
) -> AuthenticatedSender:
    """Verify a delivery. Every failure does the same work and raises the same error, to hide which URLs exist."""
    scheme = _get_scheme(slug)
    connection = _find_connection(slug, connection_id)
    webhook_url = _build_webhook_url(slug, connection_id)
    bound_scheme = (scheme or FALLBACK_SCHEME).at(webhook_url)  # some signatures cover the URL
    stored_secret = _get_webhook_secret(connection, bound_scheme.secret)
    secret = stored_secret or secrets.token_hex(32)  # a random secret fails verification in the usual time

    try:
        has_valid_signature = bound_scheme.accepts(headers, body, secret, time.time())
    except PayloadError as error:
        raise InvalidPayloadError(*error.messages) from None
    is_authentic = has_valid_signature or bound_scheme.accepts_query(query, secret)
    if not is_authentic or scheme is None or connection is None:
        # The cause is shown to the portal's users, never to the sender.
        cause = bound_scheme.describe_authentication_failure(headers, query) if stored_secret else NO_SECRET_MESSAGE
        raise InvalidSignatureError(cause)
    return AuthenticatedSender(connection, scheme, secret)


def _get_scheme(slug: str) -> WebhookScheme | None:
    try:
        return registry.get_provider(slug).hook
    except registry.UnknownProviderError:
        return None


def _find_connection(slug: str, connection_id: str) -> Connection | None:
    try:
        return Connection.objects.filter(pk=UUID(connection_id), provider=slug, removed_at=None).first()
    except ValueError:
        return None


def _get_webhook_secret(connection: Connection | None, credential_name: str) -> str:
    """Return the connection's webhook secret, or an empty string if it has none."""
    try:
        if connection:
            decrypted = credentials.read_credentials(connection)
        else:  # decrypt a decoy, so that an unknown connection takes as long as a real one
            decrypted = decrypt(_get_decoy_token(), "decoy")
    except (DecryptionError, EncryptionKeysError) as error:
        logger.warning("Webhook verification failed: %s", error)
        decrypted = {}
    return decrypted.get(credential_name) or ""


@memoize
def _get_decoy_token() -> str:
    """Encrypt a random secret, so that an unknown URL takes as long to reject as a bad signature."""
    return encrypt({WEBHOOK_SECRET.name: secrets.token_hex(32)}, "decoy")


def _process_delivery(
    connection: Connection,
    scheme: WebhookScheme,
    headers: Mapping[str, str],
    body: bytes,
    payload: Mapping[str, object],
) -> DeliveryResult:
    """Apply the delivery unless it is a duplicate, and choose the reply to its sender."""
    receiver_replies = _apply_delivery(connection, scheme, headers, body, payload)
    is_duplicate = receiver_replies is None
    # Use the provider's default reply for a duplicate, and if no signal receiver replied.
    reply = receiver_replies[0] if receiver_replies else scheme.reply(payload)
    if callable(reply):  # a deferred reply runs only now, after the commit
        reply = reply()
    if is_duplicate:
        return DeliveryResult(is_new=False, reply=reply, duplicate=DuplicateDelivery(connection, payload))
    return DeliveryResult(is_new=True, reply=reply)


@transaction.atomic
def _apply_delivery(
    connection: Connection,
    scheme: WebhookScheme,
    headers: Mapping[str, str],
    body: bytes,
    payload: Mapping[str, object],
) -> list[str | DeferredReply] | None:
    """Record the delivery and notify the receivers. Return their replies, or None for a duplicate."""
    delivery_id = _clean_label(scheme.identity_of(headers, payload)) or f"sha256:{_hash_body(body)}"
    event = _clean_label(scheme.event_of(headers, payload)) or "something"  # the stored label for an unknown type
    with db_connection.cursor() as cursor:
        cursor.execute(INSERT_DELIVERY_SQL, [new_id(), connection.organisation_id, connection.pk, delivery_id, event])
        is_duplicate = cursor.rowcount == 0
    if is_duplicate:
        return None

    provider_name = registry.get_provider(connection.provider).name
    record_event(
        events.WEBHOOK_RECEIVED,
        connection,
        by=SYSTEM,
        name=connection.name,
        provider=provider_name,
        event=event,
        delivery=delivery_id,
    )
    discover("registrations")  # connects the receivers
    receiver_results = hook_received.send(
        Connection, connection=connection, delivery=delivery_id, event=event, payload=payload
    )
    return [reply for _, reply in receiver_results if isinstance(reply, str) or callable(reply)]


def parse_payload(scheme: WebhookScheme, headers: Mapping[str, str], body: bytes) -> dict[str, object]:
    """Parse the body within the scheme's size limits. Raises InvalidPayloadError."""
    try:
        payload = scheme.read(headers, body)
    except json.JSONDecodeError as error:
        raise InvalidPayloadError(f"The body is not valid JSON (line {error.lineno}, column {error.colno}).") from None
    except ValueError, RecursionError:
        raise InvalidPayloadError("The body could not be parsed.") from None
    if not isinstance(payload, dict):
        raise InvalidPayloadError("The body is not a JSON object.")
    if rest_api.exceeds_json_limits(payload, scheme.max_json_nodes):
        raise InvalidPayloadError("The body is nested too deeply or has too many values.")
    return payload


def _clean_label(value: Any) -> str:
    """Return the stripped value, or an empty string unless it is printable text within the length limit."""
    is_valid = isinstance(value, str) and value.isprintable() and len(value) <= MAX_LABEL_LENGTH
    return value.strip() if is_valid else ""


def _hash_body(body: bytes) -> str:
    return hashlib.sha256(body).hexdigest()

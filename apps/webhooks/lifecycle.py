"""Operations on webhook endpoints."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field
from urllib.parse import urlsplit

from django.db import transaction

from apps.accounts.authentication import CredentialRevocation
from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER, SEE, SEE_INTERNAL
from apps.accounts.permissions import Principal, may
from apps.communications.runner_outages import list_administrators
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError, PermissionResult
from apps.core.locks import advisory_lock
from apps.core.parsing.text import clean_name
from apps.notifications.outbox import fit_subject
from apps.notifications.personal_messages import RecipientChannels, notify_people
from apps.providers import encryption
from apps.timeline.audit_log import SYSTEM, System, record_event
from apps.timeline.consumers import get_latest_seq
from apps.timeline.models import Event
from apps.webhooks import events, outbox, sending
from apps.webhooks.models import MAX_NAME_LENGTH, DisabledReason, WebhookDelivery, WebhookEndpoint

MAX_ENDPOINTS = 25


@dataclass(frozen=True)
class IssuedSecret:
    """An endpoint with its new secret, which is shown once."""

    endpoint: WebhookEndpoint
    secret: str = field(repr=False)


def may_manage(person: Principal) -> PermissionResult:
    """Allow administrators who may read the whole audit log, because an endpoint receives events of every service."""
    return may(person, ADMINISTER) and may(person, SEE) and may(person, SEE_INTERNAL)


@transaction.atomic
def create(url: str, event_names: Collection[str], *, by: Person, name: str = "") -> IssuedSecret:
    """Add an endpoint for future events. Call `sending.validate_url` first, outside the transaction."""
    may_manage(by).raise_if_denied()
    advisory_lock(f"webhook-endpoints:{by.organisation_id}")
    if WebhookEndpoint.objects.filter(organisation=by.organisation_id).count() >= MAX_ENDPOINTS:
        message = f"An organisation can have at most {MAX_ENDPOINTS} webhook endpoints. Delete one first."
        raise InvalidInputError(message, code="limit_reached")
    endpoint = WebhookEndpoint(
        organisation_id=by.organisation_id,
        name=_clean_name(name, url),
        masked_url=sending.mask_url(url),
        events=sorted(set(event_names)),
        owner=by,
        start_seq=get_latest_seq(by.organisation_id),
    )
    issued = _save_with_new_secret(endpoint, sending.Credentials(url=url))
    event_list = ", ".join(endpoint.events)
    record_event(events.CREATED, endpoint, by=by, name=endpoint.name, url=endpoint.masked_url, events=event_list)
    return issued


@transaction.atomic
def update(
    endpoint: WebhookEndpoint, *, by: Person, name: str | None, event_names: Collection[str] | None
) -> WebhookEndpoint:
    """Change the name and the subscribed events. None leaves a field unchanged."""
    endpoint = _lock(endpoint, by)
    if name is not None:
        endpoint.name = _clean_name(name, endpoint.masked_url)
    if event_names is not None:
        endpoint.events = sorted(set(event_names))
    endpoint.save()
    record_event(events.CHANGED, endpoint, by=by, name=endpoint.name, events=", ".join(endpoint.events))
    return endpoint


@transaction.atomic
def rotate_secret(endpoint: WebhookEndpoint, *, by: Person) -> IssuedSecret:
    """Issue a new secret. Requests also carry the previous secret's signature during the overlap period."""
    endpoint = _lock(endpoint, by)
    issued = _save_with_new_secret(endpoint, sending.load_credentials(endpoint))
    record_event(events.ROTATED, endpoint, by=by, name=endpoint.name)
    return issued


@transaction.atomic
def send_test(endpoint: WebhookEndpoint, *, by: Person) -> WebhookDelivery:
    """Queue a test event for this endpoint only."""
    endpoint = _prepare_manual_delivery(endpoint, by)
    event = record_event(events.TESTED, endpoint, by=by, name=endpoint.name)
    return outbox.enqueue(endpoint, event)


@transaction.atomic
def resend(delivery: WebhookDelivery, *, by: Person) -> WebhookDelivery:
    """Make the delivery due now, with the same ID and payload and a new retry schedule."""
    endpoint = _prepare_manual_delivery(delivery.endpoint, by)
    delivery.attempts = 0
    delivery.next_attempt_at = database_now()
    delivery.delivered_at = None
    delivery.response_status = None
    delivery.error = ""
    delivery.save()
    record_event(events.REQUEUED, endpoint, by=by, name=endpoint.name, event_type=delivery.event_type)
    return delivery


@transaction.atomic
def enable(endpoint: WebhookEndpoint, *, by: Person) -> WebhookEndpoint:
    """Make `by` the owner. If the endpoint was disabled, make its pending deliveries due now."""
    endpoint = _lock(endpoint, by)
    if endpoint.disabled_reason:
        endpoint.disabled_reason = ""
        endpoint.failing_since = None
        endpoint.throttled_until = None
        endpoint.pending_deliveries.update(next_attempt_at=database_now(), attempts=0)
    endpoint.owner = by
    endpoint.save()
    record_event(events.ENABLED, endpoint, by=by, name=endpoint.name)
    return endpoint


@transaction.atomic
def disable(endpoint: WebhookEndpoint, *, by: Person) -> WebhookEndpoint:
    """Stop sending. Events are still queued, and a request in flight is allowed to finish."""
    endpoint = _lock(endpoint, by)
    if not endpoint.disabled_reason:
        _mark_disabled(endpoint, DisabledReason.MANUAL, by)
    return endpoint


def disable_and_notify(endpoint: WebhookEndpoint, reason: DisabledReason) -> None:
    """Disable a locked endpoint and notify the administrators, unless it is already disabled."""
    if endpoint.disabled_reason:
        return
    event = _mark_disabled(endpoint, reason, SYSTEM)
    administrators = list_administrators(endpoint.organisation_id)
    notify_people(
        RecipientChannels(administrators, subject=None, organisation_id=endpoint.organisation_id),
        f"{event.text} Its events are queued until an administrator enables it.",
        deduplication_key=f"event:{event.pk}",
        scopes=(),
        subject=fit_subject("Webhook endpoint “{}” was disabled", endpoint),
        link_url=endpoint.get_absolute_url(),
    )


@transaction.atomic
def disable_owned_endpoints(revocation: CredentialRevocation) -> None:
    """Disable the endpoints of a reclaimed account. Those of a deactivated owner are disabled before a delivery."""
    if not revocation.is_account_reclaimed:
        return
    for endpoint in WebhookEndpoint.objects.select_for_update().filter(owner=revocation.person).order_by("pk"):
        disable_and_notify(endpoint, DisabledReason.OWNER_LOST_ACCESS)


@transaction.atomic
def delete(endpoint: WebhookEndpoint, *, by: Person) -> None:
    """Delete the endpoint with its secrets and deliveries."""
    endpoint = _lock(endpoint, by)
    record_event(events.DELETED, endpoint, by=by, name=endpoint.name)
    endpoint.delete()


def _lock(endpoint: WebhookEndpoint, by: Person) -> WebhookEndpoint:
    """Check that `by` may manage the endpoint, and return its locked row."""
    may_manage(by).raise_if_denied()
    locked = WebhookEndpoint.objects.select_for_update().filter(pk=endpoint.pk, organisation=by.organisation_id).first()
    if locked is None:
        raise NotFoundError("Not found.")
    return locked


def _prepare_manual_delivery(endpoint: WebhookEndpoint, by: Person) -> WebhookEndpoint:
    """Lock the endpoint, check that it is enabled, and end any throttling."""
    endpoint = _lock(endpoint, by)
    if endpoint.disabled_reason:
        raise ApplicationError("This endpoint is disabled. Nothing was sent. Enable it first.", state=endpoint.state)
    endpoint.throttled_until = None
    endpoint.save(update_fields=["throttled_until"])
    return endpoint


def _mark_disabled(endpoint: WebhookEndpoint, reason: DisabledReason, by: Person | System) -> Event:
    endpoint.disabled_reason = reason
    endpoint.save(update_fields=["disabled_reason"])
    return record_event(events.DISABLED, endpoint, by=by, name=endpoint.name, reason=str(reason.label))


def _save_with_new_secret(endpoint: WebhookEndpoint, credentials: sending.Credentials) -> IssuedSecret:
    secret = credentials.add_secret()
    endpoint.ciphertext = encryption.encrypt(credentials.model_dump(), endpoint.encryption_context)
    endpoint.save()
    return IssuedSecret(endpoint, secret)


def _clean_name(name: str, url: str) -> str:
    name = " ".join(name.split()) or urlsplit(url).netloc[:MAX_NAME_LENGTH]
    return clean_name(name, "name", limit=MAX_NAME_LENGTH)

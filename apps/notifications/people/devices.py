"""Registers and removes the browsers and phones on which a person receives push notifications."""

from __future__ import annotations

from dataclasses import asdict

from django.conf import settings
from django.db import transaction

from apps.accounts.authentication import CredentialRevocation
from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.ids import new_id
from apps.notifications import events
from apps.notifications.channel_types import PUSH_APPS
from apps.notifications.models import Device, DeviceCredential
from apps.notifications.people import web_push
from apps.notifications.push_apps.base import PushApp
from apps.providers import encryption
from apps.timeline.audit_log import System, record_event
from rollback_portal.sdk.network import egress_policy

MAX_DEVICES = 10
MAX_NAME_LENGTH = 120
MAX_REASON_LENGTH = 200
MAX_ENDPOINT_LENGTH = 1000
PUBLIC_KEY_BYTES = 65  # RFC 8291: an uncompressed P-256 point
AUTH_SECRET_BYTES = 16
ALLOWED_PORTS = frozenset({443})  # for public push services
INVALID_SUBSCRIPTION_MESSAGE = (
    "The browser returned an invalid push subscription. Nothing was changed. Reload the page and try again."
)


def list_active_devices(person: Person) -> list[Device]:
    return list(Device.objects.filter(person=person, ended_at=None))


def get_application_server_key() -> str:
    """Return this installation's VAPID public key."""
    return web_push.b64url_encode(web_push.get_public_bytes(web_push.derive_signing_key(settings.SECRET_KEY)))


@transaction.atomic
def register_device(person: Person, *, endpoint: str, public_key: str, secret: str, name: str) -> Device:
    """Register a browser for the person's notifications, replacing any other user of it in the organisation.

    Registering it again updates its keys. Raises InvalidInputError, or ApplicationError at the device limit.
    """
    _validate_push_subscription(endpoint, public_key, secret)
    # Lock the user so that concurrent registrations cannot exceed the device limit.
    Person.objects.select_for_update(no_key=True).get(pk=person.pk)
    active_devices = Device.objects.filter(organisation_id=person.organisation_id, endpoint=endpoint, ended_at=None)
    other_users_devices = active_devices.exclude(person=person)
    other_users_devices.update(ended_at=database_now(), end_reason="Another user registered this browser.")
    if existing := active_devices.first():  # only this person's device can still be active
        existing.public_key = public_key
        existing.secret = secret
        existing.save(update_fields=["public_key", "secret"])
        return existing
    return _create_device(person, name, endpoint=endpoint, public_key=public_key, secret=secret)


@transaction.atomic
def save_push_app(person: Person, kind: str, app: PushApp) -> Device:
    """Add the app as one of the person's devices, and enable its channel. Raises ApplicationError."""
    person = Person.objects.select_for_update(no_key=True).get(pk=person.pk)
    device = _create_device(person, app.name, kind=kind, endpoint=f"{kind}:{new_id()}")  # endpoints must be unique
    row = DeviceCredential(organisation_id=person.organisation_id, device=device)
    try:
        row.ciphertext = encryption.encrypt(asdict(app), row.encryption_context)
    except encryption.EncryptionKeysError as error:
        raise ApplicationError(str(error)) from None
    row.save()
    if kind in person.disabled_channels:
        person.disabled_channels.remove(kind)
        person.save(update_fields=["disabled_channels"])
    return device


def load_push_app(device: Device) -> PushApp | None:
    """Return None for a browser or a removed device. Raises DecryptionError or EncryptionKeysError."""
    row = DeviceCredential.objects.filter(device=device).first()
    return PUSH_APPS[device.kind](**encryption.decrypt(row.ciphertext, row.encryption_context)) if row else None


def _create_device(person: Person, name: str, **fields: str) -> Device:
    if len(list_active_devices(person)) >= MAX_DEVICES:
        raise ApplicationError(
            f"You have reached the limit of {MAX_DEVICES} devices. Nothing was changed. Remove a device and try again."
        )
    device = Device.objects.create(
        organisation_id=person.organisation_id, person=person, name=name[:MAX_NAME_LENGTH], **fields
    )
    record_event(events.DEVICE_ADDED, device, by=person, device=device.name)
    return device


def remove_reclaimed_devices(revocation: CredentialRevocation) -> None:
    """Whoever set the account up may have added their own device, which would keep getting acknowledgement links."""
    if revocation.is_account_reclaimed:
        for device in list_active_devices(revocation.person):
            deactivate_device(device, by=revocation.by, reason="the account was reclaimed.")


@transaction.atomic
def deactivate_device(device: Device, *, by: Person | System, reason: str = "") -> None:
    """Stop sending notifications to the device. Idempotent."""
    device = Device.objects.select_for_update(of=["self"]).select_related("person").get(pk=device.pk)
    DeviceCredential.objects.filter(device=device).delete()
    if device.ended_at is None:
        device.ended_at = database_now()
        device.end_reason = reason[:MAX_REASON_LENGTH]
        device.save(update_fields=["ended_at", "end_reason"])
        reason_suffix = f": {reason}" if reason else "."
        record_event(
            events.DEVICE_REMOVED, device, by=by, device=device.name, name=device.person.name, because=reason_suffix
        )


def _validate_push_subscription(endpoint: str, public_key: str, secret: str) -> None:
    """Raise InvalidInputError unless the keys are usable and the egress policy allows the endpoint."""
    try:
        key_bytes = web_push.b64url_decode(public_key)
        secret_bytes = web_push.b64url_decode(secret)
        web_push.encrypt(b"", public_key, secret)  # fails for a point that is not on the curve
        keys_valid = len(key_bytes) == PUBLIC_KEY_BYTES and len(secret_bytes) == AUTH_SECRET_BYTES
    except ValueError:
        keys_valid = False
    endpoint_valid = bool(endpoint) and len(endpoint) <= MAX_ENDPOINT_LENGTH
    if not keys_valid or not endpoint_valid:
        raise InvalidInputError(INVALID_SUBSCRIPTION_MESSAGE, field="endpoint")
    try:
        egress_policy.validate_url(endpoint, public_ports=ALLOWED_PORTS)
    except egress_policy.AddressNotAllowedError as error:
        raise InvalidInputError(f"This browser's push service is not allowed. {error}", field="endpoint") from None

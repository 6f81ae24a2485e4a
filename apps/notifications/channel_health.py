"""Tells which notification channels are failing. This is only reported: messages are still sent to all of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import cached_property
from uuid import UUID

from django.conf import settings
from django.db.models.functions import Now
from django.utils.crypto import salted_hmac

from apps.accounts.models import Person
from apps.deployments.models import Environment
from apps.notifications.models import TELEPHONY_CHANNELS, ChannelFailure, Device, PersonalChannel
from apps.notifications.people.chat_accounts import get_linked_accounts
from apps.providers.models import Connection
from rollback_portal.sdk.shared.phone_numbers import normalise_phone_number

CHANNEL_ROLES = ("chat", "mail", "paging", "phone")


@dataclass(frozen=True)
class Channel:
    """A way to reach a person or, without one, a pager or a chat's default channel.

    Without a connection, the portal sends the email or push notification itself. The keys cover the configuration and
    the address, so a failure stops applying when either is replaced.
    """

    connection: Connection | None
    kind: str = ""  # a key of `CHANNEL_TYPES`
    person: Person | None = None
    address: str = ""  # an email address, a phone number or a chat account
    device: Device | None = None

    @classmethod
    def load(cls, connection: Connection | None, kind: str, person: Person | None, device: Device | None) -> Channel:
        """Return the channel with the person's current address, which is empty if they have none."""
        address = ""
        if person and kind == PersonalChannel.MAIL:
            address = person.email
        elif person and kind in TELEPHONY_CHANNELS:
            address = normalise_phone_number(person.phone)
        elif person and connection:
            address = get_linked_accounts(connection, [person.pk]).get(person.pk, "")
        return cls(connection, kind, person, address, device)

    @property
    def label(self) -> str:
        """A personal channel's name, such as "email", "Chrome on Android" or "Slack"."""
        if self.device:
            return self.device.name
        if self.connection and self.kind == PersonalChannel.CHAT:
            return self.connection.name
        return str(PersonalChannel(self.kind).label)

    @property
    def server_key(self) -> str:
        """Identifies what all recipients share. An account's SMS and calls can fail separately."""
        if self.device:
            return _hash(self.device.pk, self.device.public_key)
        if self.connection:
            telephony_kind = self.kind if self.kind in TELEPHONY_CHANNELS else ""
            return _hash(self.connection.pk, self.connection.version, telephony_kind)
        return _hash(
            settings.EMAIL_BACKEND,
            settings.EMAIL_HOST,
            settings.EMAIL_PORT,
            settings.EMAIL_HOST_USER,
            settings.EMAIL_HOST_PASSWORD,
            settings.EMAIL_USE_TLS,
            settings.EMAIL_USE_SSL,
            settings.ANYMAIL,
            settings.DEFAULT_FROM_EMAIL,
        )

    @property
    def recipient_key(self) -> str:
        return _hash(self.server_key, self.person.pk if self.person else "", self.address)


@dataclass
class ChannelHealth:
    """An organisation's channel failures, loaded in one query on first use."""

    organisation_id: UUID

    @cached_property
    def _failures(self) -> dict[str, ChannelFailure]:
        failures = ChannelFailure.objects.filter(organisation_id=self.organisation_id).exclude(
            quota_resets_at__lte=Now()
        )
        failures = failures.prefetch_related("connection", "person", "device").order_by("pk")
        return {failure.key: failure for failure in failures}

    def find_failure(self, channel: Channel) -> ChannelFailure | None:
        return self._failures.get(channel.server_key) or self._failures.get(channel.recipient_key)

    def has_working(self, channels: Sequence[Channel]) -> bool:
        """Return whether at least one of the channels is not known to fail."""
        return any(self.find_failure(channel) is None for channel in channels)

    def find_outage(self, channels: Sequence[Channel]) -> ChannelFailure | None:
        """Return the first channel's failure if all of them are failing."""
        return self.find_failure(channels[0]) if channels and not self.has_working(channels) else None

    def find_exhausted_quota(self, channels: Sequence[Channel]) -> ChannelFailure | None:
        failures = filter(None, map(self.find_failure, channels))
        return next((failure for failure in failures if failure.quota_resets_at), None)

    def list_failures(self) -> list[ChannelFailure]:
        """Return the failures of the channels that are still in use, those of single users last."""
        return sorted(filter(_is_current, self._failures.values()), key=lambda failure: failure.recipient is not None)


def is_used_as_channel(connection: Connection, roles: Sequence[str] = CHANNEL_ROLES) -> bool:
    return connection.uses.filter(role__in=roles, environment__archived_at=None).exists()


def _is_current(failure: ChannelFailure) -> bool:
    recipient = failure.recipient
    if recipient and (not recipient.active or failure.kind in recipient.disabled_channels):
        return False
    if failure.device and failure.device.ended_at:
        return False
    channel = Channel.load(failure.connection, failure.kind, recipient, failure.device)
    if failure.key not in (channel.server_key, channel.recipient_key):
        return False
    if failure.connection:
        return is_used_as_channel(failure.connection)
    return failure.device is not None or _uses_portal_email(failure.organisation_id)


def _uses_portal_email(organisation_id: UUID) -> bool:
    """Return False if a mail connection replaces the portal's email in every environment."""
    environments = Environment.objects.filter(organisation_id=organisation_id, archived_at=None)
    return environments.exclude(connections__role="mail").exists() or not environments.exists()


def _hash(*values: object) -> str:
    """Return a keyed hash, because the values can include a password."""
    return salted_hmac("notifications.channel", "\0".join(map(str, values)), algorithm="sha256").hexdigest()

"""Notifies individuals on all their channels: email, push, phone and linked chat accounts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Unpack
from uuid import UUID

from django.db.models import Model, Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import Scope
from apps.core.clock import clock_timestamp
from apps.notifications import outbox
from apps.notifications.channel_health import Channel
from apps.notifications.channel_types import CHANNEL_TYPES, AddressType
from apps.notifications.models import TELEPHONY_CHANNELS, Device, Notification, PersonalChannel
from apps.notifications.outbox import RelatedObjects
from apps.notifications.people.chat_accounts import get_linked_accounts
from apps.notifications.people.messages import enqueue_for_person
from apps.notifications.scoped_channels import find_connection, list_connections
from apps.people.users import is_email_configured
from apps.providers.models import Connection
from rollback_portal.sdk.shared.phone_numbers import normalise_phone_number


class RecipientChannels:
    """The notification channels of a group of people for one subject, loaded in bulk."""

    def __init__(self, people: Iterable[Person], subject: object, organisation_id: UUID) -> None:
        """Load how each person can be reached. `subject`, such as an incident, selects whose connections to use."""
        self.people = list(people)
        self.has_email_backend = is_email_configured()
        self.email_connection: Connection | None = None
        self.phone_connection: Connection | None = None
        self.devices: dict[UUID, list[Device]] = defaultdict(list)
        self.chats: list[tuple[Connection, dict[UUID, str]]] = []  # each with its linked accounts by person ID
        if not self.people:
            return

        self.email_connection = find_connection("mail", subject, organisation_id)
        self.phone_connection = find_connection("phone", subject, organisation_id)
        person_ids = [person.pk for person in self.people]
        for device in Device.objects.filter(person__in=person_ids, ended_at=None):
            self.devices[device.person_id].append(device)
        chats = list_connections("chat", subject, organisation_id)
        chat_person_ids = [person.pk for person in self.people if PersonalChannel.CHAT not in person.disabled_channels]
        self.chats = [(chat, get_linked_accounts(chat, chat_person_ids)) for chat in chats]

    def list_labels(self, person: Person) -> list[str]:
        """Return the names of a user's notification channels, such as "email", "Chrome on Android" or "Slack"."""
        return [channel.label for channel in self.list_channels(person)]

    def list_channels(self, person: Person, *, with_phone: bool = False) -> list[Channel]:
        """Return a user's enabled channels. `with_phone` adds SMS and calls, which only urgent alerts use."""
        return [
            channel
            for kind, channel_type in CHANNEL_TYPES.items()
            if with_phone or channel_type.address_type is not AddressType.PHONE_NUMBER
            for channel in self._list_of_kind(person, kind)
        ]

    def _list_of_kind(self, person: Person, kind: str) -> list[Channel]:
        if kind in person.disabled_channels:
            return []
        match CHANNEL_TYPES[kind].address_type:
            case AddressType.EMAIL:
                return [Channel(self.email_connection, kind, person, person.email)] if self.can_email(person) else []
            case AddressType.DEVICE:
                devices = self.devices[person.pk]
                return [Channel(None, kind, person, device=device) for device in devices if device.kind == kind]
            case AddressType.CHAT_ACCOUNT:
                return [
                    Channel(chat, kind, person, accounts[person.pk])
                    for chat, accounts in self.chats
                    if person.pk in accounts
                ]
            case AddressType.PHONE_NUMBER:
                number = normalise_phone_number(person.phone)
                return (
                    [Channel(self.phone_connection, kind, person, number)] if self.phone_connection and number else []
                )

    def can_email(self, person: Person) -> bool:
        """Return True if email can be sent to the person and they have not disabled it."""
        if not person.email or PersonalChannel.MAIL in person.disabled_channels:
            return False
        return self.email_connection is not None or self.has_email_backend

    def list_phone_labels(self, person: Person) -> list[str]:
        return [channel.label for kind in TELEPHONY_CHANNELS for channel in self._list_of_kind(person, kind)]


def notify_people(
    channels: RecipientChannels,
    text: str | Callable[[Person], str],
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    subject: str,
    link_url: str,
    urgent_ids: Collection[UUID] = (),  # people whose quiet hours are overridden
    phone_alert_ids: Collection[UUID] = (),  # people who also get an SMS and a call
    skip: Collection[tuple[UUID, str]] = (),  # each person and channel that already has a message about this
    requests_by_person: Mapping[Person, Model] | None = None,  # what each person is notified about
    email_text: Callable[[Person], str] | None = None,  # adds what must not reach a push service or a lock screen
    **related: Unpack[RelatedObjects],
) -> int:
    """Queue each person's email, push and phone notifications, and return how many are new. Does not post to chat."""
    queued_count = 0
    for person in channels.people:
        body = text(person) if callable(text) else text
        if requests_by_person:
            related["approval_request"] = requests_by_person[person]
        for channel in channels.list_channels(person, with_phone=person.pk in phone_alert_ids):
            if channel.kind == PersonalChannel.CHAT or (person.pk, channel.kind) in skip:
                continue
            is_by_phone = channel.kind in TELEPHONY_CHANNELS
            queued_count += enqueue_for_person(
                person,
                email_text(person) if email_text and channel.kind == PersonalChannel.MAIL else body,
                deduplication_key=deduplication_key,
                scopes=scopes,
                subject=subject,
                link_url=link_url,
                channel=channel.kind,
                urgent=is_by_phone or person.pk in urgent_ids,
                device=channel.device,
                connection=channel.connection,
                number=channel.address if is_by_phone else "",
                **related,
            )
    return queued_count


def send_direct_messages(
    channels: RecipientChannels,
    render: Callable[[Person], str],
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    skip: Collection[tuple[UUID, str]] = (),
    **related: Unpack[RelatedObjects],
) -> int:
    """Queue a chat message to each person's linked accounts, and return how many are new.

    The caller checks that they may read it.
    """
    queued_count = 0
    for chat, accounts in channels.chats:
        for person in channels.people:
            if person.pk in accounts and (person.pk, PersonalChannel.CHAT) not in skip:
                queued_count += outbox.enqueue(
                    chat,
                    render(person),
                    deduplication_key=f"{deduplication_key}:{person.pk}",
                    scopes=scopes,
                    channel=accounts[person.pk],
                    person_id=person.pk,
                    delivery_channel=PersonalChannel.CHAT,
                    **related,
                )
    return queued_count


def lock_reusable(notifications: QuerySet[Notification]) -> list[Notification]:
    """Lock and return the personal messages that can stand in for another: the unsent ones, and emails.

    An email stays in the inbox, whereas a push notification or a call that has gone out may have woken no one.
    """
    reusable = notifications.filter(Q(attempts=0) | Q(delivery_channel=PersonalChannel.MAIL), person__isnull=False)
    return list(reusable.exclude(state="given_up").select_for_update(of=["self"], no_key=True).order_by("pk"))


def amend_unsent(notification: Notification, *, subject: str, text: str, urgent: bool) -> None:
    """Rewrite a locked message and make it due, unless its delivery has begun. It never becomes less urgent."""
    if notification.attempts:
        return
    notification.subject = subject
    notification.text = outbox.sanitise_body(text)
    notification.urgent |= urgent
    notification.next_attempt_at = clock_timestamp()
    notification.save(update_fields=["subject", "text", "state_text", "urgent", "next_attempt_at"])
    outbox.wake_delivery(notification)

"""Notifies individuals on all their channels: email, push, phone and linked chat accounts."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial
from typing import Unpack
from uuid import UUID

from django.db.models import Model, Q, QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import Scope
from apps.core.clock import clock_timestamp
from apps.notifications import outbox
from apps.notifications.channel_health import Channel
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
        labels = ["email"] if self.can_email(person) else []
        labels += [device.name for device in self.list_devices(person)]
        return labels + [chat.name for chat, accounts in self.chats if person.pk in accounts]

    def list_channels(self, person: Person, *, with_phone: bool = False) -> list[Channel]:
        """Return a user's enabled channels. `with_phone` adds SMS and calls, which only urgent alerts use."""
        channels = []
        if self.can_email(person):
            channels.append(Channel(self.email_connection, PersonalChannel.MAIL, person, person.email))
        channels += [
            Channel(None, PersonalChannel.PHONE, person, device=device) for device in self.list_devices(person)
        ]
        for chat, accounts in self.chats:
            if person.pk in accounts:
                channels.append(Channel(chat, PersonalChannel.CHAT, person, accounts[person.pk]))
        if with_phone:
            number = normalise_phone_number(person.phone)
            channels += [
                Channel(self.phone_connection, kind, person, number) for kind in self.list_phone_channels(person)
            ]
        return channels

    def can_email(self, person: Person) -> bool:
        """Return True if email can be sent to the person and they have not disabled it."""
        if not person.email or PersonalChannel.MAIL in person.disabled_channels:
            return False
        return self.email_connection is not None or self.has_email_backend

    def list_phone_channels(self, person: Person) -> Sequence[PersonalChannel]:
        """Return the person's enabled phone channels (SMS, call). Requires a number with a country code."""
        if self.phone_connection is None or not normalise_phone_number(person.phone):
            return []
        return [channel for channel in TELEPHONY_CHANNELS if channel not in person.disabled_channels]

    def list_phone_labels(self, person: Person) -> list[str]:
        return [str(channel.label) for channel in self.list_phone_channels(person)]

    def list_devices(self, person: Person) -> Sequence[Device]:
        """Return the person's devices, or none if they have disabled push notifications."""
        return [] if PersonalChannel.PHONE in person.disabled_channels else self.devices[person.pk]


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
    **related: Unpack[RelatedObjects],
) -> int:
    """Queue each person's email, push and phone notifications, and return how many are new. Does not post to chat."""
    push_channel = PersonalChannel.PHONE  # despite its name; SMS and calls have their own channels
    queued_count = 0
    for person in channels.people:
        body = text(person) if callable(text) else text
        urgent = person.pk in urgent_ids
        if requests_by_person:
            related["approval_request"] = requests_by_person[person]
        # Each call returns 1 for a new notification, and 0 for a duplicate.
        enqueue = partial(
            enqueue_for_person,
            person,
            body,
            deduplication_key=deduplication_key,
            scopes=scopes,
            subject=subject,
            link_url=link_url,
            **related,
        )
        if channels.can_email(person) and (person.pk, PersonalChannel.MAIL) not in skip:
            queued_count += enqueue(channel=PersonalChannel.MAIL, urgent=urgent, connection=channels.email_connection)
        for device in channels.list_devices(person):
            if (person.pk, push_channel) not in skip:
                queued_count += enqueue(channel=push_channel, urgent=urgent, device=device)
        if person.pk in phone_alert_ids:
            for channel in channels.list_phone_channels(person):
                if (person.pk, channel) in skip:
                    continue
                number = normalise_phone_number(person.phone)
                queued_count += enqueue(
                    channel=channel, urgent=True, connection=channels.phone_connection, number=number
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
) -> None:
    """Queue a chat message to each person's linked accounts. The caller checks that they may read it."""
    for chat, accounts in channels.chats:
        for person in channels.people:
            if person.pk in accounts and (person.pk, PersonalChannel.CHAT) not in skip:
                outbox.enqueue(
                    chat,
                    render(person),
                    deduplication_key=f"{deduplication_key}:{person.pk}",
                    scopes=scopes,
                    channel=accounts[person.pk],
                    person_id=person.pk,
                    delivery_channel=PersonalChannel.CHAT,
                    **related,
                )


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
    notification.save(update_fields=["subject", "text", "urgent", "next_attempt_at"])
    outbox.wake_delivery(notification)

"""Sends test notifications, to find broken channels before an incident and to confirm their repair."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.base_path import with_base_path
from apps.core.exceptions import ApplicationError
from apps.core.ids import new_id
from apps.notifications.audiences import find_external_rule
from apps.notifications.channel_health import Channel, ChannelHealth, is_used_as_channel
from apps.notifications.formats import is_email_provider
from apps.notifications.models import TELEPHONY_CHANNELS, ChannelFailure, PersonalChannel
from apps.notifications.outbox import NotificationFields, enqueue
from apps.notifications.people import enqueue_for_person
from apps.notifications.personal_messages import RecipientChannels
from apps.paging.pagerduty_incidents import PAGING_ROLE
from rollback_portal.text import join_names

SUBJECT = "Test notification"
TEXT = "You requested this test in Rollback Portal. No action is needed."


@transaction.atomic
def send_test_notification(person: Person) -> str:
    """Queue a test notification on each of the person's channels. Return their names, or an empty string.

    It overrides quiet hours, because the person asked for it.
    """
    channels = RecipientChannels([person], subject=None, organisation_id=person.organisation_id)
    deduplication_key = f"trial:{new_id()}"  # unique, so that a test is never deduplicated
    for channel in channels.list_channels(person, with_phone=True):
        _enqueue_test(channel, TEXT, deduplication_key)
    # An environment may reach them through another connection than the organisation's first.
    for failure in ChannelHealth(person.organisation_id).list_failures():
        if failure.recipient == person:
            _enqueue_test(_select_test_channel(failure, person), TEXT, deduplication_key)
    labels = channels.list_labels(person) + channels.list_phone_labels(person)
    return join_names(labels, "and")


@transaction.atomic
def send_channel_test(failure: ChannelFailure, *, by: Person) -> str:
    """Queue a test whose delivery clears the failure, and return its recipient's name."""
    may(by, ADMINISTER).raise_if_denied()
    channel = _select_test_channel(failure, by)
    _enqueue_test(channel, f"{by.name} sent this test from Rollback Portal. No action is needed.", f"trial:{new_id()}")
    return channel.person.name if channel.person else failure.label


def is_pager(failure: ChannelFailure) -> bool:
    return failure.connection is not None and is_used_as_channel(failure.connection, [PAGING_ROLE])


def _select_test_channel(failure: ChannelFailure, tester: Person) -> Channel:
    """Return the failing recipient's channel or, if any recipient will do, preferably the tester's own."""
    connection = failure.connection
    if not failure.affects_server:
        return Channel.load(connection, failure.kind, failure.person, failure.device)
    if failure.may_depend_on_domain and failure.person and failure.person.active:
        return Channel.load(connection, failure.kind, failure.person, device=None)
    if connection is None or is_email_provider(connection.provider):
        return Channel(connection, PersonalChannel.MAIL, tester, tester.email)
    if failure.kind not in TELEPHONY_CHANNELS:
        return Channel(connection)
    for person in (tester, failure.person):
        channel = Channel.load(connection, failure.kind, person, device=None)
        if person and person.active and channel.address:
            return channel
    raise ApplicationError("No test was sent. Enter your phone number in your notification settings, and try again.")


def _enqueue_test(channel: Channel, text: str, deduplication_key: str) -> None:
    if channel.person and channel.kind != PersonalChannel.CHAT:
        enqueue_for_person(
            channel.person,
            text,
            deduplication_key=deduplication_key,
            scopes=(),
            subject=SUBJECT,
            link_url=with_base_path("/profile/notifications/"),
            channel=channel.kind,
            urgent=True,
            device=channel.device,
            connection=channel.connection,
            number=channel.address if channel.kind in TELEPHONY_CHANNELS else "",
        )
        return
    assert channel.connection is not None
    fields: NotificationFields = {}
    if channel.person:
        fields = {"channel": channel.address, "person": channel.person, "delivery_channel": channel.kind}
    elif rule := find_external_rule(channel.connection):  # an external channel gets only what its rules send
        fields, text = {"route_id": rule.route_id}, "No action is needed."
    enqueue(channel.connection, f"{SUBJECT}. {text}", deduplication_key=deduplication_key, scopes=(), **fields)

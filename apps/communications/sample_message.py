"""Sends a test notification on all of a person's channels, to find broken ones before an incident."""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.core.base_path import with_base_path
from apps.core.ids import new_id
from apps.notifications.models import PersonalChannel
from apps.notifications.outbox import enqueue
from apps.notifications.personal_messages import RecipientChannels, notify_people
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
    notify_people(
        channels,
        TEXT,
        deduplication_key=deduplication_key,
        scopes=(),
        subject=SUBJECT,
        link_url=with_base_path("/profile/notifications/"),
        urgent_ids={person.pk},
        phone_alert_ids={person.pk},
    )
    for chat, accounts in channels.chats:
        if account := accounts.get(person.pk):
            enqueue(
                chat,
                f"{SUBJECT}. {TEXT}",
                deduplication_key=deduplication_key,
                scopes=(),
                channel=account,
                person=person,
                delivery_channel=PersonalChannel.CHAT,
            )
    labels = channels.list_labels(person) + channels.list_phone_labels(person)
    return join_names(labels, "and")

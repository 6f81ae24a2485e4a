"""Transactional outbox: one row per deduplication key and connection, sent by `delivery`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypedDict, Unpack
from uuid import UUID

from django.db.models import Model, Q

from apps.accounts.models import Person
from apps.accounts.permissions import Scope
from apps.core.clock import clock_timestamp
from apps.core.parsing.text import INVISIBLE_CHARS
from apps.core.wakeups import Channel, Topic
from apps.notifications.audiences import is_withheld
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.providers.models import Connection

THREAD_ROOT_PREFIX = "incident:"  # deduplication key prefix of a thread root
CORRECTION_PREFIX = "corrected:"  # deduplication key prefix of an update at a pager
MAX_KEY_LENGTH = 120
MAX_CHANNEL_LENGTH = 120
MAX_SUBJECT_LENGTH = 79  # of a subject that the portal writes; users may write longer ones
MESSAGE_QUEUED = Topic(Channel.QUEUES, "messages")
PAGE_QUEUED = Topic(Channel.QUEUES, "pages")


# Bidi controls and invisible characters: our pages make them visible, but email and chat clients would apply them.
STRIP_INVISIBLE_CHARS = {ord(char): "\n" if char in "\u2028\u2029" else None for char in INVISIBLE_CHARS}


def sanitise_body(text: str) -> str:
    return text.translate(STRIP_INVISIBLE_CHARS)


def sanitise_subject(subject: str) -> str:
    """Return the subject as it is sent: one line of limited length, without invisible characters."""
    return " ".join(sanitise_body(subject).split())[:200]


def fit_subject(template: str, *parts: object) -> str:
    """Fill the template's `{}` fields, shortening the longest parts until the subject fits `MAX_SUBJECT_LENGTH`."""
    texts = [sanitise_subject(str(part)) for part in parts]
    for width in range(MAX_SUBJECT_LENGTH, 0, -1):
        subject = template.format(*(text if len(text) <= width else f"{text[: width - 1]}…" for text in texts))
        if len(subject) <= MAX_SUBJECT_LENGTH:
            break
    return subject


def match_keys(keys: Sequence[str]) -> Q:
    """Match the notifications whose deduplication key is one of `keys`, or adds parts to one, such as a recipient."""
    extended = (Q(deduplication_key__startswith=f"{key}:") for key in keys)
    return Q(Q(deduplication_key__in=keys), *extended, _connector=Q.OR)


def list_key_parts(notification: Notification) -> list[str]:
    """Return the parts of the deduplication key that identify the occurrence, such as a run's ID and a round."""
    return notification.deduplication_key.split(":")[1:]


def list_scope_ids(scopes: Sequence[Scope]) -> list[UUID]:
    return list(filter(None, {scope.environment or scope.service for scope in scopes}))


class RelatedObjects(TypedDict, total=False):
    """What a notification is about. The apps above define these objects."""

    kind: NotificationKind
    incident: Model | None
    approval_request: Model | None
    page: Model | None
    page_level: str
    state_text: str
    scope_ids: Sequence[UUID] | None  # replaces `scopes`, for a message that quotes a stored one


class NotificationFields(RelatedObjects, total=False):
    """The fields of `Notification` that a caller of `enqueue` may set."""

    id: UUID
    route: Model
    route_id: UUID
    update: Model | None
    subscriber_count: int
    unsubscribe_urls: Sequence[str]
    recipients: Sequence[str]  # email addresses, a phone number, or the sole viewer of a chat message
    channel: str  # replaces the chat's default channel
    mentions: Sequence[str]
    person: Person
    person_id: UUID
    delivery_channel: str
    urgent: bool
    link_url: str
    alert: Model | None
    pager_state: str
    trigger: Notification


def enqueue(
    connection: Connection,
    text: str,
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    subject: str = "",
    is_public: bool = False,
    **fields: Unpack[NotificationFields],
) -> int:
    """Queue a message and return the number queued: 1, or 0 if it is a duplicate or withheld.

    Text is internal, and withheld from an external channel, unless it has a `route` for stakeholders or the public, or
    `is_public` is set. Delivery checks again from the stored row, which does not record `is_public`.
    `deduplication_key` is unique per connection.
    `scopes` are what the text names or quotes. Pass none if it is only about its incident or the whole organisation.
    `subject` is collapsed to one line to prevent header injection.
    """
    defaults = {
        "channel": str(connection.settings.get("channel") or "")[:MAX_CHANNEL_LENGTH],
        "scope_ids": list_scope_ids(scopes),
        **fields,
        "text": sanitise_body(text),
        "subject": sanitise_subject(subject),
        "next_attempt_at": clock_timestamp(),
    }
    if not is_public and is_withheld(Notification(connection=connection, **defaults)):
        return 0
    notification, created = Notification.objects.get_or_create(
        organisation_id=connection.organisation_id,
        deduplication_key=deduplication_key,
        connection=connection,
        defaults=defaults,
    )
    if created:
        wake_delivery(notification)
    return int(created)


def wake_delivery(notification: Notification) -> None:
    """Wake the task that delivers this notification when the transaction commits."""
    topic = PAGE_QUEUED if notification.page_level or notification.pager_state else MESSAGE_QUEUED
    topic.notify()

"""Queues automatic messages about an incident or maintenance for subscribers and notification rules.

Callers lock the topic and select recipients by their recorded status. The new status is recorded in the same
transaction, which is what prevents a duplicate.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from uuid import uuid4

from apps.incidents.models import Incident
from apps.notifications.formats import get_chat_provider, is_email_provider
from apps.notifications.outbox import enqueue
from apps.status_pages.models import NotifiedStatus, Route, Subscription
from apps.status_pages.status_labels import MessageText
from apps.status_pages.subscribers.mailing import enqueue_batches
from apps.status_pages.subscribers.past_recipients import (
    PastRecipient,
    Recipient,
    Topic,
    get_destination,
    record_message,
)
from apps.status_pages.subscribers.subscriptions import get_email_connection


@dataclass(frozen=True)
class Notice:
    """A fixed text for past recipients, and the status in which it leaves them."""

    status: NotifiedStatus
    label: str
    text: str


def send_notice(topic: Topic, notice: Notice, past_recipients: Iterable[PastRecipient]) -> int:
    """Queue a notice under the title that each recipient already knows. Return the number of notifications."""
    recipients_by_title: dict[str, list[Recipient]] = defaultdict(list)
    for past in past_recipients:
        recipients_by_title[past.title].append(past.recipient)
    queued_count = 0
    for title, recipients in recipients_by_title.items():
        message = MessageText(f"{notice.label}: {title}", notice.text)
        queued_count += send_message(topic, message, recipients, notice.status, title=title)
    return queued_count


def send_message(
    topic: Topic, message: MessageText, recipients: Sequence[Recipient], status: NotifiedStatus, *, title: str
) -> int:
    """Queue a message about an incident or maintenance (`topic`) once per destination. Return how many were queued.

    Records the `status` and `title` that each recipient was sent. Callers use that record to avoid duplicates.
    """
    distinct_recipients = {get_destination(recipient): recipient for recipient in recipients}.values()
    subscribers = [recipient for recipient in distinct_recipients if isinstance(recipient, Subscription)]
    routes = [recipient for recipient in distinct_recipients if isinstance(recipient, Route)]
    routes = [route for route in routes if accepts_notices(route)]
    incident = topic if isinstance(topic, Incident) else None
    key = str(uuid4())  # the outbox needs a deduplication key, but the caller has already deduplicated

    queued_count = 0
    connection = get_email_connection(topic.organisation) if subscribers else None
    if connection:
        queued_count += enqueue_batches(connection, message, subscribers, key, incident=incident)
        record_message(topic, subscribers, status, title=title)
    for route in routes:
        queued_count += enqueue(
            route.connection,
            f"{message.subject}\n{message.body}",
            deduplication_key=f"notice:{key}:{route.pk}",
            scopes=(),
            subject=message.subject,
            incident=incident,
            route=route,
            recipients=route.recipients,
        )
    record_message(topic, routes, status, title=title)
    return queued_count


def accepts_notices(route: Route) -> bool:
    """Return True for chat and email. Elsewhere, a notice would page someone or open an external incident."""
    return get_chat_provider(route.connection) is not None or is_email_provider(route.connection.provider)

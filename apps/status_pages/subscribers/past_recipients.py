"""Reads and records who was notified of an incident or of maintenance, and what their latest message said.

Recipients are compared by destination, so an address with two subscriptions or a chat with two rules counts once.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.clock import database_now
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.status_pages.models import Maintenance, NotifiedRecipient, NotifiedStatus, Route, Subscription, Update

INSERT_BATCH_SIZE = 1000

Topic = Incident | Maintenance
Recipient = Subscription | Route


@dataclass(frozen=True)
class Destination:
    """Where a recipient's messages arrive."""

    emails: frozenset[str]
    connection_id: UUID | None = None  # None for a subscriber


@dataclass(frozen=True)
class PastRecipient:
    """A recipient, with the status, title and time of their latest message."""

    recipient: Recipient
    destination: Destination
    status: str
    title: str
    notified_at: datetime


def get_destination(recipient: Recipient) -> Destination:
    if isinstance(recipient, Subscription):
        return Destination(frozenset([recipient.email]))
    return Destination(frozenset(recipient.recipients), recipient.connection_id)


def get_destinations(recipients: Iterable[Recipient]) -> set[Destination]:
    return {get_destination(recipient) for recipient in recipients}


def get_records(topic: Topic) -> QuerySet[NotifiedRecipient]:
    """Return the topic's records. An incident's include those of its merged duplicates."""
    if isinstance(topic, Incident):
        return NotifiedRecipient.objects.filter(build_incident_filter(topic.pk))
    return NotifiedRecipient.objects.filter(maintenance=topic)


def get_end_records(incident: Incident) -> QuerySet[NotifiedRecipient]:
    """Return the records of those whose latest message announced the end of this incident, and not of a duplicate."""
    return NotifiedRecipient.objects.filter(incident=incident, status=NotifiedStatus.ENDED)


def list_past_recipients(topic: Topic, *, subscriber_emails: Collection[str] | None = None) -> list[PastRecipient]:
    """Return who was notified of an incident or maintenance and can still be reached, once per destination.

    A recipient is an email subscription or a route (a notification rule). `subscriber_emails` filters only the former.
    """
    records = get_records(topic).filter(
        Q(subscription__person=None) | Q(subscription__person__active=True),
        subscription__paused_at=None,
        subscription__link__revoked_at=None,
        route__retired_at=None,
    )
    if subscriber_emails is not None:
        records = records.filter(Q(subscription=None) | Q(subscription__email__in=subscriber_emails))
    records = records.select_related("subscription__link", "subscription__person", "route__connection")

    recipients: dict[Destination, PastRecipient] = {}
    # Merged incidents can each have a record for a destination. Keep the one whose status NotifiedStatus lists first,
    # so that a recipient who was told that they are affected by either incident counts as affected.
    for record in sorted(records, key=lambda record: NotifiedStatus.values.index(record.status)):
        recipient = record.subscription or record.route
        assert recipient is not None
        destination = get_destination(recipient)
        past = PastRecipient(recipient, destination, record.status, record.title, record.notified_at)
        recipients.setdefault(destination, past)
    return list(recipients.values())


def record_update(update: Update, recipients: Sequence[Recipient]) -> None:
    status = NotifiedStatus.ENDED if update.phase == IncidentState.RESOLVED else NotifiedStatus.AFFECTED
    record_message(update.incident, recipients, status, title=update.incident.title, notified_at=update.created_at)


def record_message(
    topic: Topic, recipients: Sequence[Recipient], status: str, *, title: str, notified_at: datetime | None = None
) -> None:
    """Store a message as the latest one that the recipients were sent about an incident or maintenance (`topic`).

    Call it in the transaction that queues the message.
    """
    if not recipients:
        return
    _delete_records(topic, recipients)  # including those of other recipients with the same addresses
    notified_at = notified_at or database_now()
    records = [
        NotifiedRecipient(
            organisation_id=topic.organisation_id,
            incident=topic if isinstance(topic, Incident) else None,
            maintenance=topic if isinstance(topic, Maintenance) else None,
            subscription=recipient if isinstance(recipient, Subscription) else None,
            route=recipient if isinstance(recipient, Route) else None,
            status=status,
            title=title,
            notified_at=notified_at,
        )
        for recipient in recipients
    ]
    NotifiedRecipient.objects.bulk_create(
        records,
        batch_size=INSERT_BATCH_SIZE,
        update_conflicts=True,  # a concurrent message may have inserted the same rows since the deletion
        unique_fields=["incident", "maintenance", "subscription", "route"],
        update_fields=["status", "title", "notified_at"],
    )


def _delete_records(topic: Topic, recipients: Sequence[Recipient]) -> None:
    """Delete the records of earlier messages about this incident or maintenance to the recipients' addresses."""
    emails = [recipient.email for recipient in recipients if isinstance(recipient, Subscription)]
    has_same_destination = Q(subscription__email__in=emails)
    for recipient in recipients:
        if isinstance(recipient, Route):  # a notification rule: match the same connection and addresses, in any order
            has_same_destination |= Q(
                route__connection=recipient.connection_id,
                route__recipients__contains=recipient.recipients,
                route__recipients__contained_by=recipient.recipients,
            )
    get_records(topic).filter(has_same_destination).delete()

"""Personal notices and their tracking: delivered, displayed on a device, opened."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Unpack
from uuid import UUID

from django.conf import settings
from django.core.signing import BadSignature, Signer
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import Scope, get_visibility
from apps.core.clock import clock_timestamp, database_now
from apps.core.exceptions import NotFoundError
from apps.core.ids import new_id
from apps.notifications.models import Device, Notification
from apps.notifications.outbox import (
    NotificationFields,
    RelatedObjects,
    enqueue,
    fit_subject,
    list_scope_ids,
    sanitise_body,
    wake_delivery,
)
from apps.providers.models import Connection

RECEIPT_SIGNER = Signer(salt="communications.receipt", sep=".")
MAX_LINK_LENGTH = 300
REDACTED_TEXT = "You were notified about an environment that you cannot access. Ask an administrator for access."


def is_hidden_from(person: Person, scopes: Sequence[Scope]) -> bool:
    """Return whether the recipient can see none of a message's scopes.

    The sender of a message about several scopes words it for each recipient, leaving out those that they cannot see.
    """
    return any(scopes) and not any(map(get_visibility(person).includes, scopes))


def enqueue_for_person(
    person: Person,
    text: str,
    *,
    deduplication_key: str,
    scopes: Sequence[Scope],
    subject: str,
    link_url: str,
    channel: str,
    urgent: bool = False,
    device: Device | None = None,
    connection: Connection | None = None,
    number: str = "",
    **related: Unpack[RelatedObjects],
) -> int:
    """Queue a notification for a person. Return 1, or 0 if one with this `deduplication_key` exists.

    With a `connection`, that provider delivers it: to the phone `number` if given, otherwise by email. Without one,
    the portal itself emails it or pushes it to `device`. The message is redacted if its `scopes` are hidden from them.
    """
    if is_hidden_from(person, scopes):
        text, subject, link_url = REDACTED_TEXT, "Restricted notification", reverse("incidents:home")
    subject = fit_subject("{}", subject)
    notification_id = new_id()
    notification_fields: NotificationFields = {
        "id": notification_id,
        "person": person,
        "delivery_channel": channel,
        "urgent": urgent,
        "link_url": link_url[:MAX_LINK_LENGTH],
        **related,
    }
    if device is None:  # a push notification carries its link separately
        # This URL records that the notification was read, then redirects to `link_url`.
        tracking_url = settings.BASE_URL + reverse("notifications:message", args=[notification_id])
        text = f"{text}\n\n{tracking_url}"

    if connection is not None:
        notification_fields["recipients"] = [number or person.email]
        personal_key = f"{deduplication_key}:{person.pk}"
        if number:  # an SMS and a call share one connection
            personal_key += f":{channel}"
        return enqueue(
            connection, text, deduplication_key=personal_key, scopes=scopes, subject=subject, **notification_fields
        )

    notification, created = Notification.objects.get_or_create(
        organisation_id=person.organisation_id,
        deduplication_key=deduplication_key,
        person=person,
        delivery_channel=channel,
        device=device,
        connection=None,
        defaults={
            "scope_ids": list_scope_ids(scopes),
            **notification_fields,
            "text": sanitise_body(text),
            "subject": subject,
            "next_attempt_at": clock_timestamp(),
        },
    )
    if created:
        wake_delivery(notification)
    return int(created)


def get_tracking_url(notification: Notification) -> str:
    """Return the absolute URL that marks the notice as opened and redirects to its subject."""
    return settings.BASE_URL + reverse("notifications:message", args=[notification.pk])


def get_receipt_path(notification: Notification) -> str:
    """Return the signed path to which a device reports that it displayed the notice."""
    return reverse("notifications:create_receipt", args=[RECEIPT_SIGNER.sign(notification.pk.hex)])


def mark_opened(notification: Notification, *, by: Person) -> str:
    """Record the first time that the recipient opens the notice. Return the redirect target for any visitor."""
    if notification.person_id == by.pk:
        Notification.objects.filter(pk=notification.pk, opened_at=None).update(opened_at=database_now())
    return notification.link_url or reverse("incidents:home")


def mark_shown(token: str) -> None:
    """Record that a device displayed the notice. Raises NotFoundError for an invalid token."""
    try:
        notice_id = UUID(RECEIPT_SIGNER.unsign(token))
    except BadSignature, ValueError:
        raise NotFoundError("Notification not found.") from None
    Notification.objects.filter(pk=notice_id, shown_at=None).update(shown_at=database_now())

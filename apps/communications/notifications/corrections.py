"""Propagates corrections: chat messages are edited in place, and paging systems get a note.

Emails are neither changed nor resent.
"""

from __future__ import annotations

from django.db import transaction

from apps.communications.events import UpdateDetails
from apps.communications.models import LiveMessage, LiveMessageKind, Notification
from apps.communications.outbox.formats import get_chat_provider
from apps.communications.outbox.outbox import CORRECTION_PREFIX, enqueue
from apps.core.clock import database_now
from apps.timeline.models import Event


@transaction.atomic
def apply_update_correction(event: Event) -> int:
    """Replace the text in a corrected update's chat notices and unsent notices. Return how many changed."""
    old_text = UpdateDetails.parse(event.revises.details).text if event.revises else ""
    new_text = UpdateDetails.parse(event.details).text
    queryset = Notification.objects.filter(
        organisation_id=event.organisation_id, update__pk=event.subject_id, connection__isnull=False
    )
    notifications = [
        notification
        for notification in queryset.select_for_update(of=("self",)).select_related("connection")
        if old_text
        and old_text in notification.text
        and (notification.state == "waiting" or get_chat_provider(notification.required_connection))
    ]
    for notification in notifications:
        notification.text = notification.text.replace(old_text, new_text)
        notification.save(update_fields=["text"])
        if notification.state != "waiting":
            # Clearing the fingerprint makes the live message refresh edit the posted message.
            LiveMessage.objects.update_or_create(
                organisation_id=notification.organisation_id,
                notification=notification,
                kind=LiveMessageKind.INCIDENT,
                defaults={"content_hash": "", "next_check_at": database_now()},
            )
    return len(notifications)


def notify_pagers_of_change(event: Event) -> int:
    """Add a note to an incident's pages that its title or severity changed. Return the number queued."""
    alert_notices = Notification.objects.filter(
        incident=event.incident_id, reason__startswith="alarm:", state="delivered"
    )
    sent_notices = alert_notices.filter(connection__isnull=False).select_related("connection")
    pagers = {
        notification.required_connection
        for notification in sent_notices
        if not get_chat_provider(notification.required_connection)
    }
    return sum(
        bool(enqueue(pager, event.text, reason=f"{CORRECTION_PREFIX}{event.pk}", incident=event.incident))
        for pager in pagers
    )

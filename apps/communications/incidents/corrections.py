"""Propagates corrections: chat messages are edited in place, and paging systems get a note.

Emails are neither changed nor resent.
"""

from __future__ import annotations

from apps.chat.live_messages import REFRESH_REQUESTED
from apps.chat.models import LiveMessage, LiveMessageKind
from apps.core.clock import database_now
from apps.incidents.events import MERGED, SEVERITY_CHANGED, TITLE_CORRECTED
from apps.notifications.formats import get_chat_provider
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification
from apps.notifications.outbox import CORRECTION_PREFIX, enqueue
from apps.status_pages.events import UPDATE_CORRECTED, UpdateDetails
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@event_handler("correct sent updates", UPDATE_CORRECTED, eager=True)
def apply_update_correction(event: Event) -> int:
    """Apply a status update's correction to its chat messages and unsent notifications. Return how many changed."""
    original_event = event.revises
    old_text = UpdateDetails.parse(original_event.details).text if original_event else ""
    new_text = UpdateDetails.parse(event.details).text
    queryset = Notification.objects.filter(
        organisation_id=event.organisation_id, update__pk=event.subject_id, connection__isnull=False
    )

    changed_count = 0
    for notification in queryset.select_for_update(of=("self",)).select_related("connection"):
        is_corrected = old_text in new_text and new_text in notification.text  # as when it was queued afterwards
        if not old_text or old_text not in notification.text or is_corrected:
            continue
        is_unsent = notification.state == "waiting"
        # Once sent, only a chat message can still be edited.
        is_editable = is_unsent or get_chat_provider(notification.required_connection)
        if not is_editable:
            continue
        notification.text = notification.text.replace(old_text, new_text)
        notification.save(update_fields=["text"])
        changed_count += 1
        if not is_unsent:
            # Schedule an edit of the posted chat message. An empty hash makes the refresh treat it as outdated.
            LiveMessage.objects.update_or_create(
                organisation_id=notification.organisation_id,
                notification=notification,
                kind=LiveMessageKind.INCIDENT,
                defaults={"content_hash": "", "next_check_at": database_now()},
            )
            REFRESH_REQUESTED.notify()
    return changed_count


@event_handler("tell pagers of changes", SEVERITY_CHANGED, TITLE_CORRECTED, MERGED)
def notify_pagers_of_change(event: Event) -> int:
    """Tell the paging services that received an incident's alerts that it was renamed, reassessed or merged.

    Return the number of notifications queued.
    """
    # Alerts go to both chats and paging services.
    delivered_alerts = Notification.objects.filter(
        kind=NotificationKind.ALERT, incident=event.incident_id, state="delivered", connection__isnull=False
    )
    # Skip closed pages, such as those of the previous team after the incident was moved to another environment.
    delivered_alerts = delivered_alerts.filter(page__resolved_at=None)
    connections = {notification.required_connection for notification in delivered_alerts.select_related("connection")}
    pagers = [connection for connection in connections if not get_chat_provider(connection)]

    deduplication_key = f"{CORRECTION_PREFIX}{event.pk}"
    return sum(
        enqueue(
            pager,
            event.text,
            deduplication_key=deduplication_key,
            kind=NotificationKind.PAGER_UPDATE,
            scopes=(),
            incident=event.incident,
        )
        for pager in pagers
    )

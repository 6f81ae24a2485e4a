"""The tasks that empty the outbox, with the rules that the features add to its delivery."""

from __future__ import annotations

from apps.chat.accounts import get_recipient_label
from apps.communications.email_retries import get_retry_schedule
from apps.communications.send_methods import get_send_method
from apps.core.clock import database_now
from apps.core.periodic_tasks import PAGING_MAX_SKIP_SECONDS, periodic_task
from apps.notifications import delivery
from apps.notifications.destinations import get_due_notifications, get_due_pages
from apps.notifications.models import Notification
from apps.notifications.outbox import MESSAGE_QUEUED, PAGE_QUEUED
from apps.paging.external_pagers import is_obsolete
from apps.paging.page_links import mask_secret_link
from apps.paging.silencing import may_be_alerting
from apps.status_pages.subscribers import finalize_notification, is_sender_rejection, prepare_retry
from rollback_portal.sdk.contract import Outcome


def _after_attempt(notification: Notification, outcome: Outcome) -> bool:
    notification.last_error = mask_secret_link(notification, notification.last_error)
    if may_be_alerting(notification, outcome):
        notification.silence_after = database_now()
    if notification.state == "waiting":
        prepare_retry(notification, outcome)
        return False
    if notification.subscriber_count:  # the whole mailing was recorded when it was queued
        return finalize_notification(notification, outcome)
    return notification.state == "delivered" or not is_obsolete(notification)


POLICY = delivery.DeliveryPolicy(
    get_send_method, is_sender_rejection, _after_attempt, get_recipient_label, get_retry_schedule
)


@periodic_task("deliver notifications", interval_seconds=2, due=[get_due_notifications], wake_on=MESSAGE_QUEUED)
def deliver_due() -> int:
    """Send the messages that are due, and return the number delivered."""
    return delivery.deliver(get_due_notifications, POLICY)


@periodic_task(
    "deliver pages",
    interval_seconds=2,
    due=[get_due_pages],
    max_skip_seconds=PAGING_MAX_SKIP_SECONDS,
    wake_on=PAGE_QUEUED,
)
def deliver_pages() -> int:
    """Send the pages that are due, even while `deliver_due` works through a backlog. Return the number delivered."""
    return delivery.deliver(get_due_pages, POLICY)

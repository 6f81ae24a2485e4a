"""Stops a page from alerting in its recipients' push apps once it is acknowledged or closed."""

from __future__ import annotations

from datetime import timedelta

from django.db.models import Case, CharField, F, Q, QuerySet, When
from django.db.models.functions import Cast, Now

from apps.core.clock import database_now
from apps.core.leases import Lease, process_per_destination
from apps.core.periodic_tasks import periodic_task
from apps.notifications.channel_types import PUSH_APPS
from apps.notifications.delivery import BULKHEAD, MAX_ERROR_LENGTH
from apps.notifications.models import Notification
from apps.notifications.people import load_push_app
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.timeline.consumers import EVENT_RECORDED
from rollback_portal.sdk.contract import Outcome, OutcomeKind

RETRY_INTERVAL = timedelta(seconds=30)  # also the lease, so it exceeds the request's timeout
MAX_RETRY_AGE = timedelta(hours=1)
# A service that limits concurrent requests gets one at a time, instead of one for each device.
_LIMITED_APPS = [kind for kind, app in PUSH_APPS.items() if app.max_concurrent_requests]
_QUEUE = Case(When(delivery_channel__in=_LIMITED_APPS, then=F("delivery_channel")), default=Cast("device", CharField()))


def may_be_alerting(notification: Notification, outcome: Outcome) -> bool:
    """Return whether this attempt, or an earlier one that a crash may have interrupted, can have paged a push app."""
    if not notification.page_level or notification.device is None or notification.device.kind not in PUSH_APPS:
        return False
    return outcome.kind in (OutcomeKind.SUCCEEDED, OutcomeKind.AMBIGUOUS) or (
        notification.attempts > 1 and not notification.is_known_unsent
    )


def get_due_notifications() -> QuerySet[Notification]:
    is_answered = Q(page__acknowledged_at__isnull=False) | Q(page__resolved_at__isnull=False)
    return Notification.objects.filter(is_answered, silence_after__lte=Now())


@periodic_task("silence answered pages", interval_seconds=2, due=[get_due_notifications], wake_on=EVENT_RECORDED)
def silence_answered_pages() -> int:
    """Return how many notifications were silenced."""
    due: QuerySet[Notification] = get_due_notifications().annotate(queue=_QUEUE)
    return sum(process_per_destination(due, "silence_after", RETRY_INTERVAL, _silence, destination="queue"))


@BULKHEAD.activate()
def _send_request(notification: Notification) -> Outcome:
    assert notification.device is not None
    try:
        app = load_push_app(notification.device)
    except (DecryptionError, EncryptionKeysError) as error:
        return Outcome(OutcomeKind.NOT_SENT, str(error))
    if app is None:
        return Outcome(OutcomeKind.REJECTED, "The device was removed.")
    return app.send(app.build_silence_request(notification.pk.hex))


def _silence(lease: Lease[Notification]) -> bool:
    """A failure is shown with the notification. It does not mark the channel as failing, since pages still arrive."""
    outcome = _send_request(lease.row)
    succeeded = outcome.kind is OutcomeKind.SUCCEEDED
    error = "" if succeeded else f"Could not silence the page. {outcome.message}"[:MAX_ERROR_LENGTH]
    lease.held.filter(state="delivered").update(last_error=error)  # any other keeps the error of its delivery
    if succeeded or outcome.kind is OutcomeKind.REJECTED or database_now() - lease.row.created_at > MAX_RETRY_AGE:
        lease.held.update(silence_after=None)
    return succeeded

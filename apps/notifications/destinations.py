"""Decides which notifications can be sent now, so that a slow or failing destination delays only its own.

A destination is one mailbox, phone, device, chat channel or provider account. It gets one message at a time, from all
workers together. Pages count as a separate destination, so that they never wait for other messages.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Hashable
from datetime import timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import Case, Exists, Func, OuterRef, Q, QuerySet, TextField, Value, When
from django.db.models.functions import Greatest, Now

from apps.core import leases
from apps.core.compiled_queries import compiled_query
from apps.core.locks import advisory_lock
from apps.notifications.channel_types import PUSH_APPS
from apps.notifications.kinds import NotificationKind
from apps.notifications.models import Notification

LEASE_DURATION = timedelta(seconds=30)  # exceeds the call timeout; the retry delay after a worker crash
# Calls in flight in one task. Pages and other messages are counted separately.
MAX_CALLS = 200
MAX_CALLS_PER_ORGANISATION = 64
MAX_CALLS_PER_SERVER = 4  # mail servers and chats limit concurrent connections
MAX_POSTPONEMENT = timedelta(minutes=1)
POSTPONED_MESSAGE = "An earlier message to this destination could not be delivered."

IS_ROUTINE = Q(page_level="", pager_state="")  # neither pages anyone nor changes a page at an external pager
_DESTINATION_FIELDS = ("connection", "person", "device", "route", "delivery_channel", "channel")
# Not Django's Concat, whose nested pairs take longer to compile than the rest of each query.
DESTINATION = Func(
    *_DESTINATION_FIELDS,
    Case(When(IS_ROUTINE, then=Value("")), default=Value("pages")),
    function="CONCAT",
    arg_joiner=", '/', ",
    output_field=TextField(),
)
_UNFINISHED = Notification.objects.filter(state__in=["waiting", "sending"])
_IN_FLIGHT = Notification.objects.filter(state="sending", next_attempt_at__gt=Now())
_SAME_THREAD = _UNFINISHED.filter(
    organisation_id=OuterRef("organisation_id"), connection=OuterRef("connection"), incident=OuterRef("incident")
).exclude(pk=OuterRef("pk"))
# An incident's updates reach each destination in order, even after an outage. Subscriber emails for the same update do
# not block each other. Subscribers get an earlier notice, such as that of the start, before an update.
_EARLIER_UPDATES = (
    _SAME_THREAD.alias(destination=DESTINATION)
    .filter(Q(update__isnull=False) | Q(subscriber_count__gt=0), created_at__lt=OuterRef("created_at"))
    .filter(Q(destination=OuterRef("destination")) | Q(recipients=[]))
    .exclude(update=OuterRef("update"), subscriber_count__gt=0)
)
# A thread's root message is delivered before its replies.
_THREAD_ROOT = _SAME_THREAD.filter(kind=NotificationKind.THREAD_ROOT, channel=OuterRef("channel"))
_IS_BLOCKED = (Q(update__isnull=False) & Exists(_EARLIER_UPDATES)) | Exists(_THREAD_ROOT)

# A module-level function, because the SQL of each one is kept.
DueNotifications = Callable[[], QuerySet[Notification]]


class Candidate(NamedTuple):
    """The next notification for one destination."""

    id: UUID
    organisation_id: UUID
    connection_id: UUID | None
    device_id: UUID | None
    delivery_channel: str
    destination: str
    is_routine: bool

    @property
    def service_limit(self) -> int | None:
        """How many calls its push service takes at once, from all organisations and workers, if it has a limit."""
        app = PUSH_APPS.get(self.delivery_channel)
        return app.max_concurrent_requests if app else None

    @property
    def limits(self) -> dict[Hashable, int]:
        """The groups in which its call is counted, each with its limit. Without a connection, the portal sends it."""
        server = self.connection_id or self.device_id or "the portal's mail server"
        limits: dict[Hashable, int] = {
            (self.is_routine,): MAX_CALLS,
            (self.is_routine, "organisation", self.organisation_id): MAX_CALLS_PER_ORGANISATION,
            (self.is_routine, "server", self.organisation_id, server): MAX_CALLS_PER_SERVER,
        }
        if limit := self.service_limit:  # one call is kept for pages
            limits[self.is_routine, "service", self.delivery_channel] = limit - 1 if self.is_routine else limit
        return limits


def get_due_notifications() -> QuerySet[Notification]:
    """Return the notifications that are due, in turn and whose destination is not being sent to."""
    is_busy = Exists(_IN_FLIGHT.alias(destination=DESTINATION).filter(destination=OuterRef("destination")))
    due = _UNFINISHED.alias(destination=DESTINATION).filter(~is_busy, next_attempt_at__lte=Now())
    return due.exclude(_IS_BLOCKED)


def get_due_pages() -> QuerySet[Notification]:
    return get_due_notifications().exclude(IS_ROUTINE)


def list_candidates(get_due: DueNotifications, in_flight: Collection[Candidate]) -> list[Candidate]:
    """Return the notifications to start now: pages first, subscribers last, and retries after new messages."""
    call_counts = Counter(group for candidate in in_flight for group in candidate.limits)
    busy = {candidate.destination for candidate in in_flight}
    candidates = []
    for candidate in map(Candidate._make, _fetch_due(get_due=get_due)):
        is_free = candidate.destination not in busy
        if is_free and all(call_counts[group] < limit for group, limit in candidate.limits.items()):
            busy.add(candidate.destination)
            call_counts.update(candidate.limits.keys())
            candidates.append(candidate)
    return candidates


@compiled_query
def _fetch_due(*, get_due: DueNotifications) -> QuerySet[Any, Any]:
    rows = get_due().annotate(destination=DESTINATION, is_routine=IS_ROUTINE)
    # A service that takes few calls at once is shared by every device, so its urgent messages skip the queue.
    limited_channels = [channel for channel, app in PUSH_APPS.items() if app.max_concurrent_requests]
    priority = Case(When(urgent=True, delivery_channel__in=limited_channels, then=0), default=1)
    ordered = rows.order_by("is_routine", priority, "subscriber_count", "attempts", "next_attempt_at", "created_at")
    return ordered.values_list(*Candidate._fields)


@transaction.atomic
def claim(candidate: Candidate) -> leases.Lease[Notification] | None:
    """Lease the notification, and with it its destination, if it is still due. Count the attempt."""
    if limit := candidate.service_limit:
        advisory_lock(f"push-service:{candidate.delivery_channel}")
        in_flight = _IN_FLIGHT.filter(delivery_channel=candidate.delivery_channel)
        if in_flight.count() >= limit or (candidate.is_routine and in_flight.filter(IS_ROUTINE).count() >= limit - 1):
            return None
    advisory_lock(f"destination:{candidate.destination}")
    due = get_due_notifications().filter(pk=candidate.id).select_related("connection", "device", "person__user")
    lease = leases.claim(due, "next_attempt_at", LEASE_DURATION)
    if lease:
        notification = lease.row
        if notification.state == "sending":  # a worker crashed, possibly after sending it
            notification.is_known_unsent = False
        notification.state = "sending"
        notification.attempts += 1
        notification.save(update_fields=["state", "is_known_unsent", "attempts"])
    return lease


def back_off(candidate: Candidate, delay: timedelta) -> None:
    """Hold back the messages that are waiting for a destination which has just failed, to save their attempts.

    A new message is always tried at once. So is a page, which is only marked, so that its escalation does not wait.
    """
    waiting = Notification.objects.alias(destination=DESTINATION).filter(
        destination=candidate.destination, state="waiting"
    )
    unlocked = waiting.exclude(pk=candidate.id).select_for_update(no_key=True, skip_locked=True)
    others = Notification.objects.filter(pk__in=list(unlocked.values_list("pk", flat=True)))
    others.filter(last_error="").update(last_error=POSTPONED_MESSAGE)
    others.filter(IS_ROUTINE).update(next_attempt_at=Greatest("next_attempt_at", Now() + delay))

"""Crash points and seeded bugs in the consumer and in delivery, installed in each fork of the message campaign.

A file in the `CRASH_POINTS` directory arms a crash point. The first process to reach it deletes the file and sends
itself SIGKILL, so the campaign need not know which worker will take the work.
"""

from __future__ import annotations

import os
import signal
from collections.abc import Callable, Sequence
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any
from uuid import UUID

from django.db import transaction

from apps.core.leases import Lease
from apps.notifications import delivery, destinations
from apps.notifications.models import Notification
from apps.timeline import consumers
from apps.timeline.models import Event, EventCursor
from tests.faults.messages.scenarios import CrashPoint, SeededBug

LEASE_DURATION = timedelta(seconds=8)  # shortened, like the engine's


def install() -> None:
    """Patch this process for the rest of its life."""
    destinations.LEASE_DURATION = LEASE_DURATION
    consumers.wake = partial(_wake, consumers.wake)
    delivery._send = partial(_send, delivery._send)
    for handler in consumers.HANDLERS.values():
        object.__setattr__(handler, "function", partial(_handle, handler.function))
    bugs = os.environ.get("SEEDED_BUGS", "").split(",")
    if SeededBug.CURSOR_BEFORE_HANDLER in bugs:
        consumers._handle_next = _advance_then_handle
    if SeededBug.DELIVERED_BEFORE_SEND in bugs:
        destinations.claim = partial(_claim_as_delivered, destinations.claim)


def _crash_if_armed(point: CrashPoint, event_kind: str) -> None:
    try:
        Path(os.environ["CRASH_POINTS"], point.get_file_name(event_kind)).unlink()
    except FileNotFoundError:
        return
    os.kill(os.getpid(), signal.SIGKILL)


def _wake(wake: Callable[[Event], None], event: Event) -> None:
    _crash_if_armed(CrashPoint.BEFORE_SIGNAL, event.kind)
    wake(event)


def _handle(function: Callable[[Sequence[Event]], object], events: Sequence[Event]) -> None:
    """Crash after a handler has queued a notification, before its transaction commits."""
    notifications = Notification.objects.filter(organisation=events[0].organisation_id)
    count_before = notifications.count()
    function(events)
    if notifications.count() > count_before:
        _crash_if_armed(CrashPoint.IN_HANDLER, events[0].kind)


def _send(send: Callable[..., Any], lease: Lease[Notification], policy: delivery.DeliveryPolicy) -> Any:
    event_kind = _get_event_kind(lease.row)
    _crash_if_armed(CrashPoint.AFTER_CLAIM, event_kind)
    result = send(lease, policy)
    _crash_if_armed(CrashPoint.AFTER_SEND, event_kind)
    return result


def _get_event_kind(notification: Notification) -> str:
    """Return the kind of the event that claims the notification, or an empty string."""
    if notification.page_level:
        return "page.routed"
    if notification.update_id:
        return "update.posted"
    kinds_by_prefix = {"asked": "question.asked", "ended": "rollback.succeeded"}
    return kinds_by_prefix.get(notification.deduplication_key.partition(":")[0], "")


def _advance_then_handle(handler: consumers.EventHandler, organisation_id: UUID, *, wait: bool) -> list[Event]:
    """Commit the cursor in a transaction of its own, before the handler's."""
    cursors = EventCursor.objects.filter(organisation=organisation_id, handler=handler.name)
    with transaction.atomic():
        cursor = cursors.select_for_update().get()
        event = Event.objects.after(cursor.seq).filter(organisation=organisation_id, kind__in=handler.kinds).first()
        if event is None:
            return []
        cursors.update(seq=event.committed_seq)
    with transaction.atomic():
        handler.function([event])
    return [event]


def _claim_as_delivered(claim: Callable[..., Any], candidate: destinations.Candidate) -> Any:
    """Mark a notification as delivered when it is claimed."""
    if lease := claim(candidate):
        Notification.objects.filter(pk=candidate.id).update(state="delivered")
    return lease

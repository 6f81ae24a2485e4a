"""The one way to react to a change: a durable consumer of the audit log.

Each handler has a cursor in each organisation's log, which advances in the handler's transaction. Sequence numbers
become visible in order, so neither a crash nor a late commit can skip an event. An event whose handler raises is stored
as a `FailedEvent` and retried, while the cursor moves on.

Workers poll the log. Wake-ups and the post-commit signal only run a consumer sooner, so nothing depends on them.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TypeVar
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.core.database_errors import is_connection_error
from apps.core.discovery import Registry
from apps.core.leases import Backoff
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.core.wakeups import Channel, Topic
from apps.timeline.clock_corrections import annotate_clock_errors, apply_clock_errors
from apps.timeline.event_kinds import EventKind
from apps.timeline.models import ChainHead, Event, EventCursor, FailedEvent

logger = logging.getLogger(__name__)

MAX_EVENTS_PER_TURN = 500  # after this many, the other organisations get their turn
BACKOFF = Backoff(2, 5, 15, 60, 300, 900)
# A run records several events per step. The delay batches them, and lets a page or a run's first request go ahead.
EVENT_RECORDED = Topic(Channel.AUDIT_LOG, delay_seconds=0.25)

HandlerFunction = TypeVar("HandlerFunction", bound=Callable[[Event], object])
BatchFunction = TypeVar("BatchFunction", bound=Callable[[Sequence[Event]], object])


@dataclass(frozen=True)
class EventHandler:
    """A reaction to some kinds of event. Its cursors are stored under `name`."""

    name: str
    kinds: frozenset[str]
    function: Callable[[Sequence[Event]], object]
    batch_size: int = 1
    is_eager: bool = False
    corrects_times: bool = False

    def handle(self, annotated_events: Sequence[Event]) -> None:
        """Call the function with events that were loaded through `annotate_clock_errors`."""
        self.function(apply_clock_errors(annotated_events) if self.corrects_times else annotated_events)


HANDLERS: Registry[str, EventHandler] = Registry("registrations")

# Set while this thread runs handlers. The wake-ups that they cause are queued here, so that they do not recurse.
_queued_wake_ups: ContextVar[list[tuple[EventHandler, Event]] | None] = ContextVar("queued_wake_ups", default=None)


def event_handler(name: str, *kinds: EventKind, eager: bool = False) -> Callable[[HandlerFunction], HandlerFunction]:
    """Call the decorated function with each event of these kinds, in a transaction. Import it in `registrations.py`.

    `name` is stored with its cursors and failed events, so it must not change after a release.
    It may run long after the event, so it must check the present state. It must make no outside call.
    The event's times allow for clock corrections, so they can be compared with the clock and with other columns.
    With `eager`, the process that commits the event runs the consumer at once, so its next request sees the result.
    """

    def register(function: HandlerFunction) -> HandlerFunction:
        kind_names = frozenset(kind.name for kind in kinds)
        handler = EventHandler(
            name, kind_names, lambda events: function(events[0]), is_eager=eager, corrects_times=True
        )
        HANDLERS.register(name, handler)
        return function

    return register


def event_batch_handler(name: str, *kinds: EventKind, eager: bool = False) -> Callable[[BatchFunction], BatchFunction]:
    """Like `event_handler`, for frequent events: the function gets several of one organisation's events, in order.

    The events keep their stored times, because webhooks publish them.
    """

    def register(function: BatchFunction) -> BatchFunction:
        kind_names = frozenset(kind.name for kind in kinds)
        HANDLERS.register(
            name, EventHandler(name, kind_names, function, batch_size=MAX_EVENTS_PER_TURN, is_eager=eager)
        )
        return function

    return register


def wake(event: Event) -> None:
    """Run the eager consumers of a committed event. An error is only logged, because a worker will run them too."""
    handlers = [handler for handler in HANDLERS.values() if handler.is_eager and event.kind in handler.kinds]
    wake_ups = [(handler, event) for handler in handlers]
    if (queue := _queued_wake_ups.get()) is not None:
        queue.extend(wake_ups)
        return
    with _queueing_wake_ups(wake_ups):
        while wake_ups:
            handler, trigger = wake_ups.pop(0)
            try:
                # Stop at this event, because each later one sends its own signal.
                while (events := _handle_next(handler, trigger.organisation_id, wait=True)) and trigger not in events:
                    continue
            except Exception:
                logger.exception("Could not run “%s” after the commit; a worker will.", handler.name)


@contextmanager
def _queueing_wake_ups(queue: list[tuple[EventHandler, Event]]) -> Iterator[None]:
    token = _queued_wake_ups.set(queue)
    try:
        yield
    finally:
        _queued_wake_ups.reset(token)


@contextmanager
def ignoring_events(organisation_id: UUID) -> Iterator[None]:
    """Keep all handlers from the events that the block records, such as a backdated history. No worker may run."""
    consume_events()
    with _queueing_wake_ups([]):
        yield
    EventCursor.objects.filter(organisation=organisation_id).update(seq=get_latest_seq(organisation_id))


def get_latest_seq(organisation_id: UUID) -> int:
    return next(iter(_fetch_latest_seq(organisation_id)), 0)


@compiled_query
def _fetch_latest_seq(organisation_id: UUID) -> QuerySet[ChainHead, int]:
    return ChainHead.objects.filter(organisation=organisation_id).values_list("seq", flat=True)


def is_pending(handler_name: str, events: QuerySet[Event]) -> bool:
    """Return whether the handler has yet to be called for one of the events. A failed call counts as made."""
    cursors = EventCursor.objects.filter(organisation=OuterRef("organisation"), handler=handler_name)
    has_passed = Exists(cursors.filter(seq__gte=OuterRef("seq")))
    return events.filter(~has_passed, kind__in=HANDLERS[handler_name].kinds).exists()


def get_unread_logs() -> QuerySet[ChainHead]:
    """Return the heads of the audit logs that a handler has not read to the end."""
    cursors = EventCursor.objects.filter(organisation=OuterRef("organisation"), handler__in=sorted(HANDLERS))
    return ChainHead.objects.filter(Exists(cursors.filter(seq__lt=OuterRef("seq"))) | ~Exists(cursors), seq__gt=0)


@periodic_task(
    "consume audit events", interval_seconds=2, due=[get_unread_logs], max_skip_seconds=None, wake_on=EVENT_RECORDED
)
def consume_events() -> None:
    """Hand every organisation's unread events to their handlers, including the events that those record."""
    with _queueing_wake_ups([]):  # discarded, because the loop reaches those events in order
        while any(process_each(get_unread_logs().values_list("organisation", flat=True), _consume_log)):
            continue


def _consume_log(organisation_id: UUID) -> bool:
    """Give an organisation's handlers one turn, in the order of the events. Return whether any of them ran."""
    end = get_latest_seq(organisation_id)
    positions = _load_positions(organisation_id)
    kinds = frozenset(kind for handler in HANDLERS.values() for kind in handler.kinds)
    turn = _fetch_turn(organisation_id, min(positions.values()), end, kinds=kinds, limit=MAX_EVENTS_PER_TURN)
    if len(turn) == MAX_EVENTS_PER_TURN:
        end = turn[-1].committed_seq

    has_handled = False
    for event in turn:
        for name, position in list(positions.items()):
            if position >= event.committed_seq or event.kind not in HANDLERS[name].kinds:
                continue
            if events := _handle_next(HANDLERS[name], organisation_id, wait=False):
                positions[name], has_handled = events[-1].committed_seq, True
            else:  # another process is running this handler
                del positions[name]

    # The remaining events up to `end` are of no interest to these handlers.
    behind = EventCursor.objects.filter(organisation=organisation_id, handler__in=positions, seq__lt=end)
    with transaction.atomic():
        EventCursor.objects.filter(pk__in=behind.select_for_update(skip_locked=True).values("pk")).update(seq=end)
    return has_handled or (len(turn) == MAX_EVENTS_PER_TURN and len(positions) == len(HANDLERS))


@compiled_query
def _fetch_turn(organisation_id: UUID, start: int, end: int, *, kinds: frozenset[str], limit: int) -> QuerySet[Event]:
    unread = Event.objects.after(start).filter(organisation=organisation_id, seq__lte=end)
    return unread.filter(kind__in=kinds).only("seq", "kind")[:limit]


def _load_positions(organisation_id: UUID) -> dict[str, int]:
    """Return each handler's position in the log. A new handler starts where the others are, not at the beginning."""
    cursors = EventCursor.objects.filter(organisation=organisation_id, handler__in=list(HANDLERS))
    positions = dict(cursors.values_list("handler", "seq"))
    start = min(positions.values(), default=0)
    if missing := sorted(HANDLERS.keys() - positions.keys()):
        new_cursors = [EventCursor(organisation_id=organisation_id, handler=name, seq=start) for name in missing]
        EventCursor.objects.bulk_create(new_cursors, ignore_conflicts=True)
    return {name: positions.get(name, start) for name in HANDLERS}


def _handle_next(handler: EventHandler, organisation_id: UUID, *, wait: bool) -> list[Event]:
    """Hand the handler its next events, if any, and return them.

    With `wait`, wait for another process that is running the handler. Otherwise leave the events to it.
    """
    events: list[Event] = []
    try:
        with transaction.atomic():
            cursors = _lock_cursor(organisation_id, handler.name, wait=wait)
            if not cursors and wait and get_latest_seq(organisation_id):  # the handler has not run here before
                _load_positions(organisation_id)
                cursors = _lock_cursor(organisation_id, handler.name, wait=True)
            if not cursors:
                return []
            (cursor,) = cursors
            events = _fetch_unread(organisation_id, cursor.seq, kinds=handler.kinds, limit=handler.batch_size)
            if not events:
                return []
            handler.handle(events)
            EventCursor.objects.filter(pk=cursor.pk).update(seq=events[-1].committed_seq)
    except Exception as error:
        if not events or is_connection_error(error):
            raise
        logger.exception("“%s” failed for event %s, and will be retried.", handler.name, events[0].pk)
        _set_aside(handler, events, error)
    return events


@compiled_query
def _lock_cursor(organisation_id: UUID, handler_name: str, *, wait: bool) -> QuerySet[EventCursor]:
    cursors = EventCursor.objects.filter(organisation=organisation_id, handler=handler_name)
    return cursors.select_for_update(skip_locked=not wait)


@compiled_query
def _fetch_unread(organisation_id: UUID, seq: int, *, kinds: frozenset[str], limit: int) -> QuerySet[Event]:
    unread = Event.objects.after(seq).filter(organisation=organisation_id, kind__in=kinds)
    return annotate_clock_errors(unread).select_related("incident")[:limit]


@transaction.atomic
def _set_aside(handler: EventHandler, events: Sequence[Event], error: Exception) -> None:
    """Store the events for a retry and move the cursor past them, unless another process has done so meanwhile."""
    organisation_id = events[0].organisation_id
    cursors = EventCursor.objects.filter(organisation=organisation_id, handler=handler.name)
    if not cursors.exists():  # their creation was rolled back with the handler
        _load_positions(organisation_id)
    position = cursors.select_for_update().get().seq
    FailedEvent.objects.bulk_create(
        FailedEvent(
            organisation_id=organisation_id,
            handler=handler.name,
            event=event,
            error_type=type(error).__name__,
            next_attempt_at=database_now() + BACKOFF.get_delay(1),
        )
        for event in events
        if event.committed_seq > position
    )
    cursors.update(seq=max(position, events[-1].committed_seq))


def get_due_failures() -> QuerySet[FailedEvent]:
    return FailedEvent.objects.filter(next_attempt_at__lte=Now(), handler__in=sorted(HANDLERS))


@periodic_task("retry failed events", interval_seconds=2, due=[get_due_failures])
def retry_failed_events() -> int:
    """Retry each due event alone, and return how many succeeded. No event is ever dropped."""
    return sum(process_each(get_due_failures().order_by("event__seq"), _retry))


def _retry(failure: FailedEvent) -> bool:
    due = get_due_failures().filter(pk=failure.pk)
    try:
        with transaction.atomic():
            if due.select_for_update(skip_locked=True).first() is None:
                return False
            HANDLERS[failure.handler].handle([annotate_clock_errors(Event.objects.all()).get(pk=failure.event_id)])
            due.delete()
    except Exception as error:
        if is_connection_error(error):
            raise
        logger.exception("“%s” failed again for event %s.", failure.handler, failure.event_id)
        attempts = failure.attempts + 1
        next_attempt_at = database_now() + BACKOFF.get_delay(attempts)
        due.update(attempts=attempts, error_type=type(error).__name__, next_attempt_at=next_attempt_at)
        return False
    return True

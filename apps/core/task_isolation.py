"""Per-item error handling for periodic tasks, so that no row and no organisation can stop a task for the others.

An item that raises is logged and recorded, and the task continues with the next one. The failure is forgotten once the
item succeeds or is no longer part of the task's work. Two errors do end the pass, since no other item could succeed: a
lost database connection, and an error that aborts the caller's transaction. Open transactions inside the handler.
"""

from __future__ import annotations

import inspect
import logging
import threading
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import closing, contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial
from typing import TypeVar
from uuid import UUID

from django import db
from django.db.models import Model, QuerySet
from django.utils import timezone
from psycopg.pq import TransactionStatus

from apps.core.database_errors import is_connection_error

logger = logging.getLogger(__name__)

MIN_PERSISTENT_FAILURES = 3  # fewer consecutive failures may be lock timeouts or deadlocks
MAX_BACKOFF_SECONDS = 30
RETAINED_LEASES = 3  # another worker may claim the next attempts
NO_LEASE = timedelta()
WHOLE_TASK = ""
MAX_CALLS_PER_TURN = 8  # started or saved before new work is looked for, which may be more urgent
POLL_SECONDS = 0.5  # how often new work is looked for while calls are in flight

Item = TypeVar("Item")
Result = TypeVar("Result")
Saved = TypeVar("Saved")


@dataclass(frozen=True)
class Failure:
    """The consecutive failures of one item. `retry_at` and `retain_until` are monotonic times."""

    item: str
    error_type: str  # not the message, which can contain an organisation's data
    count: int
    since: datetime
    retry_at: float
    retain_until: float


class FailureTracker:
    """The failing items of one task in this process. Only the task's thread writes to it."""

    def __init__(self) -> None:
        self.failures: dict[str, Failure] = {}
        self.seen_failing_items: set[str] = set()  # failing items that were part of the current pass

    @contextmanager
    def track_pass(self) -> Iterator[None]:
        """Track failures during one call of the task. An uncaught error is recorded as a failure of the whole task."""
        self.seen_failing_items.clear()
        token = _current_tracker.set(self)
        try:
            yield
        except Exception as error:
            self.record_failure(WHOLE_TASK, error, NO_LEASE)
            raise
        finally:
            _current_tracker.reset(token)
        # Forget the items that this call did not encounter, unless they may only be waiting for a lease to expire.
        now = time.monotonic()
        self.failures = {
            item: failure
            for item, failure in self.failures.items()
            if item in self.seen_failing_items or failure.retain_until > now
        }

    def record_failure(self, item: str, error: Exception, lease: timedelta) -> None:
        """Count an item's consecutive failures. A persistent one delays the retry, unless the database is down.

        `lease` is how long the failed item stays claimed, and so is hidden from the task.
        """
        previous = self.failures.get(item)
        count = previous.count + 1 if previous else 1
        backoff_seconds = 0
        if count >= MIN_PERSISTENT_FAILURES and not _is_outage(error):
            backoff_seconds = min(count, MAX_BACKOFF_SECONDS)  # one second per failure
        # Keep the count for several leases, because other workers may claim the next attempts.
        retention_seconds = RETAINED_LEASES * lease.total_seconds()
        now = time.monotonic()
        self.failures[item] = Failure(
            item=item,
            error_type=type(error).__name__,
            count=count,
            since=previous.since if previous else timezone.now(),
            retry_at=now + backoff_seconds,
            retain_until=now + retention_seconds,
        )
        self.seen_failing_items.add(item)

    def list_persistent(self) -> list[Failure]:
        """Return the items that keep failing, the whole task first and then the oldest. Thread-safe."""
        failures = [failure for failure in self.failures.copy().values() if failure.count >= MIN_PERSISTENT_FAILURES]
        return sorted(failures, key=lambda failure: failure.item != WHOLE_TASK)


_current_tracker: ContextVar[FailureTracker] = ContextVar("failure_tracker")
_current_interrupt: ContextVar[threading.Event] = ContextVar("interrupt")


@contextmanager
def interruptible_by(interrupt: threading.Event) -> Iterator[None]:
    """In the block, `process_concurrently` looks for new work as soon as the event is set."""
    token = _current_interrupt.set(interrupt)
    try:
        yield
    finally:
        _current_interrupt.reset(token)


def get_item_id(item: object) -> object:
    return item.pk if isinstance(item, Model) else item


def process_each(
    items: Collection[Item] | QuerySet[Model, Item],
    handler: Callable[[Item], Result],
    *,
    key: Callable[[Item], object] = get_item_id,
    limit: int | None = None,
    lease: timedelta = NO_LEASE,
) -> list[Result]:
    """Call `handler` for each item, and return the results of the calls that succeeded.

    `key` identifies an item in the log and in the `doctor` command's output, so it must not return a secret.
    Use `limit` instead of slicing: it counts only successes, so failing items cannot fill a batch.
    Pass `lease` if `handler` claims items for that long, so that their failures are remembered while they are hidden.
    """
    tracker = _get_tracker()
    rows = load_rows(items, lease=lease) if isinstance(items, QuerySet) else items
    named_items = [(_name_item(handler, key(item)), item) for item in rows]
    healthy_items = [(name, item) for name, item in named_items if name not in tracker.failures]
    failing_items = [(name, item) for name, item in named_items if name in tracker.failures]
    # Retain the failure records even if `limit` is reached before these items are retried.
    tracker.seen_failing_items.update(name for name, _ in failing_items)

    results: list[Result] = []
    for name, item in healthy_items + failing_items:  # a failure can be slow, so those items go last
        if len(results) == limit:
            break
        result_if_successful = _attempt(name, handler, item, lease)  # a list of zero or one
        results.extend(result_if_successful)
    return results


def process_queue(
    due: QuerySet[Model], handler: Callable[[UUID], Result], *, lease: timedelta, limit: int | None = None
) -> list[Result]:
    """Call `handler` with the ID of each row of `due` in turn. The handler claims the row, which removes it from `due`.

    The queue is read again for each row, so that urgent work overtakes a backlog.
    """
    results: list[Result] = []
    attempted_ids: set[UUID] = set()
    unclaimed_ids: set[UUID] = set()
    while limit is None or len(results) < limit:
        row_id = due.exclude(pk__in=unclaimed_ids).values_list("pk", flat=True).first()
        if row_id is None:
            break
        if row_id in attempted_ids:
            # The attempt left the row in the queue, where it would block the others. Only such rows need excluding.
            unclaimed_ids.add(row_id)
            continue
        attempted_ids.add(row_id)
        results += process_each([row_id], handler, lease=lease)
    return results


def process_batch(
    items: Sequence[Item],
    handler: Callable[[Sequence[Item]], Sequence[Result] | None],
    *,
    key: Callable[[Item], object] = get_item_id,
    lease: timedelta = NO_LEASE,
) -> list[Result]:
    """Call `handler` once with all items. If that fails, call it with each item alone, so it must be idempotent.

    Return the combined results of the calls that succeeded. `key` and `lease` are as in `process_each`.
    """
    if not items:
        return []
    try:
        results = list(handler(items) or ())
    except Exception as error:
        if _ends_pass(error):  # a database outage or aborted transaction, which no single item causes
            raise
        logger.info("%s failed for a batch with %s; retrying item by item.", _get_name(handler), type(error).__name__)
        results = []
        for item in items:
            name = _name_item(handler, key(item))
            if successes := _attempt(name, handler, [item], lease):
                (item_results,) = successes
                results += item_results or ()
        return results

    # The whole batch succeeded, so clear any earlier failures of its items.
    if failures := _get_tracker().failures:
        for item in items:
            failures.pop(_name_item(handler, key(item)), None)
    return results


def run_phases(*phases: Callable[[], Result]) -> list[Result]:
    """Run independent parts of a task in order, and return the results of those that succeeded."""
    results: list[Result] = []
    for phase in phases:
        results += _attempt(_get_name(phase), _call, phase, NO_LEASE)
    return results


def start_thread(function: Callable[[], Result], *, name: str) -> Future[Result]:
    """Call `function` in a daemon thread, so that a hung provider cannot delay shutdown.

    An exception is not logged here. The returned future's `result()` raises it.
    """
    future: Future[Result] = Future()

    def run() -> None:
        try:
            with closing(db.connection):
                result = function()
        except Exception as error:
            future.set_exception(error)
        else:
            future.set_result(result)

    threading.Thread(target=run, daemon=True, name=name).start()
    return future


def process_concurrently(
    start_calls: Callable[[Collection[Item]], Mapping[Future[Result], Item]],
    save: Callable[[Item, Result], Saved],
    *,
    key: Callable[[Item], object],
    lease: timedelta,
    poll_seconds: float = POLL_SECONDS,
) -> list[Saved]:
    """Make outside calls in threads, so that a slow one delays no other, until none is due or in flight.

    `start_calls` is given the items in flight. It claims more and starts their calls with `start_thread`. `save` stores
    a call's result in this thread. Returns what `save` returned.
    """
    in_flight: dict[Future[Result], Item] = {}
    saved: list[Saved] = []
    interrupt = _current_interrupt.get(threading.Event())

    def finish_call(future: Future[Result]) -> Saved:
        return save(in_flight[future], future.result())

    while True:
        interrupt.clear()
        started = start_calls(in_flight.values())
        for call in started:
            call.add_done_callback(lambda _: interrupt.set())
        in_flight.update(started)
        if not in_flight:
            return saved
        if not db.connection.in_atomic_block:
            db.connection.close()  # returns it to the pool while this thread waits
        # If it started any, `start_calls` may have left more for its next turn.
        if not started and not any(call.done() for call in in_flight):
            interrupt.wait(poll_seconds)
        finished = [call for call in in_flight if call.done()]
        # Save the oldest, whose leases expire first, and the newest, so that a quick call does not wait for timeouts.
        del finished[MAX_CALLS_PER_TURN // 2 : -MAX_CALLS_PER_TURN // 2]
        saved += process_each(finished, finish_call, key=lambda future: key(in_flight[future]), lease=lease)
        while finished:  # forget these calls, even if their results could not be saved
            del in_flight[finished.pop()]


def get_result(item: object, result: Result) -> Result:
    """The `save` of `process_concurrently` for calls that store their own results."""
    return result


def load_rows(queryset: QuerySet[Model, Item], *, lease: timedelta = NO_LEASE) -> list[Item]:
    """Evaluate an unsliced queryset, leaving out each row that cannot be loaded and recording it as a failure.

    Pass `lease` if rows are claimed for that long, so that their failures are remembered while they are hidden.
    """
    return _load_rows(lambda: list(queryset.all()), lambda: queryset, lease)


def load_compiled_rows(query: Callable[..., list[Item]], *args: object, lease: timedelta = NO_LEASE) -> list[Item]:
    """Like `load_rows`, for a compiled query and its arguments."""
    return _load_rows(partial(query, *args), partial(inspect.unwrap(query), *args), lease)


def _load_rows(
    load_all: Callable[[], list[Item]], get_queryset: Callable[[], QuerySet[Model, Item]], lease: timedelta
) -> list[Item]:
    def load_row(row_id: object) -> list[Item]:
        return list(get_queryset().filter(pk=row_id))

    def get_name_prefix() -> str:
        return f"load {get_queryset().model._meta.label} "

    try:
        rows = load_all()
    except Exception as error:
        if _ends_pass(error):  # a database outage or aborted transaction, which no single row causes
            raise
        queryset, name_prefix = get_queryset(), get_name_prefix()
        logger.info("Loading %s rows raised %s; retrying row by row.", queryset.model._meta.label, type(error).__name__)
        rows = []
        distinct_ids = dict.fromkeys(queryset.values_list("pk", flat=True))
        for row_id in distinct_ids:
            if successes := _attempt(f"{name_prefix}{row_id}", load_row, row_id, lease):
                (loaded_rows,) = successes
                rows += loaded_rows
        return rows

    # Every row loaded, so clear any earlier failures to load them.
    if failures := _get_tracker().failures:
        name_prefix = get_name_prefix()
        for row in rows:
            failures.pop(f"{name_prefix}{get_item_id(row)}", None)
    return rows


def _attempt(name: str, handler: Callable[[Item], Result], item: Item, lease: timedelta) -> list[Result]:
    """Return the handler's result in a list, which is empty if the item failed or is backing off."""
    tracker = _get_tracker()
    failure = tracker.failures.get(name)
    if failure and time.monotonic() < failure.retry_at:
        tracker.seen_failing_items.add(name)  # keeps its failure record when this call of the task ends
        return []
    try:
        result = handler(item)
    except Exception as error:
        tracker.record_failure(name, error, lease)
        if _ends_pass(error):  # a database outage or aborted transaction would fail the other items too
            raise
        logger.exception("Could not process “%s”; continuing with the other items.", name)
        return []
    tracker.failures.pop(name, None)
    return [result]


def _get_tracker() -> FailureTracker:
    """Return the periodic task's tracker. Outside such a task, return a temporary one, so failures are not kept."""
    return _current_tracker.get(None) or FailureTracker()


def _ends_pass(error: Exception) -> bool:
    return _is_outage(error) or _is_transaction_aborted()


def _is_outage(error: Exception) -> bool:
    """Return True if the portal's database is down. A bare psycopg error is from an organisation's own database."""
    return isinstance(error, db.Error) and is_connection_error(error)


def _is_transaction_aborted() -> bool:
    if not db.connection.in_atomic_block:
        return False
    return db.connection.needs_rollback or db.connection.connection.info.transaction_status == TransactionStatus.INERROR


def _name_item(handler: Callable[..., object], item_id: object) -> str:
    return f"{_get_name(handler)} {item_id}"


def _get_name(function: Callable[..., object]) -> str:
    function = getattr(function, "func", function)  # unwrap a partial
    return getattr(function, "__name__", type(function).__name__).lstrip("_")


def _call(function: Callable[[], Result]) -> Result:
    return function()

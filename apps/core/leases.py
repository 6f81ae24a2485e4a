"""Claims and retries work that makes an outside call: lease a row, call outside a transaction, then store the result.

A lease is a time in a column of the row, until which no other worker takes it. After a crash it simply expires. That
time is also the fencing token, because every claim sets a new one. Runs have their own lease, in `rollbacks.lease`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from concurrent.futures import Future
from dataclasses import dataclass
from datetime import datetime, timedelta
from functools import partial, wraps
from itertools import chain
from operator import attrgetter
from typing import Generic, NamedTuple, TypeVar
from uuid import UUID

from django.db import transaction
from django.db.models import F, Model, QuerySet

from apps.core.clock import database_now
from apps.core.task_isolation import get_result, process_concurrently, process_each, process_queue, start_thread

MAX_CONCURRENT_DESTINATIONS = 16  # per task and worker

Row = TypeVar("Row", bound=Model)
Result = TypeVar("Result")


class Backoff:
    """The delays in seconds after the first, second and later failures. The last one repeats."""

    def __init__(self, *seconds: float) -> None:
        self.seconds = seconds

    def get_delay(self, failures: int, retry_after_seconds: float | None = None) -> timedelta:
        """Return the delay after this many consecutive failures, or the provider's `Retry-After` if that is longer."""
        scheduled = self.seconds[min(max(failures, 1), len(self.seconds)) - 1]
        return timedelta(seconds=max(scheduled, retry_after_seconds or 0))

    def is_exhausted(self, failures: int) -> bool:
        return failures > len(self.seconds)


@dataclass
class Lease(Generic[Row]):
    """A claimed row. `field` is the column that holds the expiry."""

    row: Row
    field: str
    duration: timedelta
    expires_at: datetime

    @property
    def held(self) -> QuerySet[Row]:
        """The row, unless it has been claimed again or rescheduled. Store the result through this."""
        return type(self.row)._default_manager.filter(pk=self.row.pk, **{self.field: self.expires_at})

    def lock(self) -> Row | None:
        """Lock and reload the row, or return None if the lease is lost."""
        return self.held.select_for_update().first()

    def renew(self) -> bool:
        """Extend the lease, or return False if it is lost."""
        expires_at = database_now() + self.duration
        if not self.held.update(**{self.field: expires_at}):
            return False
        self.expires_at = expires_at
        return True


@transaction.atomic(savepoint=False)
def claim_many(
    due: QuerySet[Row], field: str, duration: timedelta, *, limit: int, **changes: object
) -> list[Lease[Row]]:
    """Lease the first rows of `due` that no other worker is claiming. Setting `field` must remove a row from `due`.

    `changes` are stored with the claim, such as a count of attempts. The returned rows have their earlier values.
    """
    rows = list(due.select_for_update(of=("self",), no_key=True, skip_locked=True)[:limit])
    if not rows:
        return []
    expires_at = database_now() + duration
    due.model._default_manager.filter(pk__in=[row.pk for row in rows]).update(**{field: expires_at}, **changes)
    return [Lease(row, field, duration, expires_at) for row in rows]


def claim(due: QuerySet[Row], field: str, duration: timedelta, **changes: object) -> Lease[Row] | None:
    """Lease the first available row of `due`, as `claim_many` does."""
    return next(iter(claim_many(due, field, duration, limit=1, **changes)), None)


def process_due(
    due: QuerySet[Row],
    field: str,
    duration: timedelta,
    handler: Callable[[Lease[Row]], Result],
    *,
    limit: int | None = None,
) -> list[Result]:
    """Lease the rows of `due` one at a time and call `handler` with each. Return the results of successful calls."""

    @wraps(handler)  # failures are reported under the handler's name
    def claim_and_handle(row_id: UUID) -> list[Result]:
        lease = claim(due.filter(pk=row_id), field, duration)
        return [handler(lease)] if lease else []

    return list(chain.from_iterable(process_queue(due, claim_and_handle, lease=duration, limit=limit)))


class QueueHead(NamedTuple):
    """The longest overdue row of a destination."""

    due_at: datetime
    row_id: UUID
    destination_id: UUID


def process_per_destination(
    due: QuerySet[Row],
    field: str,
    duration: timedelta,
    handler: Callable[[Lease[Row]], Result],
    *,
    destination: str,
    **changes: object,
) -> list[Result]:
    """Like `process_due`, but in one thread per value of the `destination` lookup, so that a hung one delays no other.

    `handler` must release its database connection before an outside call.
    """
    rows = due.annotate(destination_id=F(destination)).order_by("destination_id", field).distinct("destination_id")
    get_row_id = attrgetter("row_id")

    def start_calls(in_flight: Collection[QueueHead]) -> dict[Future[Result], QueueHead]:
        started: dict[Future[Result], QueueHead] = {}

        def start_call(head: QueueHead) -> None:
            if lease := claim(due.filter(pk=head.row_id), field, duration, **changes):
                started[start_thread(partial(handler, lease), name=due.model.__name__)] = head

        idle = rows.exclude(destination_id__in=[head.destination_id for head in in_flight])
        heads = sorted(map(QueueHead._make, idle.values_list(field, "pk", "destination_id")))
        process_each(heads, start_call, key=get_row_id, limit=MAX_CONCURRENT_DESTINATIONS - len(in_flight))
        return started

    return process_concurrently(start_calls, get_result, key=get_row_id, lease=duration)

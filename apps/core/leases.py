"""Claims and retries work that makes an outside call: lease a row, call outside a transaction, then store the result.

A lease is a time in a column of the row, until which no other worker takes it. After a crash it simply expires. That
time is also the fencing token, because every claim sets a new one. Runs have their own lease, in `rollbacks.lease`.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Generic, TypeVar

from django.db import transaction
from django.db.models import Model, QuerySet

from apps.core.clock import database_now

Row = TypeVar("Row", bound=Model)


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

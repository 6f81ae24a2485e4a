"""The database clock, which is the only clock that business rules compare against."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from typing import overload

from django.db import connection
from django.db.models import DateTimeField, Func

_frozen_time: ContextVar[datetime | None] = ContextVar("frozen_time", default=None)


def clock_timestamp() -> Func:
    """Return the database time as an expression, to select together with a row."""
    return Func(function="clock_timestamp", output_field=DateTimeField())


@contextmanager
def frozen_at(timestamp: datetime) -> Iterator[None]:
    """Freeze `database_now()` in the block, so that writes made together share one timestamp and one query."""
    token = _frozen_time.set(timestamp)
    try:
        yield
    finally:
        _frozen_time.reset(token)


def is_recent(timestamp: datetime, now: datetime, max_age: timedelta) -> bool:
    """Return True if `timestamp` is within `max_age` of `now`. One far in the future, from a bad clock, is not."""
    return abs(now - timestamp) < max_age


def database_now() -> datetime:
    """Return the database time. Using it avoids comparing the clocks of two machines."""
    if (frozen_time := _frozen_time.get()) is not None:
        return frozen_time
    with connection.cursor() as cursor:
        cursor.execute("SELECT clock_timestamp()")
        return cursor.fetchone()[0]


@overload
def format_timestamp(timestamp: datetime) -> str: ...
@overload
def format_timestamp(timestamp: None) -> None: ...
def format_timestamp(timestamp: datetime | None) -> str | None:
    """Format as RFC 3339 in UTC with microsecond precision, so that equal times compare equal."""
    return timestamp.astimezone(UTC).isoformat().replace("+00:00", "Z") if timestamp else None

"""What other apps need to know after the database's clock has jumped. `portal.database.clock_jumps` detects it.

The portal cannot tell whether the clock was wrong before a jump or is wrong after it, so it changes no recorded time.
While the clock is behind a time that it has already shown, decisions read future times as of the present clock instead.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, overload

from django.db import models
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import Case, Expression, F, Q, QuerySet, Subquery, When
from django.db.models.expressions import Col
from django.db.models.functions import Coalesce, Now
from django.utils import timezone

from apps.core.clock import database_now, is_recent
from apps.timeline.models import ClockState

JUMP_THRESHOLD = timedelta(seconds=10)  # smaller jumps are simply waited out
MAX_CHECK_AGE = timedelta(minutes=1)


def is_clock_in_doubt() -> bool:
    """Return whether the clock may be wrong. Nothing may be deleted because of its age while it is."""
    state = ClockState.objects.first()
    if state is None:  # a new installation
        return False
    # A worker starts all its tasks at once, so an outdated reading means that a jump may not have been noticed yet.
    return state.doubted_until is not None or not is_recent(state.checked_at, database_now(), MAX_CHECK_AGE)


def is_repeating_time() -> bool:
    """Return whether the clock was set back lately, so that an earlier page or incident can look like a recent one.

    Nobody may then be assumed to know of an outage: a repeated message is better than none.
    """
    return ClockState.objects.filter(set_back_from__isnull=False).exists()


class AdjustedTime(datetime):
    """A time as of the present clock. `stored` is what the database has; arithmetic does not carry it over."""

    stored: datetime | None = None

    def __deepcopy__(self, memo: dict[int, object]) -> AdjustedTime:
        return self  # `asdict()` would otherwise drop `stored`


@overload
def adjust_time(recorded_at: datetime) -> datetime: ...
@overload
def adjust_time(recorded_at: None) -> None: ...
def adjust_time(recorded_at: datetime | None) -> datetime | None:
    """Give a time its true age again if setting the clock back has put it in the future. Only that needs a query."""
    if recorded_at is None or recorded_at <= timezone.now() + JUMP_THRESHOLD:
        return recorded_at
    state = _get_unreached_set_back().first()
    if state is None or state.set_back_from is None or state.set_back_to is None:
        return recorded_at
    # A time from before an earlier, larger jump would still be in the future.
    time = min(recorded_at - (state.set_back_from - state.set_back_to), state.set_back_to)
    adjusted = AdjustedTime.combine(time.date(), time.timetz())
    adjusted.stored = recorded_at
    return adjusted


def select_adjusted_time(field: str) -> Coalesce:
    """The same as `adjust_time`, in a query."""
    return Coalesce(F(field) - select_set_back(field), field, output_field=models.DateTimeField())


def select_set_back(field: str) -> Case:
    """Select how far the clock has been set back since the field's time, if that is in the future. Otherwise null."""
    size = _get_unreached_set_back().values(size=F("set_back_from") - F("set_back_to"))[:1]
    return Case(When(Q((f"{field}__gt", Now() + JUMP_THRESHOLD)), then=Subquery(size)))


def _get_unreached_set_back() -> QuerySet[ClockState]:
    return ClockState.objects.filter(set_back_from__gt=Now())


class PastTimeField(models.DateTimeField):  # type: ignore[type-arg]
    """A time from which monitoring measures, and that `adjust_time` therefore applies to whenever it is loaded.

    Filters see the stored value, and saving the row writes the stored value again.
    """

    def from_db_value(
        self, value: datetime | None, expression: Expression, connection: BaseDatabaseWrapper
    ) -> datetime | None:
        return adjust_time(value)

    def get_col(self, alias: str, output_field: models.Field[Any, Any] | None = None) -> Col:
        """Act as a plain DateTimeField in expressions, which would otherwise refuse to mix the two."""
        return Col(alias, self, models.DateTimeField())

    def get_db_prep_save(self, value: Any, connection: BaseDatabaseWrapper) -> Any:
        if isinstance(value, AdjustedTime) and value.stored:
            value = value.stored
        return super().get_db_prep_save(value, connection)

    def deconstruct(self) -> Any:
        """Appear as a plain DateTimeField in migrations, since the column is the same."""
        name, _, args, kwargs = super().deconstruct()
        return name, "django.db.models.DateTimeField", args, kwargs

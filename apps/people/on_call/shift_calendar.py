"""Four weeks of an on-call schedule, by day in the viewer's time zone.

Past days are empty, because earlier versions of a schedule are not stored.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, time, timedelta
from typing import Any

from django.utils import timezone

from apps.accounts.models import Rotation
from apps.people.on_call.schedule import OnCall, iter_periods

DAYS_PER_PAGE = 28
MAX_PAGE = 14  # overrides can be up to a year ahead
ONE_DAY = timedelta(days=1)


@dataclass(frozen=True)
class CalendarShift:
    """A shift on one day. Its start is set if it is on that day, and its end if no one takes over on that day."""

    period: OnCall
    starts_at: datetime | None
    ends_at: datetime | None


@dataclass(frozen=True)
class CalendarDay:
    date: date
    shifts: list[CalendarShift]
    is_past: bool
    is_today: bool

    @property
    def has_handover(self) -> bool:
        return any(shift.starts_at or shift.ends_at for shift in self.shifts)


@dataclass(frozen=True)
class ShiftCalendar:
    """One page of a rotation's calendar. Page 1 starts on the Monday of the current week."""

    rotation: Rotation
    days: list[CalendarDay]
    page: int

    @property
    def has_next(self) -> bool:
        return self.page < MAX_PAGE


def build_calendar(rotation: Rotation, now: datetime, page: int = 1) -> ShiftCalendar:
    """Return a page of the effective schedule, which includes overrides. `rotation` comes from `list_rotations`."""
    today = timezone.localdate(now)
    monday = today - timedelta(days=today.weekday())
    first_day = monday + timedelta(days=(page - 1) * DAYS_PER_PAGE)
    dates = [first_day + timedelta(days=offset) for offset in range(DAYS_PER_PAGE)]
    # A margin of one day shows whether a shift starts or ends exactly at the edge of the page.
    start = max(now, _get_midnight(first_day - ONE_DAY))
    end = _get_midnight(dates[-1] + 2 * ONE_DAY)
    periods = _list_periods(rotation, start, end)
    days = [
        CalendarDay(day, _list_shifts(periods, day, now), is_past=day < today, is_today=day == today) for day in dates
    ]
    return ShiftCalendar(rotation, days, page)


def _list_periods(rotation: Any, start: datetime, end: datetime) -> list[OnCall]:
    """Return who is on call from `start` to `end`, with one person's consecutive shifts merged."""
    periods: list[OnCall] = []
    for period in iter_periods(rotation, start, end):
        if periods and _is_continuation(periods[-1], period):
            periods[-1] = replace(periods[-1], until=period.until)
        else:
            periods.append(period)
    return periods


def _is_continuation(previous: OnCall, period: OnCall) -> bool:
    has_same_people = previous.person == period.person and previous.replaced_person == period.replaced_person
    return has_same_people and previous.until == period.since


def _list_shifts(periods: list[OnCall], day: date, now: datetime) -> list[CalendarShift]:
    """Return the on-call periods that overlap `day`, with the start and end times that the calendar shows for it."""
    day_start = _get_midnight(day)
    day_end = _get_midnight(day + ONE_DAY)
    handover_times = {period.since for period in periods}
    shifts = []
    for period in periods:
        if period.until <= day_start or period.since >= day_end:
            continue
        starts_on_day = period.since >= day_start and period.since > now  # a running period has no known start
        ends_without_successor = period.until <= day_end and period.until not in handover_times
        starts_at = period.since if starts_on_day else None
        ends_at = period.until if ends_without_successor else None
        shifts.append(CalendarShift(period, starts_at, ends_at))
    return shifts


def _get_midnight(day: date) -> datetime:
    return datetime.combine(day, time.min, timezone.get_current_timezone()).astimezone(UTC)

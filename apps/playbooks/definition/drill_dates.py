"""Computes the date of a playbook's next drill. No I/O.

Monthly and quarterly drills fall on the first Friday of the month, so that people can keep that day free. Other
intervals are counted in days.
"""

from __future__ import annotations

from datetime import date, datetime, timedelta

from apps.approvals.rules import is_production
from apps.playbooks.definition.playbook import Definition

FRIDAY = 4
DAYS_PER_MONTH = 365.25 / 12
LEEWAY_DAYS = 3  # 28 to 33 days count as monthly, 90 to 94 as quarterly


def can_run_in(definition: Definition, environment_kind: str) -> bool:
    """Return True if the playbook may run in this kind of environment. Practice-only ones never run in production."""
    return not (definition.drill_only and is_production(environment_kind))


def get_next_drill_date(since: datetime | None, definition: Definition) -> date | None:
    """Return the next drill date after `since` (the last drill or publication), or None if there is no interval."""
    if definition.drill_every_days is None or since is None:
        return None
    return add_drill_interval(since.date(), definition.drill_every_days)


def add_drill_interval(day: date, every_days: int) -> date:
    """Return the date of the next drill, `every_days` after `day`.

    An interval close to whole months, such as 90 days, ends on a month's first Friday, so people can keep it free.
    """
    months = round(every_days / DAYS_PER_MONTH)
    deviation_days = abs(every_days - months * DAYS_PER_MONTH)
    if months == 0 or deviation_days > LEEWAY_DAYS:
        return day + timedelta(days=every_days)
    added_years, zero_based_month = divmod(day.month - 1 + months, 12)
    return first_friday(date(day.year + added_years, zero_based_month + 1, 1))


def first_friday(month_start: date) -> date:
    return month_start + timedelta(days=(FRIDAY - month_start.weekday()) % 7)

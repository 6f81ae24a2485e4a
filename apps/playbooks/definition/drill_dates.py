"""On which day a playbook is practised next. Pure.

Drills that come by the month or the quarter are held on the first Friday of their month, for which people can
keep their time free. Any other rhythm is counted in days.
"""

from __future__ import annotations

from datetime import date, datetime, timedelta

from apps.approvals.rules.matching import is_production
from apps.playbooks.definition.playbook import Definition

FRIDAY = 4
DAYS_OF_A_MONTH = 365.25 / 12
LEEWAY_DAYS = 3  # 28 to 33 days mean every month, 90 to 94 every quarter


def runs_in(definition: Definition, kind: str) -> bool:
    """Say whether it may run in environments of this kind: what breaks things on purpose never in production."""
    return not (definition.only_practice and is_production(kind))


def next_drill(since: datetime | None, definition: Definition) -> date | None:
    """Return the day, counted `since` it was practised last or was published; None where it is never practised."""
    if definition.drill_every_days is None or since is None:
        return None
    return following(since.date(), definition.drill_every_days)


def following(day: date, every_days: int) -> date:
    """Return the day of the next drill after one on `day`."""
    months = round(every_days / DAYS_OF_A_MONTH)
    if not months or abs(every_days - months * DAYS_OF_A_MONTH) > LEEWAY_DAYS:
        return day + timedelta(days=every_days)
    month = day.year * 12 + day.month - 1 + months
    return first_friday(date(month // 12, month % 12 + 1, 1))


def first_friday(month: date) -> date:
    """Return the first Friday of the month that begins on `month`."""
    return month + timedelta(days=(FRIDAY - month.weekday()) % 7)

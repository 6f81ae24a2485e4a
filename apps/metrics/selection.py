"""What a reader wants counted: which months, where, and whether real or practised."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import date, datetime, time, timedelta
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from django.utils import timezone

from apps.accounts.models import Organisation
from apps.accounts.time_zones import zone_of
from apps.accounts.visibility import Sight
from apps.timeline.exceptions import Unacceptable

EARLIEST, LATEST = date(2000, 1, 1), date(2100, 1, 1)
MOST_MONTHS = 60
USUAL_MONTHS = 12
PRODUCTION, PRACTICE = "production", "practice"


@dataclass(frozen=True)
class Chosen:
    """Incidents declared from `since` to `until`, both days included, as far as they are within `sight`.

    `practice` counts what happened outside production instead of what happened in it.
    """

    organisation: Organisation
    sight: Sight
    since: date
    until: date
    practice: bool = False
    service: str = ""
    severity: str = ""
    playbook: str = ""
    incident: UUID | None = None  # only this one

    @property
    def zone(self) -> ZoneInfo:
        """The organisation's own time zone: a month is the same for everybody who reads of it."""
        return zone_of(self.organisation)

    @property
    def bounds(self) -> tuple[datetime, datetime]:
        """The first instant, and the first one after the last."""
        first = datetime.combine(self.since, time(), self.zone)
        return first, datetime.combine(self.until + timedelta(days=1), time(), self.zone)

    @property
    def months(self) -> list[date]:
        """The first day of every month that the period touches."""
        found = [self.since.replace(day=1)]
        while (following := month_after(found[-1])) <= self.until:
            found.append(following)
        return found

    def of_month(self, month: date) -> Chosen:
        """The same, of one month only."""
        last = month_after(month) - timedelta(days=1)
        return replace(self, since=max(self.since, month), until=min(self.until, last))


def choose(organisation: Organisation, sight: Sight, given: Mapping[str, Any]) -> Chosen:
    """Return what is to be counted out of what was given. Raises Unacceptable for a period that cannot be."""
    narrowed: dict[str, Any] = {name: given.get(name) or "" for name in ("service", "severity", "playbook")}
    since, until = period(given.get("since"), given.get("until"), timezone.localdate(timezone=zone_of(organisation)))
    return Chosen(organisation, sight, since, until, practice=given.get("of") == PRACTICE, **narrowed)


def period(since: date | None, until: date | None, today: date) -> tuple[date, date]:
    """Return the first and the last day; without them the last twelve months. Raises Unacceptable."""
    until = until or today
    since = since or months_before(min(until, LATEST), USUAL_MONTHS - 1)
    if not EARLIEST <= since <= until <= LATEST:
        raise Unacceptable("The period must begin before it ends, and not before the year 2000.", field="since")
    if months_before(until, MOST_MONTHS) > since:
        raise Unacceptable(f"At most {MOST_MONTHS // 12} years are counted at once.", field="since")
    return since, until


def month_after(day: date) -> date:
    """Return the first day of the month after the one of `day`."""
    return (day.replace(day=1) + timedelta(days=32)).replace(day=1)


def months_before(day: date, count: int) -> date:
    """Return the first day of the month `count` months before the one of `day`."""
    months = day.year * 12 + day.month - 1 - count
    return date(max(1, months // 12), months % 12 + 1, 1)

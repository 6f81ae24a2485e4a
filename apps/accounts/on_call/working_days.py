"""Which days people work here: weekends and public holidays of a region, and what the organisation says itself."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import holidays
from django.db import transaction

from apps.accounts.events import WORKING_DAYS_SET
from apps.accounts.models import Holiday, Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Unacceptable

REGION = re.compile(r"([A-Z]{2})(?:-([\w ]{1,40}))?", re.ASCII)
MOST_DAYS = 300
SATURDAY = 5


@dataclass(frozen=True)
class DayOff:
    """A day on which nobody works, and why. `own` where the organisation said so itself."""

    day: date
    name: str
    own: bool = False


@dataclass(frozen=True)
class Calendar:
    """The working days of one organisation. `region` is “AU” or “AU-VIC”; empty: Monday to Friday."""

    region: str
    closed: dict[date, str]
    worked: frozenset[date]
    public: Any

    def works_on(self, day: date) -> bool:
        """Say whether people work on a day: what the organisation says itself comes first."""
        if day in self.worked:
            return True
        if day in self.closed:
            return False
        return day.weekday() < SATURDAY if self.public is None else bool(self.public.is_working_day(day))

    def days_off(self, since: date, until: date) -> Iterator[DayOff]:
        """Yield the days off that are more than a weekend, in their order."""
        for number in range((until - since).days):
            day = since + timedelta(days=number)
            if day in self.closed:
                yield DayOff(day, self.closed[day], own=True)
            elif self.public is not None and day in self.public and day not in self.worked:
                yield DayOff(day, str(self.public[day]))


def calendar_of(organisation: Organisation) -> Calendar:
    """Return the working days of an organisation. One query."""
    own = list(Holiday.objects.filter(organisation=organisation))
    return Calendar(
        region=organisation.holidays_of,
        closed={one.day: one.name or "Closed" for one in own if not one.worked},
        worked=frozenset(one.day for one in own if one.worked),
        public=_public(organisation.holidays_of) if organisation.holidays_of else None,
    )


def business_days_after(organisation: Organisation, since: datetime, days: int) -> datetime:
    """Return the same time of day on the organisation's clocks, so many working days later. One query."""
    local = since.astimezone(ZoneInfo(organisation.time_zone))
    last = after(local.date(), days, calendar_of(organisation).works_on)
    return local.replace(year=last.year, month=last.month, day=last.day)


def after(day: date, days: int, works_on: Callable[[date], bool]) -> date:
    """Return the day on which the last of so many working days after `day` falls."""
    while days:
        day += timedelta(days=1)
        days -= works_on(day)
    return day


@transaction.atomic
def set_calendar(
    organisation: Organisation, *, by: Any, region: str, closed: Sequence[tuple[date, str]], worked: Sequence[date]
) -> Calendar:
    """Say whose public holidays count, which more days are free, and on which of them people work all the same.

    The two lists are whole lists. What was due before keeps its time. Raises Forbidden or Unacceptable.
    """
    may(by, ADMINISTER).or_refuse()
    region = region.strip()
    if region:
        _public(region)
    if len(closed) + len(worked) > MOST_DAYS:
        raise Unacceptable(f"At most {MOST_DAYS} days can be listed.", field="closed")
    if any(len(name) > 120 or not name.isprintable() for _, name in closed):
        raise Unacceptable("The name of a day is one line of at most 120 characters.", field="closed")
    if both := {day for day, _ in closed} & set(worked):
        raise Unacceptable(f"{min(both)} stands in both lists: free, and worked.", field="worked")
    organisation = Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    organisation.holidays_of = region
    organisation.save(update_fields=["holidays_of"])
    Holiday.objects.filter(organisation=organisation).delete()
    Holiday.objects.bulk_create(
        [Holiday(organisation=organisation, day=day, name=name) for day, name in dict(closed).items()]
        + [Holiday(organisation=organisation, day=day, worked=True) for day in dict.fromkeys(worked)]
    )
    says = f"the public holidays of {region}" if region else "Monday to Friday"
    record(WORKING_DAYS_SET, organisation, by=by, says=says, closed=len(dict(closed)), worked=len(set(worked)))
    return calendar_of(organisation)


def _public(region: str) -> Any:
    """Return the public holidays of “AU” or “AU-VIC”, in any year. Raises Unacceptable for an unknown place."""
    found = REGION.fullmatch(region)
    known = holidays.list_supported_countries(include_aliases=False)
    if found is None or found[1] not in known:
        raise Unacceptable("Write the country with its two letters: AU, GB, US.", field="region")
    if found[2] and found[2] not in known[found[1]]:
        parts = ", ".join(f"{found[1]}-{part}" for part in known[found[1]]) or "no parts"
        raise Unacceptable(f"Of {found[1]} these are known: {parts}.", field="region")
    return holidays.country_holidays(found[1], subdiv=found[2])

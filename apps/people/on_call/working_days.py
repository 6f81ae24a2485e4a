"""An organisation's business days: weekends, regional public holidays and custom exceptions."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from zoneinfo import ZoneInfo

import holidays
from django.db import transaction
from holidays.registry import EntityLoader

from apps.accounts.events import TIME_ZONE_CHANGED, WORKING_DAYS_SET
from apps.accounts.models import Holiday, Organisation
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import Actor, may
from apps.core.exceptions import InvalidInputError
from apps.core.parsing.whitespace import is_printable
from apps.core.time_zones import get_zone_names
from apps.timeline.audit_log import record_event

REGION_RE = re.compile(r"([A-Z]{2})(?:-([\w ]{1,40}))?", re.ASCII)
MAX_CUSTOM_DAYS = 300
SATURDAY = 5


@dataclass(frozen=True)
class DayOff:
    """A named non-working day. `is_custom` is set if the organisation added it."""

    day: date
    name: str
    is_custom: bool = False


@dataclass(frozen=True)
class BusinessCalendar:
    """An organisation's working days. `region` is “AU” or “AU-VIC”; empty means Monday to Friday."""

    region: str
    closed: dict[date, str]
    extra_working_days: frozenset[date]
    public_holidays: holidays.HolidayBase | None

    def is_business_day(self, day: date) -> bool:
        """Return whether `day` is a business day. Custom days take precedence over public holidays."""
        if day in self.extra_working_days:
            return True
        if day in self.closed:
            return False
        if self.public_holidays is None:
            return day.weekday() < SATURDAY
        return bool(self.public_holidays.is_working_day(day))

    def iter_days_off(self, since: date, until: date) -> Iterator[DayOff]:
        """Yield the custom and public holidays in date order. Ordinary weekends are omitted."""
        for offset in range((until - since).days):
            day = since + timedelta(days=offset)
            if day in self.closed:
                yield DayOff(day, self.closed[day], is_custom=True)
            elif day in self.extra_working_days:
                continue
            elif self.public_holidays is not None and day in self.public_holidays:
                yield DayOff(day, str(self.public_holidays[day]))


def get_calendar(organisation: Organisation) -> BusinessCalendar:
    """Return the organisation's business calendar. One query."""
    custom_days = list(Holiday.objects.filter(organisation=organisation))
    return BusinessCalendar(
        region=organisation.holiday_region,
        closed={holiday.day: holiday.name or "Closed" for holiday in custom_days if not holiday.is_working_day},
        extra_working_days=frozenset(holiday.day for holiday in custom_days if holiday.is_working_day),
        public_holidays=_get_public_holidays(organisation.holiday_region) if organisation.holiday_region else None,
    )


def business_days_after(organisation: Organisation, since: datetime, days: int) -> datetime:
    """Return the same local time of day, `days` business days after `since`. One query."""
    local_start = since.astimezone(ZoneInfo(organisation.time_zone))
    due_date = add_business_days(local_start.date(), days, get_calendar(organisation).is_business_day)
    return local_start.replace(year=due_date.year, month=due_date.month, day=due_date.day)


def add_business_days(day: date, days: int, is_business_day: Callable[[date], bool]) -> date:
    """Return the date that is `days` business days after `day`."""
    while days:
        day += timedelta(days=1)
        if is_business_day(day):
            days -= 1
    return day


@transaction.atomic
def set_calendar(
    organisation: Organisation,
    *,
    by: Actor,
    region: str,
    closed: Sequence[tuple[date, str]],
    extra_working_days: Sequence[date],
) -> BusinessCalendar:
    """Set the public holiday region, extra days off (`closed`) and weekends or holidays that are working days.

    Both lists replace the stored ones. Existing due dates do not change. Raises ForbiddenError or InvalidInputError.
    """
    may(by, ADMINISTER).raise_if_denied()
    region = region.strip()
    if region:
        _get_public_holidays(region)  # raises for an unknown region
    _validate_custom_days(closed, extra_working_days)
    closed_names_by_day = dict(closed)
    unique_working_days = list(dict.fromkeys(extra_working_days))

    organisation = Organisation.objects.select_for_update(no_key=True).get(pk=organisation.pk)
    organisation.holiday_region = region
    organisation.save(update_fields=["holiday_region"])
    Holiday.objects.filter(organisation=organisation).delete()
    days_off = [Holiday(organisation=organisation, day=day, name=name) for day, name in closed_names_by_day.items()]
    working_days = [Holiday(organisation=organisation, day=day, is_working_day=True) for day in unique_working_days]
    Holiday.objects.bulk_create(days_off + working_days)

    description = f"public holiday calendar {region}" if region else "Monday to Friday"
    record_event(
        WORKING_DAYS_SET, organisation, by=by, says=description, closed=len(days_off), worked=len(working_days)
    )
    return get_calendar(organisation)


@transaction.atomic
def set_time_zone(organisation: Organisation, *, by: Actor, time_zone: str) -> None:
    """Set the organisation's time zone. Freezes and on-call schedules have their own, so they do not move.

    Raises ForbiddenError or InvalidInputError.
    """
    may(by, ADMINISTER).raise_if_denied()
    if time_zone not in get_zone_names():
        raise InvalidInputError("Unknown time zone. Use a name such as Europe/Lisbon.", field="time_zone")
    organisation.refresh_from_db(from_queryset=Organisation.objects.select_for_update(no_key=True))
    previous = organisation.time_zone
    if time_zone != previous:
        organisation.time_zone = time_zone
        organisation.save(update_fields=["time_zone"])
        record_event(TIME_ZONE_CHANGED, organisation, by=by, previous=previous, time_zone=time_zone)


def _validate_custom_days(closed: Sequence[tuple[date, str]], extra_working_days: Sequence[date]) -> None:
    """Raise InvalidInputError for too many days, an invalid name for a day off, or a day that is in both lists."""
    if len(closed) + len(extra_working_days) > MAX_CUSTOM_DAYS:
        raise InvalidInputError(f"You can list at most {MAX_CUSTOM_DAYS} days.", field="extra_days_off")
    if any(len(name) > 120 or not is_printable(name) for _, name in closed):
        raise InvalidInputError("Each name must be a single line of at most 120 characters.", field="extra_days_off")
    closed_days = {day for day, _name in closed}
    conflicting_days = [day for day in extra_working_days if day in closed_days]
    if conflicting_days:
        raise InvalidInputError(
            f"{min(conflicting_days)} cannot be both a day off and a working day.", field="extra_working_days"
        )


def _get_public_holidays(region: str) -> holidays.HolidayBase:
    """Return the public holidays of “AU” or “AU-VIC” for any year. Raises InvalidInputError for an unknown region."""
    match = REGION_RE.fullmatch(region)
    country, subdivision = match.groups() if match else ("", None)
    # `list_supported_countries()` would import every country's calendar, which takes 10 MB.
    if country not in EntityLoader.get_country_codes(include_aliases=False):
        raise InvalidInputError("Enter a two-letter country code, such as AU, GB or US.", field="region")
    subdivisions = holidays.country_holidays(country).subdivisions
    if subdivision and subdivision not in subdivisions:
        valid_regions = ", ".join(f"{country}-{code}" for code in subdivisions) or "none"
        raise InvalidInputError(f"Unknown region. Available regions for {country}: {valid_regions}.", field="region")
    return holidays.country_holidays(country, subdiv=subdivision)

"""The selection that metrics are computed over: the period, the filters, and production or practice."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from typing import Any, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

from django.utils import timezone

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.accounts.permissions import Visibility
from apps.core.exceptions import InvalidInputError

MIN_DATE, MAX_DATE = date(2000, 1, 1), date(2100, 1, 1)
MAX_MONTHS = 60
DEFAULT_MONTHS = 12
PRODUCTION, PRACTICE = "production", "practice"


class TimeRange(NamedTuple):
    """A period from `start` (inclusive) to `end` (exclusive)."""

    start: datetime
    end: datetime


@dataclass(frozen=True)
class Selection:
    """Selects the incidents declared from `since` to `until` inclusive, limited by `visibility`."""

    organisation: Organisation
    visibility: Visibility
    since: date
    until: date
    is_non_production: bool = False
    service: str = ""
    severity: str = ""
    playbook: str = ""
    incident: UUID | None = None  # a single incident

    @property
    def zone(self) -> ZoneInfo:
        """The organisation's time zone, so that month boundaries are the same for every viewer."""
        return get_organisation_time_zone(self.organisation)

    @property
    def bounds(self) -> TimeRange:
        """The period, from midnight to midnight in the organisation's time zone."""
        start = datetime.combine(self.since, time(), self.zone)
        end = datetime.combine(self.until + timedelta(days=1), time(), self.zone)
        return TimeRange(start, end)

    @property
    def day_count(self) -> int:
        return (self.until - self.since).days + 1

    @property
    def weeks(self) -> list[date]:
        """The Monday of every week that the period touches."""
        offsets = range(-self.since.weekday(), self.day_count, 7)
        return [self.since + timedelta(days=offset) for offset in offsets]

    @property
    def months(self) -> list[date]:
        """The first day of every month that the period touches."""
        month_starts = [self.since.replace(day=1)]
        while (next_month := month_after(month_starts[-1])) <= self.until:
            month_starts.append(next_month)
        return month_starts


def build_selection(organisation: Organisation, visibility: Visibility, params: Mapping[str, Any]) -> Selection:
    """Build the incident filter for a report from request parameters. Raises `InvalidInputError` for a bad period."""
    filters: dict[str, Any] = {name: params.get(name) or "" for name in ("service", "severity", "playbook")}
    today = timezone.localdate(timezone=get_organisation_time_zone(organisation))
    since, until = resolve_period(params.get("since"), params.get("until"), today)
    is_non_production = params.get("of") == PRACTICE  # the "of" parameter selects the kind of environment
    return Selection(organisation, visibility, since, until, is_non_production=is_non_production, **filters)


class Period(NamedTuple):
    since: date
    until: date


def resolve_period(since: date | None, until: date | None, today: date) -> Period:
    """Return the first and last day, defaulting to the last twelve months. Raises `InvalidInputError`."""
    until = until or today
    # The month of `until` counts as one of the default months.
    since = since or months_before(min(until, MAX_DATE), DEFAULT_MONTHS - 1)
    if not MIN_DATE <= since <= until <= MAX_DATE:
        raise InvalidInputError(
            "Invalid period: the start date must be on or before the end date, and both must be between 2000 and 2100.",
            field="since",
        )
    if months_before(until, MAX_MONTHS) > since:
        raise InvalidInputError(f"The period can be at most {MAX_MONTHS // 12} years.", field="since")
    return Period(since, until)


def month_after(day: date) -> date:
    """Return the first day of the month after the one of `day`."""
    return (day.replace(day=1) + timedelta(days=32)).replace(day=1)


def months_before(day: date, count: int) -> date:
    """Return the first day of the month `count` months before the one of `day`."""
    year, month_index = divmod(day.year * 12 + day.month - 1 - count, 12)
    return date(max(1, year), month_index + 1, 1)

"""Expands the recurrence rules (RFC 5545) that holidays use: yearly, and plain weekly or daily ones. No I/O.

General expanders such as `recurring-ical-events` cannot limit their work: they iterate from the start of a series, and
search until the year 9999 for a date that never occurs.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Mapping
from datetime import MAXYEAR, date, datetime
from itertools import islice

from dateutil.rrule import rrulestr

from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import parse_date
from apps.core.parsing.whitespace import excerpt

MIN_COUNTED_YEAR = 1970  # a rule with COUNT must be expanded from its start
WEEKDAYS = ("MO", "TU", "WE", "TH", "FR", "SA", "SU")
DAY_FILTERS = ("BYDAY", "BYMONTHDAY", "BYSETPOS")
DAYS_PER_PERIOD = {"DAILY": 1, "WEEKLY": 7}
RULE_PART_RE = re.compile(
    r"FREQ=(?:YEARLY|WEEKLY|DAILY)|(?:INTERVAL|COUNT)=[1-9][0-9]{0,3}|UNTIL=[0-9]{8}(?:T[0-9]{6}Z?)?|WKST=[A-Z]{2}"
    r"|BYMONTH=(?:0?[1-9]|1[0-2])|BYMONTHDAY=[1-9][0-9]?(?:,[1-9][0-9]?){0,30}|BYSETPOS=-?[1-5]"
    r"|BYDAY=(?:[+-]?[1-5])?(?:MO|TU|WE|TH|FR|SA|SU)"
)


def expand_rule(rule: str, start: date, earliest: date, latest: date) -> list[date]:
    """Return the dates of an iCalendar RRULE, such as `FREQ=WEEKLY;COUNT=4`, from `earliest` to `latest` inclusive.

    `start` is the date on which the series begins. Raises ParseError for an unsupported rule.
    """
    parts = _parse_rule(rule, start)
    if "UNTIL" in parts:
        until = parse_date(parts["UNTIL"][: len("YYYYMMDD")])
        latest = min(latest, until)
    interval = int(parts.get("INTERVAL", 1))
    count = int(parts["COUNT"]) if "COUNT" in parts else None

    if parts["FREQ"] == "YEARLY":
        years = range(start.year, latest.year + 1, interval)
        if count is None:  # with COUNT, earlier years must be expanded too, because their dates use up the count
            years = _skip_below(years, earliest.year)
        series = (day for day in _iter_yearly_days(parts, start, years) if day >= start)
        return [day for day in islice(series, count) if earliest <= day <= latest]

    # Daily and weekly dates are calculated directly. dateutil would iterate from `start`, which may be centuries ago.
    step_days = interval * DAYS_PER_PERIOD[parts["FREQ"]]
    ordinals = range(start.toordinal(), latest.toordinal() + 1, step_days)
    if count is not None:
        ordinals = ordinals[:count]
    return [date.fromordinal(ordinal) for ordinal in _skip_below(ordinals, earliest.toordinal())]


def _parse_rule(rule: str, start: date) -> dict[str, str]:
    """Return an RRULE's NAME=value parts. Raises ParseError if the rule is malformed or unsupported."""
    raw_parts = rule.upper().removesuffix(";").split(";")
    parts = dict(part.split("=") for part in raw_parts if RULE_PART_RE.fullmatch(part))
    has_invalid_or_repeated_part = len(parts) != len(raw_parts)
    if has_invalid_or_repeated_part or not _is_supported(parts, start):
        raise ParseError(f"Unsupported recurrence rule “{excerpt(rule)}”. Add each date as a separate event.")
    return parts


def _skip_below(numbers: range, minimum: int) -> range:
    """Drop the numbers below `minimum` from an ascending range, without iterating over them."""
    return numbers[bisect_left(numbers, minimum) :]


def _is_supported(parts: Mapping[str, str], start: date) -> bool:
    """Return whether `expand_rule` can expand the RRULE with these name/value parts."""
    filters = {name: value for name, value in parts.items() if name.startswith("BY")}
    if parts.get("FREQ") == "YEARLY":
        if filters and "BYMONTH" not in filters:
            return False  # the filters would apply to the whole year instead of one month
        # A rule with COUNT must be expanded year by year from its start, so limit how old it can be.
        return "COUNT" not in parts or start.year >= MIN_COUNTED_YEAR
    # Weekly and daily rules are expanded as a fixed step from `start`, so a filter may only restate its weekday.
    if parts.get("FREQ") == "WEEKLY":
        start_weekday = WEEKDAYS[start.weekday()]
        return not filters or filters == {"BYDAY": start_weekday}
    return parts.get("FREQ") == "DAILY" and not filters


def _iter_yearly_days(parts: Mapping[str, str], start: date, years: range) -> Iterator[date]:
    """Yield the dates of a yearly iCalendar RRULE in each of `years`. `parts` has the rule's NAME=value pairs.

    For a date that never occurs, such as 30 February, dateutil ignores UNTIL and searches until the year 9999. To avoid
    that, each year is expanded with a monthly rule whose interval is too long for it to reach a second month.
    """
    filters = [f"{name}={value}" for name, value in parts.items() if name in DAY_FILTERS]
    if "BYDAY" not in parts and "BYMONTHDAY" not in parts:
        filters.append(f"BYMONTHDAY={start.day}")
    interval_months = 12 * MAXYEAR
    single_month_rule = ";".join(["FREQ=MONTHLY", f"INTERVAL={interval_months}", *filters])
    month = int(parts.get("BYMONTH", start.month))
    for year in years:
        for occurrence in rrulestr(single_month_rule, dtstart=datetime(year, month, 1)):
            yield occurrence.date()

"""Parses dates and timestamps such as 2026-12-24, 24.12.2026, 24 December 2026 and 2026-12-24 21:00 AEDT.

An ambiguous date such as 03/04/2026 is rejected unless the caller specifies the day/month order.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import MINYEAR, date, datetime, time
from typing import NamedTuple

from apps.core.parsing import ParseError
from apps.core.parsing.whitespace import excerpt, normalise_whitespace
from apps.core.parsing.zones import parse_zone

DAY_FIRST, MONTH_FIRST = "day", "month"
EXAMPLE_DATE = "2026-12-24"
EXAMPLE_TIMESTAMP = "2026-08-18T14:02:00Z"
MONTHS = (
    "january", "february", "march", "april", "may", "june",
    "july", "august", "september", "october", "november", "december",
)  # fmt: skip
WEEKDAY_PATTERN = r"(?:(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\.?,? )?"
YEAR_FIRST_RE = re.compile(
    rf"{WEEKDAY_PATTERN}(\d{{4}})(?:([-/.])(\d{{1,2}})\2|(\d{{2}}))(\d{{1,2}})(?!\d)", re.IGNORECASE
)
NUMERIC_DATE_RE = re.compile(
    rf"{WEEKDAY_PATTERN}(\d{{1,2}}) ?([-/.]) ?(\d{{1,2}}) ?\2 ?(\d{{4}}|\d{{2}})(?![\d:])", re.IGNORECASE
)
DAY_MONTH_RE = re.compile(
    rf"{WEEKDAY_PATTERN}(\d{{1,2}})(?:st|nd|rd|th|\.)?[ -](?:of )?([a-z]{{3,9}})\.?,?[ -](\d{{4}}|\d{{2}})(?![\d:])",
    re.IGNORECASE,
)
MONTH_DAY_RE = re.compile(
    rf"{WEEKDAY_PATTERN}([a-z]{{3,9}})\.? (\d{{1,2}})(?:st|nd|rd|th)?,? (\d{{4}})(?!\d)", re.IGNORECASE
)
TIME_RE = re.compile(
    r"(?:t|,? ?at |,? )(\d{1,2})(?:[:.h](\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?)? ?([ap]\.?m\.?)?(?![\d:])",
    re.IGNORECASE,
)
DATE_FORMAT_RE = re.compile(r"\b(?:(?P<leading_day>dd?)[-/.]mm?|mm?[-/.]dd?)[-/.]yy", re.IGNORECASE)


class MissingDateError(ParseError):
    """The text does not start with a date."""


class AmbiguousDateError(ParseError):
    """The date differs depending on whether the day or the month comes first."""


class LeadingDate(NamedTuple):
    day: date
    remainder: str


class DateMatch(NamedTuple):
    year: int
    month: int
    day: int
    end: int  # the index after the date in the text


def parse_date(text: str, date_order: str = "") -> date:
    """Parse a date. Raises ParseError."""
    try:
        parsed_date, remainder = parse_leading_date(text, date_order)
    except MissingDateError:
        raise _invalid_date_error(text) from None
    # Spreadsheets append midnight to dates, so allow that as a remainder.
    if remainder and not re.fullmatch(r"(?:t|,? )0{1,2}:00(?::00)?", remainder, re.IGNORECASE):
        raise _invalid_date_error(text)
    return parsed_date


def parse_leading_date(text: str, date_order: str = "") -> LeadingDate:
    """Return the date at the start of the text and the remainder. Raises ParseError.

    `date_order` disambiguates dates such as 03/04/2026.
    """
    line = normalise_whitespace(text)
    match = _match_date(line, date_order)  # all zeros if there is no date, which `date()` rejects
    try:
        return LeadingDate(date(match.year, match.month, match.day), line[match.end :])
    except ValueError:
        # Spreadsheets store a date as the number of days since 1900, such as 46380.
        if re.fullmatch(r"[3-6]\d{4}(?:[.,]\d+)?", line):
            hint = (
                "looks like a spreadsheet date serial number. Format the column as a date, then export or copy "
                "it again."
            )
            raise ParseError(f"“{line}” {hint}") from None
        raise MissingDateError(f"“{excerpt(text)}” must start with a date, such as {EXAMPLE_DATE}.") from None


def infer_date_order(texts: Iterable[str]) -> str:
    """Infer the day/month order from unambiguous dates such as 24/12/2026. Return "" if unknown or inconsistent."""
    orders = set()
    for text in texts:
        match = NUMERIC_DATE_RE.match(normalise_whitespace(text))
        if match is None:
            continue
        first_digits, separator, second_digits, _ = match.groups()
        if separator == ".":  # dotted dates are always day-first, so they reveal nothing about the other dates
            continue
        if int(first_digits) > 12:
            orders.add(DAY_FIRST)
        if int(second_digits) > 12:
            orders.add(MONTH_FIRST)
    return orders.pop() if len(orders) == 1 else ""


def find_date_order(label: str) -> str:
    """Return the day/month order that a label such as “Date (DD/MM/YYYY)” states, or ""."""
    match = DATE_FORMAT_RE.search(label)
    if match is None:
        return ""
    return DAY_FIRST if match["leading_day"] else MONTH_FIRST


def starts_with_date(text: str) -> bool:
    """Return whether the text starts with something shaped like a date, which may be ambiguous or invalid."""
    match = _match_date(normalise_whitespace(text), DAY_FIRST)  # a fixed order avoids AmbiguousDateError
    return match.month != 0


def is_time_of_day(text: str) -> bool:
    """Return whether the text starts with a time such as 17:45 or 5 pm, and not with a date."""
    match = TIME_RE.match(f" {normalise_whitespace(text)}")  # the pattern expects a leading separator
    if match is None:
        return False
    _, minute_digits, _, _, am_pm = match.groups()
    return bool(minute_digits or am_pm) and not starts_with_date(text)


def parse_timestamp(text: str, date_order: str = "") -> datetime:
    """Parse a timestamp, which is naive if the text has no zone. A date alone means midnight.

    Raises ParseError, including for an ambiguous zone abbreviation.
    """
    try:
        day, remainder = parse_leading_date(text, date_order)
    except MissingDateError:
        raise _invalid_timestamp_error(text) from None
    if not remainder:
        return datetime.combine(day, time())
    time_match = TIME_RE.match(remainder)
    if time_match is None:
        raise _invalid_timestamp_error(text)
    zone_text = remainder[time_match.end() :].strip()
    try:
        time_of_day = _read_time(time_match)
        zone = parse_zone(zone_text, day.year) if zone_text else None
    except ParseError:  # keep the more specific message about the zone
        raise
    except ValueError, OverflowError:
        raise _invalid_timestamp_error(text) from None
    return datetime.combine(day, time_of_day, zone)


def _read_time(match: re.Match[str]) -> time:
    """Convert a match of TIME_RE to a time of day. Raises ValueError if it is invalid."""
    hour_digits, minute_digits, second_digits, fraction_digits, am_pm = match.groups(default="")
    if not (minute_digits or am_pm):
        raise ValueError("a bare number is not a time")
    hour = int(hour_digits)
    if am_pm:
        if not 1 <= hour <= 12:
            raise ValueError("hour must be from 1 to 12")
        hour %= 12
        if am_pm.lower().startswith("p"):
            hour += 12
    microsecond = int(fraction_digits[:6].ljust(6, "0"))
    return time(hour, int(minute_digits or 0), int(second_digits or 0), microsecond)


def _match_date(line: str, date_order: str) -> DateMatch:
    """Return the unvalidated date at the start of the line, or zeros if there is none. Raises AmbiguousDateError."""
    if match := YEAR_FIRST_RE.match(line):
        year, _, separated_month, compact_month, day = match.groups()  # 2026-12-24 or, in compact form, 20261224
        return DateMatch(int(year), int(separated_month or compact_month), int(day), match.end())
    if match := NUMERIC_DATE_RE.match(line):
        return _read_numeric_date(match, date_order)
    if match := DAY_MONTH_RE.match(line):
        day, month, year = match.groups()
        return DateMatch(_parse_year(year), _parse_month(month), int(day), match.end())
    if match := MONTH_DAY_RE.match(line):
        month, day, year = match.groups()
        return DateMatch(int(year), _parse_month(month), int(day), match.end())
    return DateMatch(0, 0, 0, 0)


def _read_numeric_date(match: re.Match[str], date_order: str) -> DateMatch:
    """Decide which of the first two numbers is the month. Raises AmbiguousDateError."""
    first_digits, separator, second_digits, year_digits = match.groups()
    first_number, second_number = int(first_digits), int(second_digits)
    year = _parse_year(year_digits)
    if separator == ".":  # dotted dates are always day-first
        is_month_first = False
    elif first_number != second_number and _is_valid_in_both_orders(first_number, second_number, year):
        if not date_order:
            raise _ambiguous_date_error(match[0], first_number, second_number, year)
        is_month_first = date_order == MONTH_FIRST
    else:  # only one order is possible, or both give the same date
        is_month_first = second_number > 12
    if is_month_first:
        return DateMatch(year, month=first_number, day=second_number, end=match.end())
    return DateMatch(year, month=second_number, day=first_number, end=match.end())


def _is_valid_in_both_orders(first_number: int, second_number: int, year: int) -> bool:
    return year >= MINYEAR and 1 <= first_number <= 12 and 1 <= second_number <= 12


def _parse_year(digits: str) -> int:
    return int(digits) + (2000 if len(digits) == 2 else 0)


def _parse_month(prefix: str) -> int:
    """Return the number of the month whose name starts with `prefix`, or 0."""
    return next((number for number, name in enumerate(MONTHS, 1) if name.startswith(prefix.lower())), 0)


def _ambiguous_date_error(text: str, first_number: int, second_number: int, year: int) -> AmbiguousDateError:
    day_first = date(year, month=second_number, day=first_number)
    month_first = date(year, month=first_number, day=second_number)
    return AmbiguousDateError(
        f"“{text}” could mean {day_first:%-d %B} or {month_first:%-d %B}. Enter {day_first} or {month_first}."
    )


def _invalid_date_error(text: str) -> ParseError:
    return ParseError(f"“{excerpt(text)}” is not a valid date. Use the format {EXAMPLE_DATE}.")


def _invalid_timestamp_error(text: str) -> ParseError:
    return ParseError(f"“{excerpt(text)}” is not a valid date and time. Use the format {EXAMPLE_TIMESTAMP}.")

"""Parses all-day events from an iCalendar file (RFC 5545), the usual format for published holidays. No I/O."""

from __future__ import annotations

import re
from calendar import isleap
from collections.abc import Iterator, Sequence
from datetime import date, timedelta

from apps.accounts.bulk_import.table import Row, Table
from apps.accounts.parsing import ParseError
from apps.accounts.parsing.datetimes import parse_date
from apps.accounts.parsing.whitespace import normalise_whitespace

PROPERTY_RE = re.compile(
    r'([A-Za-z0-9-]+)((?:;[A-Za-z0-9-]+=(?:"[^"]*"|[^";:,]*)(?:,(?:"[^"]*"|[^";:,]*))*)*):(.*)', re.DOTALL
)
MIDNIGHT_RE = re.compile(r"(?<=\d{8})T000000$")  # some applications write all-day events this way
ESCAPE_RE = re.compile(r"\\(.)", re.DOTALL)
RECURRENCE_YEARS = 3  # how far yearly events are expanded
NOT_ALL_DAY_MESSAGE = "Only all-day events can be imported."


def is_calendar(text: str) -> bool:
    """Return whether the text is an iCalendar file."""
    return text.lstrip()[:15].upper() == "BEGIN:VCALENDAR"


def parse_calendar(text: str, today: date) -> Table:
    """Return a row with `day`, `until` and `name` for each all-day event. Cancelled events are skipped."""
    rows = [row for line_number, event in _iter_events(text) for row in _build_event_rows(line_number, event, today)]
    if not rows:
        raise ParseError("The calendar has no events to import.")
    return Table(tuple(rows))


def _iter_events(text: str) -> Iterator[tuple[int, dict[str, tuple[str, str]]]]:
    """Yield (line number, properties) per event. Properties map an uppercase name to (parameters, value)."""
    properties: dict[str, tuple[str, str]] = {}
    start_line = nesting_depth = 0
    for line_number, line in _unfold_lines(text):
        match = PROPERTY_RE.fullmatch(line)
        name, parameters, value = (match[1].upper(), match[2].upper(), match[3]) if match else ("", "", "")
        if name == "BEGIN" and value.strip().upper() == "VEVENT":
            start_line, properties, nesting_depth = line_number, {}, 0
        elif name == "END" and value.strip().upper() == "VEVENT" and start_line:
            yield start_line, properties
            start_line = 0
        elif name in ("BEGIN", "END"):
            nesting_depth += 1 if name == "BEGIN" else -1  # a nested VALARM has separate properties
        elif start_line and name and not nesting_depth:
            properties.setdefault(name, (parameters, value))


def _unfold_lines(text: str) -> Iterator[tuple[int, str]]:
    """Yield (line number, unfolded line). A line that starts with whitespace continues the previous one."""
    unfolded_line, start_line = "", 1
    for line_number, line in enumerate(text.split("\n"), 1):
        if line[:1] in (" ", "\t"):
            unfolded_line += line[1:]
            continue
        if unfolded_line:
            yield start_line, unfolded_line
        unfolded_line, start_line = line, line_number
    if unfolded_line:
        yield start_line, unfolded_line


def _build_event_rows(line_number: int, event: dict[str, tuple[str, str]], today: date) -> Sequence[Row]:
    """Return the row for an event, or one row per upcoming year for a yearly event."""
    values = {property_name: value for property_name, (_parameters, value) in event.items()}
    summary = ESCAPE_RE.sub(lambda match: " " if match[1] in "nN" else match[1], values.get("SUMMARY", ""))
    name = normalise_whitespace(summary)
    start = MIDNIGHT_RE.sub("", values.get("DTSTART", "").strip())
    end = MIDNIGHT_RE.sub("", values.get("DTEND", "").strip())
    cells = {"day": start, "until": "", "name": name}
    if values.get("STATUS", "").strip().upper() == "CANCELLED":
        return ()
    if not re.fullmatch(r"\d{8}", start) or (end and not re.fullmatch(r"\d{8}", end)):
        return (Row(line_number, cells, NOT_ALL_DAY_MESSAGE),)
    try:
        first_day = parse_date(start)
        # DTEND is exclusive.
        last_day = max(first_day, parse_date(end) - timedelta(days=1)) if end else first_day
    except ParseError as error:
        return (Row(line_number, cells, str(error)),)
    if (rule := values.get("RRULE", "").strip().upper()) == "":
        return (_build_date_range_row(line_number, first_day, last_day, name),)
    if not re.fullmatch(r"FREQ=YEARLY(?:;(?:INTERVAL=1|WKST=\w\w|BYMONTH=\d+|BYMONTHDAY=\d+))*", rule):
        return (Row(line_number, cells, "Unsupported recurrence rule. Add each date as a separate event."),)
    years = range(max(today.year, first_day.year), today.year + RECURRENCE_YEARS)
    occurrences = [
        first_day.replace(year=year) for year in years if (first_day.month, first_day.day) != (2, 29) or isleap(year)
    ]
    return [_build_date_range_row(line_number, day, day + (last_day - first_day), name) for day in occurrences]


def _build_date_range_row(line_number: int, first_day: date, last_day: date, name: str) -> Row:
    return Row(
        line_number, {"day": str(first_day), "until": str(last_day) if last_day > first_day else "", "name": name}
    )

"""Parses all-day events from an iCalendar file (RFC 5545), the usual format for published holidays. No I/O.

`icalendar` parses single content lines here. Its `Calendar.from_ical()` has no line numbers, and omits an unfinished
event or a malformed part of a rule without an error.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import NamedTuple

from apps.core.parsing import ParseError
from apps.core.parsing.date_ranges import MAX_RANGE_DAYS
from apps.core.parsing.datetimes import parse_date
from apps.core.parsing.durations import SECONDS_PER_UNIT, parse_duration
from apps.core.parsing.whitespace import excerpt, normalise_whitespace
from apps.web.bulk_import.recurrence import expand_rule
from apps.web.bulk_import.table import Row, Table, require_max_rows

LINE_END_RE = re.compile(r"\n(?![ \t])")  # a line that starts with whitespace continues the previous one
# Some applications write all-day events as 00:00 to 00:00, or to 23:59.
START_OF_DAY_RE = re.compile(r"\d{8}(?:T000000)?")
END_OF_DAY_RE = re.compile(r"\d{8}T2359(?:00|59)")
DURATION_RE = re.compile(r"\+?P(?:\d{1,4}W|(?=[\dT])(?:\d{1,4}D)?(?:T[0-9HMS]{2,24})?)", re.IGNORECASE)
ESCAPE_RE = re.compile(r"\\(.)", re.DOTALL)
# A malformed line is ignored, unless it affects the dates.
DATE_PROPERTY_RE = re.compile(r"(?:DTSTART|DTEND|DURATION|RRULE|RDATE|EXRULE|EXDATE|RECURRENCE-ID|STATUS)\b")
SINGLE_PROPERTIES = ("DTSTART", "DTEND", "DURATION", "RECURRENCE-ID")
RECURRENCE_YEARS = 3  # how far recurring events are expanded
MAX_YEAR = 9000  # leaves room for date arithmetic
NOT_ALL_DAY_MESSAGE = "Only all-day events can be imported."


class ContentLine(NamedTuple):
    """An unfolded line with its uppercase property name and raw value."""

    line_number: int
    name: str
    value: str
    changes_future_occurrences: bool  # RANGE=THISANDFUTURE


@dataclass
class CalendarEvent:
    """A VEVENT: its starting line number and its values by uppercase property name."""

    line_number: int
    properties: dict[str, list[str]] = field(default_factory=dict)
    changes_future_occurrences: bool = False

    def get(self, name: str) -> str:
        """Return the first value of a property, or ""."""
        return self.properties.get(name, [""])[0]

    def list_dates(self, name: str) -> list[date]:
        """Return the dates of a property that may repeat and hold a list, such as EXDATE. Raises ParseError."""
        values = [value for line in self.properties.get(name, ()) for value in line.split(",")]
        return [_parse_day(value.strip()) for value in values]

    @property
    def name(self) -> str:
        """The unescaped summary. Unlike `icalendar`, this also accepts nonstandard escapes, such as for a quote."""
        summary = ESCAPE_RE.sub(lambda match: " " if match[1] in "nN" else match[1], self.get("SUMMARY"))
        return normalise_whitespace(summary)


def is_calendar(text: str) -> bool:
    return text.lstrip()[: len("BEGIN:VCALENDAR")].upper() == "BEGIN:VCALENDAR"


def parse_calendar(text: str, today: date, max_rows: int = 1000) -> Table:
    """Return a row with `day`, `until` and `name` for each occurrence of each event. Raises ParseError."""
    events = list(_iter_events(text))
    if not events:
        raise ParseError("The calendar has no events to import.")
    require_max_rows(len(events), max_rows)

    # An event with a RECURRENCE-ID replaces one occurrence of the recurring event with the same UID.
    overrides: dict[str, list[CalendarEvent]] = {}
    for event in events:
        if event.get("RECURRENCE-ID") and event.get("UID"):
            overrides.setdefault(event.get("UID"), []).append(event)

    rows: list[Row] = []
    for event in events:
        rows.extend(_build_event_rows(event, overrides, today))
        if len(rows) > max_rows:
            raise ParseError(f"The calendar has more than {max_rows} dates. Split it into smaller imports.")

    notes = []
    if any(event.get("RRULE") for event in events):
        notes.append(f"Recurring events are imported for up to {RECURRENCE_YEARS} calendar years.")
    return Table(tuple(rows), tuple(notes))


def _build_event(line_number: int, body: Sequence[ContentLine], *, is_cancelled: bool) -> CalendarEvent:
    """Build an event from the lines inside a VEVENT, ignoring those of nested components such as VALARM."""
    event = CalendarEvent(line_number)
    if is_cancelled:
        event.properties["STATUS"] = ["CANCELLED"]
    nesting_depth = 0
    for line in body:
        if line.name == "BEGIN":
            nesting_depth += 1
        elif line.name == "END":
            nesting_depth -= 1
        elif nesting_depth == 0:
            event.properties.setdefault(line.name, []).append(line.value)
            if line.changes_future_occurrences:
                event.changes_future_occurrences = True
    if nesting_depth:
        raise _build_incomplete_error(line_number)
    return event


def _build_incomplete_error(line_number: int) -> ParseError:
    return ParseError(f"The event on line {line_number} is incomplete. Export the calendar again.")


def _iter_events(text: str) -> Iterator[CalendarEvent]:
    """Yield each VEVENT of an iCalendar file. METHOD:CANCEL marks the events that follow it as cancelled."""
    begin_line = None
    body: list[ContentLine] = []
    is_cancelled = False
    for line in _iter_content_lines(text):
        if line.name == "BEGIN" and line.value.upper() == "VEVENT":
            if begin_line is not None:
                raise _build_incomplete_error(begin_line.line_number)
            begin_line = line
            body = []
        elif begin_line is None:  # outside any event
            if line.name == "METHOD":
                is_cancelled = line.value.upper() == "CANCEL"
            elif line.name == "END" and line.value.upper() == "VEVENT":
                raise _build_incomplete_error(line.line_number)
        elif line.name == "END" and line.value.upper() == "VEVENT":
            yield _build_event(begin_line.line_number, body, is_cancelled=is_cancelled)
            begin_line = None
        else:
            body.append(line)
    if begin_line is not None:
        raise _build_incomplete_error(begin_line.line_number)


def _iter_content_lines(text: str) -> Iterator[ContentLine]:
    """Yield each well-formed iCalendar `NAME:value` line. A folded line is one that is wrapped over several lines."""
    next_line_number = 1
    for folded_line in LINE_END_RE.split(text):
        line_number = next_line_number
        next_line_number += folded_line.count("\n") + 1
        if line := _parse_content_line(line_number, folded_line):
            yield line
        elif DATE_PROPERTY_RE.match(folded_line):
            raise ParseError(f"Line {line_number} is not valid iCalendar. Export the calendar again.")


def _parse_content_line(line_number: int, folded_line: str) -> ContentLine | None:
    """Return None if the line is malformed."""
    from icalendar.parser import Contentline  # slow to import

    if ":" not in folded_line:
        return None
    try:
        name, parameters, value = Contentline.from_ical(folded_line).raw_parts()
    except ValueError:
        return None
    changes_future_occurrences = str(parameters.get("RANGE")).upper() == "THISANDFUTURE"
    return ContentLine(line_number, name.upper(), value.strip(), changes_future_occurrences)


def _build_occurrence_cells(event: CalendarEvent, first_day: date, day_count: int) -> dict[str, str]:
    """Return the cells for one occurrence of the event. `until` is its last day, or blank for a one-day event."""
    cells = {"day": str(first_day), "until": "", "name": event.name}
    if day_count > 1:
        cells["until"] = str(first_day + timedelta(days=day_count - 1))
    if status := event.get("STATUS"):
        cells["status"] = status.lower()
    return cells


def _build_event_rows(
    event: CalendarEvent, overrides: Mapping[str, Sequence[CalendarEvent]], today: date
) -> Sequence[Row]:
    """Return a row for each occurrence of the event, or a single row that says why it has none.

    An override is an event with a RECURRENCE-ID, which replaces one occurrence of a recurring event. `overrides` groups
    them by the recurring event's UID.
    """
    start = event.get("DTSTART") or event.get("RECURRENCE-ID")
    iso_start = re.sub(r"^(\d{4})(\d{2})(\d{2})", r"\1-\2-\3", start)  # 20260403 becomes 2026-04-03
    cells = {"day": iso_start, "name": event.name}
    if event.get("STATUS").upper() == "CANCELLED":
        return [Row(event.line_number, cells, skip_reason="The event is cancelled.")]
    try:
        _require_single_values(event)
        first_day = _parse_day(start)
        day_count = _count_days(event, first_day)
        earliest_start = today - timedelta(days=day_count - 1)  # includes an occurrence that is still in progress
        start_days = _list_occurrences(event, first_day, earliest_start, today)
        is_override = bool(event.get("RECURRENCE-ID"))
        own_overrides = () if is_override else overrides.get(event.get("UID"), ())  # an override shares that UID
        exclusions = _find_exclusions(event, own_overrides)
    except ParseError as error:
        return [Row(event.line_number, cells, error=str(error))]
    if not start_days:
        return [Row(event.line_number, cells, skip_reason="The recurring event has no upcoming dates.")]

    return [
        Row(event.line_number, _build_occurrence_cells(event, day, day_count), skip_reason=exclusions.get(day, ""))
        for day in start_days
    ]


def _require_single_values(event: CalendarEvent) -> None:
    for name in SINGLE_PROPERTIES:
        if len(set(event.properties.get(name, ()))) > 1:
            raise ParseError(f"The event has more than one {name}. Add each date as a separate event.")


def _parse_day(value: str) -> date:
    if not START_OF_DAY_RE.fullmatch(value):
        raise ParseError(NOT_ALL_DAY_MESSAGE)
    day = parse_date(value[: len("YYYYMMDD")])
    if day.year > MAX_YEAR:
        raise ParseError(f"{day} is too far in the future.")
    return day


def _count_days(event: CalendarEvent, first_day: date) -> int:
    """Return the length of an event from its exclusive DTEND or its DURATION. Raises ParseError."""
    end = event.get("DTEND")
    duration = event.get("DURATION")
    if END_OF_DAY_RE.fullmatch(end):  # an end at 23:59 includes that day
        last_day = _parse_day(end[: len("YYYYMMDD")])
        day_count = (last_day - first_day).days + 1
    elif end:
        day_count = (_parse_day(end) - first_day).days
    elif duration:
        if not DURATION_RE.fullmatch(duration):
            raise ParseError(f"Invalid duration “{excerpt(duration)}”. Use a format such as P3D.")
        seconds = parse_duration("seconds", duration.removeprefix("+"))
        day_count, remainder = divmod(seconds, SECONDS_PER_UNIT["days"])
        if remainder:
            raise ParseError(f"The duration {duration} is not a whole number of days. {NOT_ALL_DAY_MESSAGE}")
    else:
        day_count = 1
    if not 0 <= day_count <= MAX_RANGE_DAYS:
        raise ParseError(f"The event must end after it starts and last at most {MAX_RANGE_DAYS} days.")
    return max(day_count, 1)  # some applications write an inclusive DTEND for a single day


def _list_occurrences(event: CalendarEvent, first_day: date, earliest: date, today: date) -> list[date]:
    """Return the start dates from the event's recurrence rule (RRULE) and extra dates (RDATE). Raises ParseError.

    The rule is expanded from `earliest`, for up to RECURRENCE_YEARS calendar years. The caller applies exclusions.
    """
    if event.get("EXRULE") or len(event.properties.get("RRULE", ())) > 1:
        raise ParseError("Events with several recurrence rules are not supported. Add each date as a separate event.")
    days = [first_day]
    if rule := event.get("RRULE"):
        first_year = max(today.year, first_day.year)
        latest = date(first_year + RECURRENCE_YEARS - 1, month=12, day=31)
        days = expand_rule(rule, first_day, earliest, latest)
    return sorted({*days, *event.list_dates("RDATE")})


def _find_exclusions(event: CalendarEvent, overrides: Sequence[CalendarEvent]) -> dict[date, str]:
    """Return the skip reason for each date on which a recurring event does not apply. Raises ParseError.

    `overrides` are the events that each replace one of its occurrences.
    """
    if any(candidate.changes_future_occurrences for candidate in (event, *overrides)):
        raise ParseError("Changes to all future occurrences are not supported. Add each date as a separate event.")
    exclusions = dict.fromkeys(event.list_dates("EXDATE"), "This date is excluded from the recurring event.")
    for override in overrides:
        replaced_day = _parse_day(override.get("RECURRENCE-ID"))
        exclusions[replaced_day] = f"Replaced by the event on line {override.line_number}."
    return exclusions

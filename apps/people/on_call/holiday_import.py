"""Bulk import of holidays from a calendar file or a table."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from itertools import chain
from typing import NamedTuple

from django.utils import timezone

from apps.accounts.models import Holiday, get_organisation_time_zone
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.parsing import ParseError
from apps.core.parsing.date_ranges import LabelledDates, expand_date_range, parse_date_range
from apps.core.parsing.datetimes import is_time_of_day, parse_date, starts_with_date
from apps.core.parsing.whitespace import excerpt, is_printable, normalise_whitespace
from apps.people.on_call.working_days import get_calendar, set_calendar
from apps.web.bulk_import import (
    MAX_YEAR,
    NOT_ALL_DAY_MESSAGE,
    Column,
    ImportContext,
    ImportEntry,
    Importer,
    Row,
    RowParser,
    Selection,
    is_null,
    normalise_heading,
    parse_boolean,
    read_flag,
)

COLUMNS = (
    Column("day", (
        "observed", "observed date", "date observed", "day", "date", "start", "start date", "from", "first day",
        "holiday date", "datum", "tag", "von", "beginn", "fecha", "data", "jour", "date de début", "日付",
    ), required=True, accepts=starts_with_date, selection=Selection.FIRST_VALUE),
    Column("until", (
        "end", "end date", "to", "last day", "bis", "ende", "hasta", "fin", "date de fin", "jusqu'au",
    ), accepts=starts_with_date),
    Column("name", (
        "holiday", "holiday name", "subject", "title", "summary", "description", "reason", "feiertag", "bezeichnung",
        "anlass", "nombre", "nom", "festivo", "jour férié", "nome", "祝日",
    )),
    Column("worked", ("working day", "gearbeitet")),
    Column("duration", ("days", "number of days", "length", "tage", "dauer", "jours", "días"), qualifier=True),
    Column("all_day", ("all day event", "full day", "ganztägig"), qualifier=True),
    Column("half_day", ("part day", "partial day", "halbtags"), qualifier=True),
    Column("start_time", ("time", "from time"), qualifier=True),
    Column("end_time", ("to time",), qualifier=True),
    Column("status", qualifier=True),
    Column("cancelled", ("canceled", "is cancelled"), qualifier=True),
    Column("repeats", ("recurring", "recurrence", "repeat", "annual", "yearly", "rrule"), qualifier=True),
)  # fmt: skip
CANCELLED_STATUSES = frozenset({"cancelled", "canceled", "declined", "rejected", "deleted", "withdrawn", "abgesagt"})
CONFIRMED_STATUSES = frozenset({"", "confirmed", "approved", "active", "closed", "observed"})
MIDNIGHT_RE = re.compile(r"0?0:00(?::00(?:\.0+)?)?z?|12(?::00){0,2} ?am", re.IGNORECASE)
END_OF_DAY_RE = re.compile(r"23:59(?::\d\d)?|24:00|11:59(?::\d\d)? ?pm", re.IGNORECASE)
DURATION_RE = re.compile(
    r"p?(?P<count>[1-9][0-9]{0,2})(?:[.,]0{1,2})? ?(?:d|days?|(?P<weeks>w|weeks?))?", re.IGNORECASE
)


class HolidayRow(NamedTuple):
    day: date
    name: str
    is_working_day: bool


def build_holiday_parser(context: ImportContext) -> RowParser:
    """Load the organisation's calendar and return the row parser."""
    calendar = get_calendar(context.organisation)
    already_listed_days = calendar.closed.keys() | calendar.extra_working_days
    public_holidays = () if calendar.public_holidays is None else calendar.public_holidays
    today = timezone.localdate(timezone=get_organisation_time_zone(context.organisation))

    def parse_row(row: Row) -> ImportEntry:
        status = row.cells.get("status", "")
        if normalise_heading(status) in CANCELLED_STATUSES or read_flag(row, "cancelled"):
            return ImportEntry.for_skipped_row(row, "The holiday is cancelled.")
        days, label = _read_days(row, context.date_order)
        name = normalise_whitespace(row.cells.get("name", "") or label)
        is_working_day = bool(read_flag(row, "worked"))
        if len(name) > 120 or not is_printable(name):
            raise ParseError("The name must be a single line of at most 120 characters.")

        new_days = [day for day in days if day >= today and day not in already_listed_days]
        if not new_days:
            skip_reason = "Date is in the past." if days[-1] < today else "Already in the calendar."
        elif not is_working_day and all(day in public_holidays for day in new_days):
            skip_reason = f"Already a public holiday in {calendar.region}."
        else:
            skip_reason = ""

        return ImportEntry(
            key=(days[0], days[-1]),
            summary=_format_summary(days, name, is_working_day),
            value=[HolidayRow(day, name, is_working_day) for day in new_days],
            skip_reason=skip_reason,
            details={"duration": f"{len(days)} days" if len(days) > 1 else "", "status": status},
            warnings=list(_iter_warnings(row, len(days))),
        )

    return parse_row


def _format_summary(days: Sequence[date], name: str, is_working_day: bool) -> str:
    date_range = f"{days[0]} to {days[-1]}" if len(days) > 1 else str(days[0])
    label = name or "Closed"
    suffix = " (working day)" if is_working_day else ""
    return f"{date_range} {label}{suffix}"


def add_holidays(context: ImportContext, entries: Sequence[Sequence[HolidayRow]]) -> str:
    """Add the imported days to the organisation's existing ones."""
    existing_holidays = Holiday.objects.filter(organisation=context.organisation)
    existing_rows = {
        holiday.day: HolidayRow(holiday.day, holiday.name, holiday.is_working_day) for holiday in existing_holidays
    }
    new_rows = {row.day: row for row in chain.from_iterable(entries) if row.day not in existing_rows}
    rows = [*existing_rows.values(), *new_rows.values()]
    set_calendar(
        context.organisation,
        by=context.by,
        region=context.organisation.holiday_region,
        closed=[(row.day, row.name) for row in rows if not row.is_working_day],
        extra_working_days=[row.day for row in rows if row.is_working_day],
    )
    return "Due dates in business days now take these dates into account."


def export_holidays(context: ImportContext) -> Iterator[Mapping[str, str]]:
    """Yield the organisation's custom days in the import format."""
    for holiday in Holiday.objects.filter(organisation=context.organisation):
        yield {"day": str(holiday.day), "name": holiday.name, "worked": "yes" if holiday.is_working_day else ""}


def _read_days(row: Row, date_order: str) -> LabelledDates:
    """Return every date of a holiday row, and any label after the date, as in “2026-12-25 Christmas”.

    The last day comes from the "until" column, else a range in the "day" column, else the duration. Raises ParseError.
    """
    _require_whole_days(row)
    day_text = row.cells.get("day", "")
    days, trailing_text = parse_date_range(day_text, date_order)
    label = _strip_midnight(trailing_text)
    first_day = days[0]
    if first_day.year > MAX_YEAR:
        raise ParseError(f"{first_day} is too far in the future.")

    if row.cells.get("until"):
        last_day = parse_date(row.cells["until"], date_order)
        if last_day > first_day and MIDNIGHT_RE.fullmatch(row.cells.get("end_time", "")):
            last_day -= timedelta(days=1)  # Outlook ends an all-day event at midnight on the next day
        return LabelledDates(expand_date_range(first_day, last_day, day_text), label)

    duration = row.get_cell("duration")
    is_date_range = len(days) > 1
    if is_date_range or is_null(duration):
        return LabelledDates(days, label)
    day_count = _parse_day_count(row)
    if not day_count:
        raise ParseError(f"Invalid duration: {duration.description}. Enter a whole number of days.")
    last_day = first_day + timedelta(days=day_count - 1)
    return LabelledDates(expand_date_range(first_day, last_day, day_text), label)


def _strip_midnight(text: str) -> str:
    """Remove a leading midnight from the text that follows a date. Raises ParseError for any other time of day."""
    time_text = text.removeprefix("T")  # the ISO 8601 separator
    if not is_time_of_day(time_text):
        return text
    midnight = MIDNIGHT_RE.match(time_text)
    if not midnight:
        raise ParseError(NOT_ALL_DAY_MESSAGE)
    return time_text[midnight.end() :].strip()


def _parse_day_count(row: Row) -> int | None:
    """Return the duration in days, or None if it is not a whole number of days or weeks."""
    duration = row.get_cell("duration")
    match = DURATION_RE.fullmatch(duration.text)
    heading = duration.heading.casefold()
    # The unit can be in the cell, as in "2 weeks", or in the column heading, as in "Duration (hours)".
    is_in_hours_or_minutes = "hour" in heading or "min" in heading
    if match is None or is_in_hours_or_minutes:
        return None
    count = int(match["count"])
    if match["weeks"] or "week" in heading:
        return timedelta(weeks=count).days
    return count


def _require_whole_days(row: Row) -> None:
    """Raise ParseError for a partial day. Without an all-day flag, the start and end times decide."""
    is_all_day = read_flag(row, "all_day")
    if is_all_day is None:
        start = row.cells.get("start_time") or "00:00"
        end = row.cells.get("end_time") or "00:00"
        starts_at_midnight = MIDNIGHT_RE.fullmatch(start)
        ends_at_midnight = MIDNIGHT_RE.fullmatch(end) or END_OF_DAY_RE.fullmatch(end)
        is_all_day = bool(starts_at_midnight and ends_at_midnight)
    if not is_all_day or read_flag(row, "half_day"):
        raise ParseError(NOT_ALL_DAY_MESSAGE)


def _iter_warnings(row: Row, day_count: int) -> Iterator[str]:
    """Yield a warning for each cell of a holiday row that the import ignores. Its dates span `day_count` days."""
    status = row.get_cell("status")
    duration = row.get_cell("duration")
    repeats = row.get_cell("repeats")
    if normalise_heading(status.text) not in CONFIRMED_STATUSES:
        yield f"The status is “{excerpt(status.text)}”. The holiday is treated as confirmed."
    if not is_null(duration) and _parse_day_count(row) != day_count:
        yield f"{duration.description}, which does not match the dates and is ignored."
    occurs_once = is_null(repeats) or parse_boolean(repeats.text) is False
    if not occurs_once:
        yield f"{repeats.description}, but only this occurrence is imported. Add a row for each year."


HOLIDAY_IMPORTER = Importer(
    slug="holidays",
    singular="holiday",
    plural="holidays",
    intro="Import a holiday calendar (.ics) or a table with one date per row.",
    list_title="Working days",
    list_url_name="people:holidays",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    build_row_parser=build_holiday_parser,
    save_rows=add_holidays,
    export_rows=export_holidays,
    max_rows=1000,
    default_columns=("day", "name"),
    accepts_calendars=True,
    has_dates=True,
)

"""Bulk import of holidays from a calendar file or a table."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from itertools import chain

from django.utils import timezone

from apps.accounts.bulk_import.importer import Cells, ImportContext, ImportEntry, Importer, RowParser
from apps.accounts.bulk_import.table import Column
from apps.accounts.models import Holiday
from apps.accounts.on_call.working_days import get_calendar, set_calendar
from apps.accounts.parsing import ParseError
from apps.accounts.parsing.date_ranges import expand_date_range, parse_date_range
from apps.accounts.parsing.datetimes import parse_date
from apps.accounts.parsing.whitespace import excerpt, normalise_whitespace
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may

COLUMNS = (
    Column("day", (
        "date", "start", "start date", "from", "first day", "holiday date", "observed", "datum", "tag", "von", "beginn",
        "fecha", "data", "jour", "date de début", "日付",
    ), required=True),
    Column("until", ("end", "end date", "to", "last day", "bis", "ende", "hasta", "fin", "date de fin", "jusqu'au")),
    Column("name", (
        "holiday", "holiday name", "subject", "title", "summary", "description", "reason", "feiertag", "bezeichnung",
        "anlass", "nombre", "nom", "festivo", "jour férié", "nome", "祝日",
    )),
    Column("worked", ("working day", "gearbeitet")),
)  # fmt: skip
TRUE_VALUES, FALSE_VALUES = (
    frozenset({"yes", "true", "1", "x", "y", "ja", "oui", "sí", "si"}),
    frozenset({"", "no", "false", "0", "n", "nein"}),
)
HolidayRow = tuple[date, str, bool]


def build_holiday_parser(context: ImportContext) -> RowParser:
    """Load the organisation's calendar and return the row parser."""
    calendar, today = get_calendar(context.organisation), timezone.localdate()

    def parse_row(cells: Cells) -> ImportEntry:
        day_text = cells.get("day", "")
        days, name = parse_date_range(day_text, context.date_order)
        if cells.get("until"):
            days = expand_date_range(days[0], parse_date(cells["until"], context.date_order), day_text)
        name, is_working_day = (
            normalise_whitespace(cells.get("name", "") or name),
            _parse_boolean(cells.get("worked", "")),
        )
        if len(name) > 120 or not name.isprintable():
            raise ParseError("The name must be a single line of at most 120 characters.")
        new_days = [
            day
            for day in days
            if day >= today and day not in calendar.closed and day not in calendar.extra_working_days
        ]
        date_range = f"{days[0]} to {days[-1]}" if len(days) > 1 else str(days[0])
        if new_days:
            skip_reason = ""
        else:
            skip_reason = "Date is in the past." if days[-1] < today else "Already in the calendar."
        if (
            new_days
            and not is_working_day
            and calendar.public_holidays is not None
            and all(day in calendar.public_holidays for day in new_days)
        ):
            skip_reason = f"Already a public holiday in {calendar.region}."
        summary = f"{date_range} {name or 'Closed'}{' (working day)' if is_working_day else ''}"
        return ImportEntry((days[0], days[-1]), summary, [(day, name, is_working_day) for day in new_days], skip_reason)

    return parse_row


def add_holidays(context: ImportContext, entries: Sequence[Sequence[HolidayRow]]) -> str:
    """Add the imported days to the organisation's existing ones."""
    existing_holidays = Holiday.objects.filter(organisation=context.organisation)
    days = {holiday.day: (holiday.name, holiday.is_working_day) for holiday in existing_holidays}
    days |= {
        day: (name, is_working_day) for day, name, is_working_day in chain.from_iterable(entries) if day not in days
    }
    set_calendar(
        context.organisation,
        by=context.by,
        region=context.organisation.holiday_region,
        closed=[(day, name) for day, (name, is_working_day) in days.items() if not is_working_day],
        extra_working_days=[day for day, (_, is_working_day) in days.items() if is_working_day],
    )
    return "Due dates in business days now take these dates into account."


def export_holidays(context: ImportContext) -> Iterator[Mapping[str, str]]:
    """Yield the organisation's custom days in the import format."""
    for holiday in Holiday.objects.filter(organisation=context.organisation):
        yield {"day": str(holiday.day), "name": holiday.name, "worked": "yes" if holiday.is_working_day else ""}


def _parse_boolean(cell: str) -> bool:
    normalised = cell.strip().casefold()
    if normalised not in TRUE_VALUES | FALSE_VALUES:
        raise ParseError(f"Invalid value “{excerpt(cell)}” in the Worked column: expected yes or no.")
    return normalised in TRUE_VALUES


HOLIDAY_IMPORTER = Importer(
    slug="holidays",
    singular="holiday",
    plural="holidays",
    intro="Import a holiday calendar (.ics) or a table with one date per row.",
    list_title="Working days",
    list_url_name="accounts:holidays",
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

"""Days off as a list: out of a calendar file or a table."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import date
from itertools import chain

from django.utils import timezone

from apps.accounts.bulk_import.kinds import Asked, Cells, Entry, Judge, Kind
from apps.accounts.bulk_import.table import Column
from apps.accounts.models import Holiday
from apps.accounts.on_call.working_days import calendar_of, set_calendar
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import day_of
from apps.accounts.parsing.day_spans import days_from, days_in
from apps.accounts.parsing.whitespace import one_line, shown
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may

COLUMNS = (
    Column("day", (
        "date", "start", "start date", "from", "first day", "holiday date", "observed", "datum", "tag", "von", "beginn",
        "fecha", "data", "jour", "date de début", "日付",
    ), needed=True),
    Column("until", ("end", "end date", "to", "last day", "bis", "ende", "hasta", "fin", "date de fin", "jusqu'au")),
    Column("name", (
        "holiday", "holiday name", "subject", "title", "summary", "description", "reason", "feiertag", "bezeichnung",
        "anlass", "nombre", "nom", "festivo", "jour férié", "nome", "祝日",
    )),
    Column("worked", ("working day", "gearbeitet")),
)  # fmt: skip
YES, NO = (
    frozenset({"yes", "true", "1", "x", "y", "ja", "oui", "sí", "si"}),
    frozenset({"", "no", "false", "0", "n", "nein"}),
)
Day = tuple[date, str, bool]


def holidays_judged(asked: Asked) -> Judge:
    """Read which days are known; return what a row of the list means."""
    calendar, today = calendar_of(asked.organisation), timezone.localdate()

    def judge(cells: Cells) -> Entry:
        said = cells.get("day", "")
        days, name = days_in(said, asked.order)
        if cells.get("until"):
            days = days_from(days[0], day_of(cells["until"], asked.order), said)
        name, worked = one_line(cells.get("name", "") or name), _yes(cells.get("worked", ""))
        if len(name) > 120 or not name.isprintable():
            raise Unreadable("The name of a day is one line of at most 120 characters.")
        new = [day for day in days if day >= today and day not in calendar.closed and day not in calendar.worked]
        span = f"{days[0]} to {days[-1]}" if len(days) > 1 else str(days[0])
        known = "" if new else "Is over." if days[-1] < today else "Is known already."
        if new and not worked and calendar.public is not None and all(day in calendar.public for day in new):
            known = f"Is a public holiday of {calendar.region} already."
        says = f"{span} {name or 'Closed'}{', worked all the same' if worked else ''}"
        return Entry((days[0], days[-1]), says, [(day, name, worked) for day in new], known)

    return judge


def add_holidays(asked: Asked, found: Sequence[Sequence[Day]]) -> str:
    """Put the days beside those that are kept already."""
    here = Holiday.objects.filter(organisation=asked.organisation)
    days = {one.day: (one.name, one.worked) for one in here}
    days |= {day: (name, worked) for day, name, worked in chain.from_iterable(found) if day not in days}
    set_calendar(
        asked.organisation,
        by=asked.by,
        region=asked.organisation.holidays_of,
        closed=[(day, name) for day, (name, worked) in days.items() if not worked],
        worked=[day for day, (_, worked) in days.items() if worked],
    )
    return "What is due in business days counts them from now on."


def holidays_kept(asked: Asked) -> Iterator[Mapping[str, str]]:
    """Yield the organisation's own days, as the same list."""
    for one in Holiday.objects.filter(organisation=asked.organisation):
        yield {"day": str(one.day), "name": one.name, "worked": "yes" if one.worked else ""}


def _yes(cell: str) -> bool:
    word = cell.strip().casefold()
    if word not in YES | NO:
        raise Unreadable(f"“{shown(cell)}” under Worked is neither yes nor no.")
    return word in YES


HOLIDAYS = Kind(
    slug="holidays",
    one="holiday",
    many="holidays",
    lead="A calendar file (.ics) of your country, school or company, or a table with a day in each row.",
    place="Working days",
    back="accounts:holidays",
    columns=COLUMNS,
    may=lambda by: may(by, ADMINISTER),
    judging=holidays_judged,
    keep=add_holidays,
    kept=holidays_kept,
    most=1000,
    alone=("day", "name"),
    takes_calendars=True,
    has_days=True,
)

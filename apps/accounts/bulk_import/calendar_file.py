"""Reads the whole days of a calendar file (RFC 5545), as calendar programs and authorities publish holidays. Pure."""

from __future__ import annotations

import re
from calendar import isleap
from collections.abc import Iterator, Sequence
from datetime import date, timedelta

from apps.accounts.bulk_import.table import Row, Table
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import day_of
from apps.accounts.parsing.whitespace import one_line

PROPERTY = re.compile(
    r'([A-Za-z0-9-]+)((?:;[A-Za-z0-9-]+=(?:"[^"]*"|[^";:,]*)(?:,(?:"[^"]*"|[^";:,]*))*)*):(.*)', re.DOTALL
)
MIDNIGHT = re.compile(r"(?<=\d{8})T000000$")  # how some programs end and begin a whole day
ESCAPE = re.compile(r"\\(.)", re.DOTALL)
YEARS = 3  # how far a day that comes every year is written out
NOT_A_DAY = "It is at a time of the day, not a whole day off."


def is_calendar(text: str) -> bool:
    """Say whether a text is a calendar file."""
    return text.lstrip()[:15].upper() == "BEGIN:VCALENDAR"


def read_calendar(text: str, today: date) -> Table:
    """Return a row for each whole day of a calendar: `day`, `until` and `name`. What was called off is left out."""
    rows = [row for line, event in _events(text) for row in _rows(line, event, today)]
    if not rows:
        raise Unreadable("The calendar holds no day.")
    return Table(tuple(rows))


def _events(text: str) -> Iterator[tuple[int, dict[str, tuple[str, str]]]]:
    """Yield each event with its line: its properties in capitals, as their parameters and their value."""
    held: dict[str, tuple[str, str]] = {}
    began = inner = 0
    for number, line in _unfolded(text):
        found = PROPERTY.fullmatch(line)
        name, parameters, value = (found[1].upper(), found[2].upper(), found[3]) if found else ("", "", "")
        if name == "BEGIN" and value.strip().upper() == "VEVENT":
            began, held, inner = number, {}, 0
        elif name == "END" and value.strip().upper() == "VEVENT" and began:
            yield began, held
            began = 0
        elif name in ("BEGIN", "END"):
            inner += 1 if name == "BEGIN" else -1  # an alarm within the event has properties of its own
        elif began and name and not inner:
            held.setdefault(name, (parameters, value))


def _unfolded(text: str) -> Iterator[tuple[int, str]]:
    """Yield whole lines: one that begins with a blank goes on from the one before."""
    whole, began = "", 1
    for number, line in enumerate(text.split("\n"), 1):
        if line[:1] in (" ", "\t"):
            whole += line[1:]
            continue
        if whole:
            yield began, whole
        whole, began = line, number
    if whole:
        yield began, whole


def _rows(line: int, event: dict[str, tuple[str, str]], today: date) -> Sequence[Row]:
    """Return the row of an event; one that comes every year has a row for each of the next years."""
    name = one_line(ESCAPE.sub(lambda found: " " if found[1] in "nN" else found[1], event.get("SUMMARY", ("", ""))[1]))
    start, end = (MIDNIGHT.sub("", event.get(one, ("", ""))[1].strip()) for one in ("DTSTART", "DTEND"))
    cells = {"day": start, "until": "", "name": name}
    if event.get("STATUS", ("", ""))[1].strip().upper() == "CANCELLED":
        return ()
    if not re.fullmatch(r"\d{8}", start) or (end and not re.fullmatch(r"\d{8}", end)):
        return (Row(line, cells, NOT_A_DAY),)
    try:
        first = day_of(start)
        last = max(first, day_of(end) - timedelta(days=1)) if end else first
    except Unreadable as problem:
        return (Row(line, cells, str(problem)),)
    if (rule := event.get("RRULE", ("", ""))[1].strip().upper()) == "":
        return (_days(line, first, last, name),)
    if not re.fullmatch(r"FREQ=YEARLY(?:;(?:INTERVAL=1|WKST=\w\w|BYMONTH=\d+|BYMONTHDAY=\d+))*", rule):
        return (Row(line, cells, "It repeats by a rule that is not read here. List its days one by one."),)
    years = range(max(today.year, first.year), today.year + YEARS)
    again = [first.replace(year=year) for year in years if (first.month, first.day) != (2, 29) or isleap(year)]
    return [_days(line, day, day + (last - first), name) for day in again]


def _days(line: int, first: date, last: date, name: str) -> Row:
    return Row(line, {"day": str(first), "until": str(last) if last > first else "", "name": name})

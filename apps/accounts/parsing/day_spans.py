"""Days off as people list them: “2026-12-24 Office closed”, “24.12.2026 - 02.01.2027, Christmas break”."""

from __future__ import annotations

import re
from datetime import date, timedelta

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import leading_day
from apps.accounts.parsing.whitespace import one_line, shown

LONGEST = 366
UNTIL = re.compile(r" ?(?:-|–|—|\.\.\.?|…|→| to | until | till | through ) ?")


def days_in(line: str, order: str = "") -> tuple[list[date], str]:
    """Return every day that a line names, by itself or from the first to the last, and what is said of them.

    Raises Unreadable.
    """
    first, rest = leading_day(line, order)
    last = first
    if (until := UNTIL.match(rest)) and rest[until.end() :][:1].isdecimal():
        last, rest = leading_day(rest[until.end() :], order)
    return days_from(first, last, line), one_line(rest).strip(" ,;:-–—")


def days_from(first: date, last: date, said: str) -> list[date]:
    """Return the days from the first to the last. Raises Unreadable where they do not follow each other."""
    if last < first:
        raise Unreadable(f"“{shown(said)}” ends before it begins.")
    if (last - first).days >= LONGEST:
        raise Unreadable(f"“{shown(said)}” is longer than a year. Write at most {LONGEST} days.")
    return [first + timedelta(days=number) for number in range((last - first).days + 1)]

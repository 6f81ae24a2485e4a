"""Parses labelled dates and ranges: “2026-12-24 Office closed”, “24.12.2026 - 02.01.2027, Christmas break”."""

from __future__ import annotations

import re
from datetime import date, timedelta
from typing import NamedTuple

from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import parse_leading_date
from apps.core.parsing.whitespace import excerpt, normalise_whitespace

MAX_RANGE_DAYS = 366
RANGE_SEPARATOR_RE = re.compile(r" ?(?:-|–|—|\.\.\.?|…|→| to | until | till | through ) ?")


class LabelledDates(NamedTuple):
    days: list[date]
    label: str


def parse_date_range(line: str, date_order: str = "") -> LabelledDates:
    """Return the dates of the single day or range that starts the line, and the label after it. Raises ParseError."""
    first_day, remainder = parse_leading_date(line, date_order)
    last_day = first_day
    if separator := RANGE_SEPARATOR_RE.match(remainder):
        after_separator = remainder[separator.end() :]
        if after_separator[:1].isdecimal():  # otherwise the separator introduces the label, not an end date
            last_day, remainder = parse_leading_date(after_separator, date_order)
    label = normalise_whitespace(remainder).strip(" ,;:-–—")
    return LabelledDates(expand_date_range(first_day, last_day, line), label)


def expand_date_range(first_day: date, last_day: date, source_text: str) -> list[date]:
    """Return every date of an inclusive range. Raises ParseError if it is reversed or too long."""
    if last_day < first_day:
        raise ParseError(f"Invalid date range “{excerpt(source_text)}”: the end date is before the start date.")
    if (last_day - first_day).days >= MAX_RANGE_DAYS:
        raise ParseError(f"Invalid date range “{excerpt(source_text)}”: the maximum length is {MAX_RANGE_DAYS} days.")
    return [first_day + timedelta(days=offset) for offset in range((last_day - first_day).days + 1)]

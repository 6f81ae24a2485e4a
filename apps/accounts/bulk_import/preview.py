"""What would be made of a list: what is new, what is known already, and why a row cannot be read."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.bulk_import.calendar_file import is_calendar, read_calendar
from apps.accounts.bulk_import.kinds import Asked, Entry, Judge, Kind
from apps.accounts.bulk_import.table import Row, Table, read_table, text_of
from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.datetimes import TwoDays, order_in
from apps.timeline.exceptions import Refused, Unacceptable


@dataclass(frozen=True)
class Judged:
    """A row, and what it means or why it cannot be read."""

    row: Row
    entry: Entry | None = None
    wrong: str = ""


@dataclass(frozen=True)
class Preview:
    """Every row of a list, judged. `unclear_days`: some of them need to know whether the day or the month is first."""

    kind: Kind
    text: str
    rows: Sequence[Judged]
    notes: Sequence[str]
    unclear_days: bool = False

    @property
    def new(self) -> list[Judged]:
        """Rows of which something is made."""
        return [one for one in self.rows if one.entry and not one.entry.known]

    @property
    def known(self) -> list[Judged]:
        """Rows of which nothing has to be made."""
        return [one for one in self.rows if one.entry and one.entry.known]

    @property
    def wrong(self) -> list[Judged]:
        """Rows that cannot be read."""
        return [one for one in self.rows if one.wrong]

    @property
    def seal(self) -> str:
        """What tells the text that was judged from another one."""
        return seal_of(self.text)


def look(kind: Kind, asked: Asked, data: bytes) -> Preview:
    """Return what a list would make. Nothing is kept or sent. Raises Forbidden, or Unacceptable for what is no list."""
    kind.may(asked.by).or_refuse()
    try:
        text, note = text_of(data)
        if not text.strip():
            raise Unreadable("The list is empty.")
        table = _table(kind, text)
        if len(table.rows) > kind.most:
            raise Unreadable(f"The list has {len(table.rows)} rows, and {kind.most} are read at once. Split it.")
    except Unreadable as problem:
        raise Unacceptable(f"{problem} Nothing was changed.", code="unreadable_list", field="text") from None
    rows, unclear = _all_judged(kind, asked, table)
    notes = [note, *table.notes]
    if unclear and (order := order_in(cell for row in table.rows for cell in row.cells.values())):
        rows, unclear = _all_judged(kind, replace(asked, chosen={**asked.chosen, "dates": order}), table)
        notes.append(f"In its days the {order} comes first, as some of them show.")
    return Preview(kind, text, rows, tuple(filter(None, notes)), unclear)


def bring(preview: Preview, asked: Asked) -> str:
    """Make what is new and return what follows from it. Raises what the deeds refuse, with how far it came.

    It is done in portions: a long transaction would hold up every vote and every freeze of the organisation.
    """
    kind, values = preview.kind, [one.entry.value for one in preview.new if one.entry]
    told = [""]
    for start in range(0, len(values), kind.at_once):
        try:
            with transaction.atomic():
                told.append(kind.keep(asked, values[start : start + kind.at_once]))
        except Refused as refusal:
            if not start:
                raise
            so_far = f"{start} of {kind.count(len(values))} were added; bring the list again for the others."
            raise Refused(f"{refusal.message} {so_far}", code=refusal.code, added=start) from refusal
    return max(told, key=len)  # some portions have more to tell


def seal_of(text: str) -> str:
    """Return a hash of a text, whichever line ends a browser gives it."""
    return hashlib.sha256("\n".join(text.split("\r\n")).strip().encode()).hexdigest()[:16]


def _table(kind: Kind, text: str) -> Table:
    if kind.takes_calendars and is_calendar(text):
        return read_calendar(text, timezone.localdate())
    return read_table(text, kind.columns, kind.alone)


def _all_judged(kind: Kind, asked: Asked, table: Table) -> tuple[list[Judged], bool]:
    """Return every row with its meaning, and whether one holds a day that can be read in two ways."""
    judge, unclear = kind.judging(asked), False
    seen: dict[Any, int] = {}
    rows = []
    for row in table.rows:
        try:
            rows.append(_judged(row, judge, seen))
        except (Unreadable, Refused) as problem:
            unclear = unclear or isinstance(problem, TwoDays)
            rows.append(Judged(row, wrong=str(problem)))
    return rows, unclear


def _judged(row: Row, judge: Judge, seen: dict[Any, int]) -> Judged:
    if row.wrong:
        return Judged(row, wrong=row.wrong)
    entry = judge(row.cells)
    first = seen.setdefault(entry.key, row.line)
    if first != row.line and not entry.known:
        entry = Entry(entry.key, entry.says, known=f"Stands on line {first} already.")
    return Judged(row, entry)

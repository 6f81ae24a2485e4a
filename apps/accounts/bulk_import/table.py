"""Reads a table as spreadsheets save and people paste it: any separator, encoding and order of columns. Pure."""

from __future__ import annotations

import csv
import io
import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.parsing import Unreadable
from apps.accounts.parsing.whitespace import one_line, shown
from apps.accounts.rest_api.csv_files import as_typed

LARGEST_KB = 512
SEPARATORS = (",", ";", "\t", "|")
HEADING_WITHIN = 10  # rows: above the headings may stand a title
WORKBOOKS = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
FENCE = re.compile(r"^```+[ \t]*\w*[ \t]*$", re.MULTILINE)  # around a table that is copied out of a document
Lines = list[tuple[int, list[str]]]  # the line on which each row begins, and its cells
SAVE_AS_CSV = "This is a workbook, not a list. Save it as CSV, or copy its cells and paste them."


@dataclass(frozen=True)
class Column:
    """What a column holds: its name, and other headings under which spreadsheets and systems know it."""

    name: str
    also: tuple[str, ...] = ()
    needed: bool = False

    @property
    def title(self) -> str:
        """Its heading in words."""
        return self.name.replace("_", " ").capitalize()


@dataclass(frozen=True)
class Row:
    """One row: the line on which it begins, its cells by the names of columns, and why it cannot be read."""

    line: int
    cells: Mapping[str, str]
    wrong: str = ""

    @property
    def text(self) -> str:
        """What stands there, in short."""
        return shown(", ".join(filter(None, self.cells.values())))


@dataclass(frozen=True)
class Table:
    """The rows that hold something, and what whoever brought the list should know."""

    rows: tuple[Row, ...]
    notes: tuple[str, ...] = ()


def text_of(data: bytes) -> tuple[str, str]:
    """Return the text of a file, and a note where its encoding had to be guessed. Raises Unreadable."""
    if len(data) > LARGEST_KB * 1024:
        raise Unreadable(f"The list is larger than {LARGEST_KB} KB. Split it.")
    if data.startswith(WORKBOOKS):
        raise Unreadable(SAVE_AS_CSV)
    note = ""
    try:
        text = data.decode("utf-16" if data.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig")
    except UnicodeDecodeError:
        text = data.decode("cp1252", "replace")
        note = "The file is not in UTF-8. It was read as western Windows writes: look whether the names are right."
    if "\0" in text:
        raise Unreadable("This is not a text. Save the list as CSV.")
    text = text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")
    return FENCE.sub("", text), note


def read_table(text: str, columns: Sequence[Column], alone: Sequence[str] = ()) -> Table:
    """Return the rows of a table under the names of `columns`. Without headings, `alone` names its columns in order.

    Raises Unreadable where the columns cannot be told apart.
    """
    said, text = _said_separator(text)
    found = [_parsed(text, separator) for separator in ((said,) if said else SEPARATORS)]
    headings = {_compared(word): one.name for one in reversed(columns) for word in (*reversed(one.also), one.name)}
    best, problem = max(found, key=lambda parsed: _heading(parsed[0], headings)[1])
    place, score = _heading(best, headings)
    if score and problem:
        raise problem
    if not score:
        return _without_headings([rows for rows, wrong in found if not wrong], columns, alone)
    named, unused = _named(best[place][1], headings)
    if missing := [one.title for one in columns if one.needed and one.name not in named]:
        there = ", ".join(f"“{shown(cell)}”" for cell in best[place][1] if cell)
        raise Unreadable(f"The list has no column {' and no column '.join(missing)}. Its columns are {there}.")
    rows = tuple(_row(line, cells, named) for line, cells in best[place + 1 :] if cells != best[place][1])
    return Table(rows, (f"Not used: {', '.join(unused)}.",) if unused else ())


def _said_separator(text: str) -> tuple[str, str]:
    """Return what the first line says of the separator, as Excel writes it, and the rest with its lines in place."""
    found = re.match(r"\s*sep=(.)\n", text, re.IGNORECASE)
    return (found[1], "\n" * found[0].count("\n") + text[found.end() :]) if found else ("", text)


def _parsed(text: str, separator: str) -> tuple[Lines, Unreadable | None]:
    """Return the rows that are not empty, with their lines, and what is wrong with the one after them."""
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=True, skipinitialspace=True)
    rows: Lines = []
    line = 1
    try:
        for cells in reader:
            cells = [as_typed(cell.strip()) for cell in cells]
            if any(cells):
                rows.append((line, cells))
            line = reader.line_num + 1
    except csv.Error:
        told = f"In the row on line {line} a quotation mark is not closed, or stands within a text."
        return rows, Unreadable(told)
    return rows, None


def _heading(rows: Lines, headings: Mapping[str, str]) -> tuple[int, int]:
    """Return which row holds the headings, and how many of them are known."""
    scores = [len({headings[_compared(cell)] for cell in cells if _compared(cell) in headings})
              for _, cells in rows[:HEADING_WITHIN]]  # fmt: skip
    return (scores.index(max(scores)), max(scores)) if scores else (0, 0)


def _named(cells: Sequence[str], headings: Mapping[str, str]) -> tuple[list[str], list[str]]:
    """Return the name of each column, empty for one that is not used, and the headings of those."""
    names: list[str] = []
    for cell in cells:
        name = headings.get(_compared(cell), "")
        names.append("" if name in names else name)
    return names, [shown(cell) for cell, name in zip(cells, names, strict=True) if cell and not name]


def _row(line: int, cells: Sequence[str], names: Sequence[str]) -> Row:
    held = {name: cell for name, cell in zip(names, cells, strict=False) if name}
    if any(cells[len(names) :]):
        return Row(line, held, "It has more cells than there are columns. Put a text with a separator in quotes.")
    return Row(line, held)


def _without_headings(whole: Sequence[Lines], columns: Sequence[Column], alone: Sequence[str]) -> Table:
    """Return the rows of a list that is no wider than what `alone` names; one long row is a list on its side."""
    found = [[(line, _filled(cells)) for line, cells in rows] for rows in whole]
    if alone and (aside := next((rows for rows in found if len(rows) == 1 and len(rows[0][1]) > len(alone)), None)):
        found = [[(aside[0][0], [cell]) for cell in aside[0][1] if cell]]
    widths = [max((len(cells) for _, cells in rows), default=0) for rows in found]
    widest = max((width for width in widths if width <= len(alone)), default=0)
    if not widest:
        titles = ", ".join(one.title for one in columns)
        raise Unreadable(f"The first row does not name the columns. Write them above the list: {titles}.")
    return Table(tuple(_row(line, cells, alone) for line, cells in found[widths.index(widest)]))


def _filled(cells: Sequence[str]) -> list[str]:
    """Return the cells up to the last that holds something."""
    last = max((place for place, cell in enumerate(cells, 1) if cell), default=0)
    return list(cells[:last])


def _compared(heading: str) -> str:
    """Return a heading as it is compared: “E-Mail Address [Required]” is emailaddress, “Téléphone” telephone."""
    plain = unicodedata.normalize("NFKD", re.sub(r"[\[(][^\[\](){}]*[\])]", "", one_line(heading).casefold()))
    return re.sub(r"[\W_]+", "", "".join(sign for sign in plain if not unicodedata.combining(sign)))

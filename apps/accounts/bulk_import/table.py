"""Parses CSV files and pasted spreadsheet cells with any separator, encoding and column order. No I/O."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from apps.accounts.bulk_import.columns import Column, count_known_columns, get_cell, select_positions
from apps.core.csv_files import unescape_cell
from apps.core.parsing import ParseError
from apps.core.parsing.whitespace import excerpt, normalise_whitespace

MAX_SIZE_KB = 512
SEPARATORS = (",", ";", "\t", "|")
SEPARATOR_RE = re.compile(r"[;\t|]|,(?! )")  # a comma followed by a space is punctuation, as in “Acme, Inc.”
DECLARED_SEPARATOR_RE = re.compile(r"\s*sep=(?P<separator>.)\n", re.IGNORECASE)  # written by Excel
MAX_COLUMNS = 1000
MAX_HEADER_SEARCH_ROWS = 10  # a title may precede the header row
WORKBOOK_SIGNATURES = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
CODE_FENCE_RE = re.compile(r"^```+[ \t]*\w*[ \t]*$", re.MULTILINE)  # Markdown fence around a pasted table
TOTAL_LABEL_RE = re.compile(
    r"(?:(?:grand |sub[- ]?)?totals?|total général|totale|totaal|sum|count|summe|gesamt(?:summe)?|合計)"
    r"(?: (?:clients|customers|users|people|deployments|releases|days|rows|records))?"
    r"(?: ?[:(=]? ?[\d.,]{1,20}(?: [a-z]{1,20})?\)?| ?:)?",
    re.IGNORECASE,
)
SAVE_AS_CSV_MESSAGE = "Spreadsheet files are not supported. Save the file as CSV, or copy and paste its cells."


@dataclass(frozen=True)
class Cell:
    """A cell and the heading above it, as written in the file."""

    heading: str = ""
    text: str = ""

    @property
    def description(self) -> str:
        """The cell for use in a message: “Status” is “Suspended”."""
        return f"“{self.heading}” is “{excerpt(self.text)}”"


@dataclass(frozen=True)
class Row:
    """A row with its starting line number and its values by column name.

    `sources` has every cell that was selected for a column, in order of preference. A row with an `error` or a
    `skip_reason` is not passed to the importer.
    """

    line_number: int
    cells: Mapping[str, str]
    error: str = ""
    skip_reason: str = ""
    sources: Mapping[str, Sequence[Cell]] = field(default_factory=dict)

    @property
    def text(self) -> str:
        """A truncated preview of the cells."""
        return excerpt(", ".join(filter(None, self.cells.values())))

    def get_cell(self, name: str) -> Cell:
        """Return the cell that supplied a column's value. Its heading is empty if the table has no such column."""
        sources = self.sources.get(name) or [Cell(text=self.cells.get(name, ""))]
        return next((cell for cell in sources if cell.text), sources[0])


@dataclass(frozen=True)
class Table:
    """The non-empty rows of a table, notes for the user, and the headings that were read for each column."""

    rows: tuple[Row, ...]
    notes: tuple[str, ...] = ()
    headings: Mapping[str, Sequence[str]] = field(default_factory=dict)


class DecodedText(NamedTuple):
    text: str
    note: str  # empty unless the encoding had to be guessed


class RawRow(NamedTuple):
    """A non-empty row whose cells are not yet assigned to columns."""

    line_number: int
    cells: list[str]


class SplitText(NamedTuple):
    """The rows that one separator yields, and the error that stopped parsing, if any."""

    rows: list[RawRow]
    error: ParseError | None


class HeaderMatch(NamedTuple):
    row_index: int
    known_heading_count: int


def decode_content(content: bytes) -> DecodedText:
    """Decode an uploaded file. Raises ParseError."""
    if len(content) > MAX_SIZE_KB * 1024:
        raise ParseError(f"The data exceeds the {MAX_SIZE_KB} KB limit. Split it into smaller imports.")
    if content.startswith(WORKBOOK_SIGNATURES):
        raise ParseError(SAVE_AS_CSV_MESSAGE)
    note = ""
    try:
        text = content.decode("utf-16" if content.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig")
    except UnicodeDecodeError:
        text = content.decode("cp1252", "replace")
        note = "The file is not valid UTF-8 and was read as Windows-1252. Check that names are displayed correctly."
    if "\0" in text:
        raise ParseError("The file is not a text file. Save it as CSV.")
    text = text.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")
    return DecodedText(CODE_FENCE_RE.sub("", text), note)


def parse_table(
    text: str, columns: Sequence[Column], default_columns: Sequence[str] = (), max_rows: int = 1000
) -> Table:
    """Parse a table into rows keyed by the names of `columns`.

    Without a header row, `default_columns` gives the column order. Raises ParseError if the columns cannot be
    identified, or if there are more than `max_rows` rows.
    """
    separators: Sequence[str] = SEPARATORS
    if declaration := DECLARED_SEPARATOR_RE.match(text):
        separators = [declaration["separator"]]
        text = "\n" * declaration[0].count("\n") + text[declaration.end() :]  # preserves the line numbers
    candidates = [_parse_rows(text, separator) for separator in separators]
    # The right separator is the one that yields the most recognised headings.
    best = max(candidates, key=lambda candidate: _find_header_row(candidate.rows, columns).known_heading_count)
    header = _find_header_row(best.rows, columns)
    if not header.known_heading_count:
        readable = [candidate.rows for candidate in candidates if not candidate.error]
        return _parse_headerless(readable, columns, default_columns, max_rows)
    if best.error:
        raise best.error
    return _parse_with_header(best.rows, header.row_index, columns, max_rows)


def require_max_rows(count: int, max_rows: int) -> None:
    """Raise ParseError if there are too many rows."""
    if count > max_rows:
        raise ParseError(f"Too many rows: {count} (maximum {max_rows}). Split the data into smaller imports.")


def _parse_rows(text: str, separator: str) -> SplitText:
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=True, skipinitialspace=True)
    rows: list[RawRow] = []
    line_number = 1
    try:
        for cells in reader:
            cells = [unescape_cell(cell.strip()) for cell in cells]
            if any(cells):
                rows.append(RawRow(line_number, cells))
            line_number = reader.line_num + 1
    except csv.Error:
        message = f"Line {line_number} has an unclosed or misplaced quotation mark."
        return SplitText(rows, ParseError(message))
    return SplitText(rows, None)


def _find_header_row(rows: list[RawRow], columns: Sequence[Column]) -> HeaderMatch:
    # Qualifiers do not count, because their headings are also common values, such as “Active”.
    main_columns = [column for column in columns if not column.qualifier]
    scores = [count_known_columns(cells[:MAX_COLUMNS], main_columns) for _, cells in rows[:MAX_HEADER_SEARCH_ROWS]]
    return HeaderMatch(scores.index(max(scores)), max(scores)) if scores else HeaderMatch(0, 0)


def _parse_with_header(all_rows: list[RawRow], header_index: int, columns: Sequence[Column], max_rows: int) -> Table:
    header = all_rows[header_index].cells
    body = [row for row in all_rows[header_index + 1 :] if row.cells != header]
    require_max_rows(len(body), max_rows)
    if len(_strip_trailing_blanks(header)) > MAX_COLUMNS:
        raise ParseError(f"The table has more than {MAX_COLUMNS} columns. Remove the ones that are not needed.")
    positions = select_positions(header, [cells for _, cells in body if not _is_total_row(cells)], columns)
    headings = [normalise_whitespace(cell) for cell in header]
    if missing := [column.title for column in columns if column.required and column.name not in positions]:
        present_headings = ", ".join(f"“{excerpt(heading)}”" for heading in headings if heading)
        raise ParseError(f"Missing required columns: {', '.join(missing)}. Columns found: {present_headings}.")
    used_positions = {position for selected in positions.values() for position in selected}
    notes = []
    if ignored := [heading for position, heading in enumerate(headings) if heading and position not in used_positions]:
        notes.append(f"Ignored columns: {', '.join(map(excerpt, ignored))}.")
    if preamble := [f"“{excerpt(' '.join(cells))}”" for _, cells in all_rows[:header_index]]:
        notes.append(f"Ignored lines above the header: {', '.join(preamble)}.")
    return Table(
        tuple(_build_row(line_number, cells, headings, positions) for line_number, cells in body),
        tuple(notes),
        {name: [headings[position] for position in selected] for name, selected in positions.items()},
    )


def _build_row(
    line_number: int, cells: Sequence[str], headings: Sequence[str], positions: Mapping[str, Sequence[int]]
) -> Row:
    sources = {
        name: [Cell(headings[position], get_cell(cells, position)) for position in selected]
        for name, selected in positions.items()
    }
    values = {name: next((cell.text for cell in selected if cell.text), "") for name, selected in sources.items()}
    main_value = next(iter(values.values()), "")
    if _is_total_row(cells) or _is_total_label(main_value):
        return Row(line_number, {"total": ", ".join(filter(None, cells))}, skip_reason="Looks like a total row.")
    error = ""
    if any(cells[len(headings) :]):
        error = "This row has more cells than there are columns. Quote any value that contains the separator."
    return Row(line_number, values, error, sources=sources)


def _is_total_row(cells: Sequence[str]) -> bool:
    """Return whether the row is a label such as “Total” followed only by amounts."""
    label, *amounts = filter(None, cells)
    return _is_total_label(label) and all(
        "@" not in cell and (any(map(str.isdigit, cell)) or not any(map(str.isalpha, cell))) for cell in amounts
    )


def _is_total_label(cell: str) -> bool:
    return bool(TOTAL_LABEL_RE.fullmatch(normalise_whitespace(cell)))


def _parse_headerless(
    parsed_candidates: Sequence[list[RawRow]], columns: Sequence[Column], default_columns: Sequence[str], max_rows: int
) -> Table:
    """Parse a table that has no header and fits `default_columns`. A single wider row is transposed."""
    candidates = [
        [RawRow(line_number, _strip_trailing_blanks(cells)) for line_number, cells in rows]
        for rows in parsed_candidates
    ]
    single_row = next(
        (rows[0] for rows in candidates if len(rows) == 1 and len(rows[0].cells) > len(default_columns)), None
    )
    if default_columns and single_row:
        candidates = [[RawRow(single_row.line_number, [cell]) for cell in single_row.cells if cell]]
    # There is one candidate per separator. Use the one with the most columns that still fits `default_columns`.
    widths = [max((len(cells) for _, cells in rows), default=0) for rows in candidates]
    widest = max((width for width in widths if width <= len(default_columns)), default=0)
    rows = candidates[widths.index(widest)] if widest else []
    if not rows or _has_unsplit_columns(rows):
        titles = ", ".join(column.title for column in columns if not column.qualifier)
        raise ParseError(f"No header row found. Add a first row with the column names: {titles}.")
    positions = {name: [position] for position, name in enumerate(default_columns)}
    require_max_rows(len(rows), max_rows)
    return Table(
        tuple(_build_row(line_number, cells, default_columns, positions) for line_number, cells in rows),
        (f"No header row found. Every line is read as: {', '.join(default_columns)}.",),
    )


def _has_unsplit_columns(rows: list[RawRow]) -> bool:
    """Return whether several rows were read as one cell each although every one of them contains a separator."""
    return len(rows) > 1 and all(len(cells) == 1 and SEPARATOR_RE.search(cells[0]) for _, cells in rows)


def _strip_trailing_blanks(cells: Sequence[str]) -> list[str]:
    last_position = max((position for position, cell in enumerate(cells, 1) if cell), default=0)
    return list(cells[:last_position])

"""Parses CSV files and pasted spreadsheet cells with any separator and column order. No I/O."""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain
from typing import NamedTuple

from apps.core.csv_files import unescape_cell
from apps.core.parsing import ParseError
from apps.core.parsing.uploads import decode_upload
from apps.core.parsing.whitespace import excerpt, normalise_whitespace
from apps.web.bulk_import.columns import Column, count_known_columns, get_cell, select_positions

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


def decode_content(content: bytes) -> str:
    """Decode an uploaded file. Raises ParseError."""
    if len(content) > MAX_SIZE_KB * 1024:
        raise ParseError(f"The data exceeds the {MAX_SIZE_KB} KB limit. Split it into smaller imports.")
    if content.startswith(WORKBOOK_SIGNATURES):
        raise ParseError(SAVE_AS_CSV_MESSAGE)
    text = decode_upload(content).removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")
    return CODE_FENCE_RE.sub("", text)  # pasted data may be wrapped in a Markdown code block


def parse_table(
    text: str, columns: Sequence[Column], default_columns: Sequence[str] = (), max_rows: int = 1000
) -> Table:
    """Parse a table into rows keyed by the names of `columns`.

    Without a header row, `default_columns` gives the column order. Raises ParseError if the columns cannot be
    identified, or if there are more than `max_rows` rows.
    """
    separators: Sequence[str] = SEPARATORS
    if declaration := DECLARED_SEPARATOR_RE.match(text):  # Excel's leading “sep=;” line
        separators = [declaration["separator"]]
        blank_lines = "\n" * declaration.group().count("\n")
        text = blank_lines + text[declaration.end() :]  # blanking the declaration preserves the line numbers

    splits = [_parse_rows(text, separator) for separator in separators]
    # The right separator is the one that yields the most recognised headings.
    best_split = max(splits, key=lambda candidate: _find_header_row(candidate.rows, columns).known_heading_count)
    header = _find_header_row(best_split.rows, columns)
    if not header.known_heading_count:
        rows_per_separator = [candidate.rows for candidate in splits if not candidate.error]
        return _parse_headerless(rows_per_separator, columns, default_columns, max_rows)
    if best_split.error:
        raise best_split.error
    return _parse_with_header(best_split.rows, header.row_index, columns, max_rows)


def require_max_rows(count: int, max_rows: int) -> None:
    if count > max_rows:
        raise ParseError(f"Too many rows: {count} (maximum {max_rows}). Split the data into smaller imports.")


def _parse_rows(text: str, separator: str) -> SplitText:
    """Split CSV text into non-empty rows. On a quoting error, return the rows before it along with the error."""
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=True, skipinitialspace=True)
    rows: list[RawRow] = []
    line_number = 1
    try:
        for raw_cells in reader:
            cells = [unescape_cell(cell.strip()) for cell in raw_cells]
            if any(cells):
                rows.append(RawRow(line_number, cells))
            line_number = reader.line_num + 1
    except csv.Error:
        message = f"Line {line_number} has an unclosed or misplaced quotation mark."
        return SplitText(rows, ParseError(message))
    return SplitText(rows, None)


def _find_header_row(rows: list[RawRow], columns: Sequence[Column]) -> HeaderMatch:
    """Find the leading row that names the most columns."""
    # Ignore auxiliary (qualifier) columns, because their headings, such as “Active”, also occur as cell values.
    main_columns = [column for column in columns if not column.qualifier]
    best = HeaderMatch(row_index=0, known_heading_count=0)
    for index, row in enumerate(rows[:MAX_HEADER_SEARCH_ROWS]):
        count = count_known_columns(row.cells[:MAX_COLUMNS], main_columns)
        if count > best.known_heading_count:
            best = HeaderMatch(index, count)
    return best


def _parse_with_header(all_rows: list[RawRow], header_index: int, columns: Sequence[Column], max_rows: int) -> Table:
    """Parse the rows below the header, skipping repetitions of it. Raises ParseError."""
    header = all_rows[header_index].cells
    body = [row for row in all_rows[header_index + 1 :] if row.cells != header]
    require_max_rows(len(body), max_rows)
    if len(_strip_trailing_blanks(header)) > MAX_COLUMNS:
        raise ParseError(f"The table has more than {MAX_COLUMNS} columns. Remove the ones that are not needed.")

    data_rows = [row.cells for row in body if not _is_total_row(row.cells)]
    positions_by_column = select_positions(header, data_rows, columns)
    headings = [normalise_whitespace(cell) for cell in header]
    missing = [column.title for column in columns if column.required and column.name not in positions_by_column]
    if missing:
        present_headings = ", ".join(f"“{excerpt(heading)}”" for heading in headings if heading)
        raise ParseError(f"Missing required columns: {', '.join(missing)}. Columns found: {present_headings}.")

    notes = _describe_ignored_content(headings, positions_by_column, rows_above_header=all_rows[:header_index])
    rows = tuple(_build_row(row.line_number, row.cells, headings, positions_by_column) for row in body)
    headings_by_column = {}
    for name, column_positions in positions_by_column.items():
        headings_by_column[name] = [headings[position] for position in column_positions]
    return Table(rows, notes, headings_by_column)


def _describe_ignored_content(
    headings: Sequence[str], positions: Mapping[str, Sequence[int]], rows_above_header: Sequence[RawRow]
) -> tuple[str, ...]:
    """Return notes that tell the user which columns and lines are not imported."""
    notes = []
    used_positions = set(chain.from_iterable(positions.values()))
    ignored = [heading for position, heading in enumerate(headings) if heading and position not in used_positions]
    if ignored:
        ignored_headings = ", ".join(excerpt(heading) for heading in ignored)
        notes.append(f"Ignored columns: {ignored_headings}.")
    if rows_above_header:
        lines = [" ".join(row.cells) for row in rows_above_header]
        quoted_lines = ", ".join(f"“{excerpt(line)}”" for line in lines)
        notes.append(f"Ignored lines above the header: {quoted_lines}.")
    return tuple(notes)


def _build_row(
    line_number: int, cells: Sequence[str], headings: Sequence[str], positions: Mapping[str, Sequence[int]]
) -> Row:
    """Build a row keyed by column name. A spreadsheet's “Total” row is marked as skipped.

    `positions` maps each column name to the cell indexes that may hold its value. The first non-empty cell is used.
    """
    cells_by_column = {}
    values = {}
    for name, column_positions in positions.items():
        cells_by_column[name] = [Cell(headings[position], get_cell(cells, position)) for position in column_positions]
        values[name] = next((cell.text for cell in cells_by_column[name] if cell.text), "")

    first_column_value = next(iter(values.values()), "")  # of the imported columns, which need not be the first cell
    if _is_total_row(cells) or _is_total_label(first_column_value):
        row_text = ", ".join(cell for cell in cells if cell)
        return Row(line_number, {"total": row_text}, skip_reason="Looks like a total row.")

    error = ""
    extra_cells = cells[len(headings) :]
    if any(extra_cells):
        error = "This row has more cells than there are columns. Quote any value that contains the separator."
    return Row(line_number, values, error, sources=cells_by_column)


def _is_total_row(cells: Sequence[str]) -> bool:
    """Return whether the row is a label such as “Total” followed only by amounts."""
    label, *amounts = filter(None, cells)
    return _is_total_label(label) and all(_is_amount(cell) for cell in amounts)


def _is_amount(cell: str) -> bool:
    """Return whether the cell could be a figure in a “Total” row, such as “12 users” or “-”."""
    if "@" in cell:  # an email address
        return False
    has_digit = any(char.isdigit() for char in cell)
    has_letter = any(char.isalpha() for char in cell)
    is_only_symbols = not has_digit and not has_letter
    return has_digit or is_only_symbols


def _is_total_label(cell: str) -> bool:
    return bool(TOTAL_LABEL_RE.fullmatch(normalise_whitespace(cell)))


def _parse_headerless(
    parsed_candidates: Sequence[list[RawRow]], columns: Sequence[Column], default_columns: Sequence[str], max_rows: int
) -> Table:
    """Parse a table without a header, assuming the column order in `default_columns`. Raises ParseError.

    `parsed_candidates` holds the same text split into rows once for each possible separator.
    """
    rows = _select_headerless_rows(parsed_candidates, max_width=len(default_columns))
    if not rows or _has_unsplit_columns(rows):
        # Qualifier columns, such as a time zone, only modify or exclude a row, so they are not suggested.
        titles = ", ".join(column.title for column in columns if not column.qualifier)
        raise ParseError(f"No header row found. Add a first row with the column names: {titles}.")
    positions = {name: [position] for position, name in enumerate(default_columns)}
    require_max_rows(len(rows), max_rows)
    table_rows = tuple(_build_row(row.line_number, row.cells, default_columns, positions) for row in rows)
    note = f"No header row found. Every line is read as: {', '.join(default_columns)}."
    return Table(table_rows, notes=(note,))


def _select_headerless_rows(candidates: Sequence[list[RawRow]], max_width: int) -> list[RawRow]:
    """Choose how to split a table without a header. Each candidate is the same text split at a different separator.

    Returns the one with the most columns, up to `max_width`, or no rows if none fits. A single line with more cells
    than that, such as “ann, bob, eve”, is read as a list instead, with one row per cell.
    """
    if max_width == 0:
        return []
    best_rows: list[RawRow] = []
    best_width = 0
    for candidate in candidates:
        rows = [RawRow(row.line_number, _strip_trailing_blanks(row.cells)) for row in candidate]
        width = max((len(row.cells) for row in rows), default=0)
        is_one_line_list = len(rows) == 1 and width > max_width
        if is_one_line_list:
            line_number, cells = rows[0]
            return [RawRow(line_number, [cell]) for cell in cells if cell]
        if best_width < width <= max_width:
            best_rows = rows
            best_width = width
    return best_rows


def _has_unsplit_columns(rows: list[RawRow]) -> bool:
    """Return whether several rows were read as one cell each although every one of them contains a separator."""
    return len(rows) > 1 and all(len(cells) == 1 and SEPARATOR_RE.search(cells[0]) for _, cells in rows)


def _strip_trailing_blanks(cells: Sequence[str]) -> list[str]:
    used_length = max((position for position, cell in enumerate(cells, 1) if cell), default=0)
    return list(cells[:used_length])

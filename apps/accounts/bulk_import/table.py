"""Parses CSV files and pasted spreadsheet cells with any separator, encoding and column order. No I/O."""

from __future__ import annotations

import csv
import io
import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.accounts.parsing import ParseError
from apps.accounts.parsing.whitespace import excerpt, normalise_whitespace
from apps.accounts.rest_api.csv_files import unescape_cell

MAX_SIZE_KB = 512
SEPARATORS = (",", ";", "\t", "|")
MAX_HEADER_SEARCH_ROWS = 10  # a title may precede the header row
WORKBOOK_SIGNATURES = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0")
CODE_FENCE_RE = re.compile(r"^```+[ \t]*\w*[ \t]*$", re.MULTILINE)  # Markdown fence around a pasted table
NumberedRows = list[tuple[int, list[str]]]  # (starting line number, cells) for each row
SAVE_AS_CSV_MESSAGE = "Spreadsheet files are not supported. Save the file as CSV, or copy and paste its cells."


@dataclass(frozen=True)
class Column:
    """An import column: its name and the alternative headings that spreadsheets and other systems use."""

    name: str
    aliases: tuple[str, ...] = ()
    required: bool = False

    @property
    def title(self) -> str:
        """The human-readable heading."""
        return self.name.replace("_", " ").capitalize()


@dataclass(frozen=True)
class Row:
    """A row: its starting line number, its cells by column name, and its parse error, if any."""

    line_number: int
    cells: Mapping[str, str]
    error: str = ""

    @property
    def text(self) -> str:
        """A truncated preview of the cells."""
        return excerpt(", ".join(filter(None, self.cells.values())))


@dataclass(frozen=True)
class Table:
    """The non-empty rows of a table, with notes for the user."""

    rows: tuple[Row, ...]
    notes: tuple[str, ...] = ()


def decode_content(content: bytes) -> tuple[str, str]:
    """Return the decoded text, and a note if the encoding had to be guessed. Raises ParseError."""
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
    return CODE_FENCE_RE.sub("", text), note


def parse_table(text: str, columns: Sequence[Column], default_columns: Sequence[str] = ()) -> Table:
    """Parse a table into rows keyed by the names of `columns`.

    Without a header row, `default_columns` gives the column order. Raises ParseError if the columns cannot be
    identified.
    """
    declared_separator, text = _extract_declared_separator(text)
    candidates = [
        _parse_rows(text, separator) for separator in ((declared_separator,) if declared_separator else SEPARATORS)
    ]
    column_by_heading = {
        _normalise_heading(heading): column.name
        for column in reversed(columns)
        for heading in (*reversed(column.aliases), column.name)
    }
    # The right separator is the one that yields the most recognised headings.
    best_rows, parse_error = max(candidates, key=lambda candidate: _find_header_row(candidate[0], column_by_heading)[1])
    header_index, score = _find_header_row(best_rows, column_by_heading)
    if score and parse_error:
        raise parse_error
    if not score:
        return _parse_headerless([rows for rows, error in candidates if not error], columns, default_columns)
    column_names, unused_headings = _map_headings(best_rows[header_index][1], column_by_heading)
    if missing := [column.title for column in columns if column.required and column.name not in column_names]:
        present_headings = ", ".join(f"“{excerpt(cell)}”" for cell in best_rows[header_index][1] if cell)
        raise ParseError(f"Missing required columns: {', '.join(missing)}. Columns found: {present_headings}.")
    rows = tuple(
        _build_row(line_number, cells, column_names)
        for line_number, cells in best_rows[header_index + 1 :]
        if cells != best_rows[header_index][1]  # skip repeated header rows
    )
    return Table(rows, (f"Ignored columns: {', '.join(unused_headings)}.",) if unused_headings else ())


def _extract_declared_separator(text: str) -> tuple[str, str]:
    """Return the separator from Excel's `sep=` line, and the remaining text with line numbers preserved."""
    match = re.match(r"\s*sep=(.)\n", text, re.IGNORECASE)
    return (match[1], "\n" * match[0].count("\n") + text[match.end() :]) if match else ("", text)


def _parse_rows(text: str, separator: str) -> tuple[NumberedRows, ParseError | None]:
    """Return the non-empty rows with their line numbers, and the error that stopped parsing, if any."""
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=True, skipinitialspace=True)
    rows: NumberedRows = []
    line_number = 1
    try:
        for cells in reader:
            cells = [unescape_cell(cell.strip()) for cell in cells]
            if any(cells):
                rows.append((line_number, cells))
            line_number = reader.line_num + 1
    except csv.Error:
        message = f"Line {line_number} has an unclosed or misplaced quotation mark."
        return rows, ParseError(message)
    return rows, None


def _find_header_row(rows: NumberedRows, column_by_heading: Mapping[str, str]) -> tuple[int, int]:
    """Return the index of the header row and the number of recognised headings in it."""
    scores = []
    for _, cells in rows[:MAX_HEADER_SEARCH_ROWS]:
        headings = map(_normalise_heading, cells)
        scores.append(len({column_by_heading[heading] for heading in headings if heading in column_by_heading}))
    return (scores.index(max(scores)), max(scores)) if scores else (0, 0)


def _map_headings(cells: Sequence[str], column_by_heading: Mapping[str, str]) -> tuple[list[str], list[str]]:
    """Return the column name for each heading ("" if unused), and the unused headings."""
    names: list[str] = []
    for cell in cells:
        name = column_by_heading.get(_normalise_heading(cell), "")
        names.append("" if name in names else name)
    return names, [excerpt(cell) for cell, name in zip(cells, names, strict=True) if cell and not name]


def _build_row(line_number: int, cells: Sequence[str], names: Sequence[str]) -> Row:
    cells_by_name = {name: cell for name, cell in zip(names, cells, strict=False) if name}
    if any(cells[len(names) :]):
        return Row(
            line_number,
            cells_by_name,
            "This row has more cells than there are columns. Quote any value that contains the separator.",
        )
    return Row(line_number, cells_by_name)


def _parse_headerless(
    parsed_candidates: Sequence[NumberedRows], columns: Sequence[Column], default_columns: Sequence[str]
) -> Table:
    """Parse a table that has no header and fits `default_columns`. A single wider row is transposed."""
    candidates = [
        [(line_number, _strip_trailing_blanks(cells)) for line_number, cells in rows] for rows in parsed_candidates
    ]
    single_row = next(
        (rows[0] for rows in candidates if len(rows) == 1 and len(rows[0][1]) > len(default_columns)), None
    )
    if default_columns and single_row:
        row_line_number, row_cells = single_row
        candidates = [[(row_line_number, [cell]) for cell in row_cells if cell]]
    # There is one candidate per separator. Use the one with the most columns that still fits `default_columns`.
    widths = [max((len(cells) for _, cells in rows), default=0) for rows in candidates]
    widest = max((width for width in widths if width <= len(default_columns)), default=0)
    if not widest:
        titles = ", ".join(column.title for column in columns)
        raise ParseError(f"No header row found. Add a first row with the column names: {titles}.")
    return Table(
        tuple(
            _build_row(line_number, cells, default_columns) for line_number, cells in candidates[widths.index(widest)]
        )
    )


def _strip_trailing_blanks(cells: Sequence[str]) -> list[str]:
    last_position = max((position for position, cell in enumerate(cells, 1) if cell), default=0)
    return list(cells[:last_position])


def _normalise_heading(heading: str) -> str:
    """Normalise a heading for comparison: “E-Mail Address [Required]” is emailaddress, “Téléphone” telephone."""
    without_brackets = re.sub(r"[\[(][^\[\](){}]*[\])]", "", normalise_whitespace(heading).casefold())
    decomposed = unicodedata.normalize("NFKD", without_brackets)
    return re.sub(r"[\W_]+", "", "".join(char for char in decomposed if not unicodedata.combining(char)))

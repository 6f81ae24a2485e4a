"""CSV text with protection against formula injection."""

import csv
import io
from collections.abc import Iterable, Mapping, Sequence

FORMULA_PREFIXES = ("=", "+", "-", "@", "\t", "\r", "\n", "|", "＝", "＋", "－", "＠")


def as_csv(columns: Sequence[str], rows: Iterable[Mapping[str, str]]) -> str:
    buffer = io.StringIO()
    writer = csv.DictWriter(buffer, columns)
    writer.writeheader()
    writer.writerows({column: _escape_cell(value) for column, value in row.items()} for row in rows)
    return buffer.getvalue()


def unescape_cell(cell: str) -> str:
    """Undo the formula escaping of an exported cell."""
    return cell[1:] if cell.startswith("'") and _needs_escaping(cell) else cell


def _escape_cell(value: str) -> str:
    return f"'{value}" if _needs_escaping(value) else value


def _needs_escaping(value: str) -> bool:
    # A spreadsheet may trim leading spaces. A value's own apostrophe is escaped so that the import does not remove it.
    return value.lstrip("' ").startswith(FORMULA_PREFIXES)

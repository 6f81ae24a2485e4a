"""Previews and applies an import, classifying each row as new, existing or invalid."""

from __future__ import annotations

import hashlib
from collections.abc import Hashable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import get_organisation_time_zone
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.core.parsing import ParseError
from apps.core.parsing.datetimes import AmbiguousDateError, find_date_order, infer_date_order
from apps.timeline.consumers import merging_wake_ups
from apps.web.bulk_import.calendar_file import is_calendar, parse_calendar
from apps.web.bulk_import.columns import format_column_name
from apps.web.bulk_import.importer import ImportContext, ImportEntry, Importer, RowParser
from apps.web.bulk_import.table import Row, Table, decode_content, parse_table


@dataclass(frozen=True)
class CheckedRow:
    """A row with its parsed entry or its validation error."""

    row: Row
    entry: ImportEntry | None = None
    error: str = ""
    has_ambiguous_date: bool = False


@dataclass(frozen=True)
class ImportPreview:
    """All checked rows of an import."""

    importer: Importer
    text: str
    rows: Sequence[CheckedRow]
    notes: Sequence[str]
    headings: Mapping[str, Sequence[str]] = field(default_factory=dict)

    @property
    def has_ambiguous_dates(self) -> bool:
        """Whether the day/month order must be specified."""
        return any(checked_row.has_ambiguous_date for checked_row in self.rows)

    @property
    def labelled_headings(self) -> list[tuple[str, Sequence[str]]]:
        """The title of each column that was read, and its headings in the file."""
        return [(format_column_name(name), headings) for name, headings in self.headings.items()]

    @property
    def warned_rows(self) -> list[CheckedRow]:
        return [checked_row for checked_row in self.new_rows if checked_row.entry and checked_row.entry.warnings]

    @property
    def new_rows(self) -> list[CheckedRow]:
        """Rows that will create something."""
        return [checked_row for checked_row in self.rows if checked_row.entry and not checked_row.entry.skip_reason]

    @property
    def skipped_rows(self) -> list[CheckedRow]:
        """Rows that already exist or are excluded, such as a suspended user."""
        return [checked_row for checked_row in self.rows if checked_row.entry and checked_row.entry.skip_reason]

    @property
    def invalid_rows(self) -> list[CheckedRow]:
        return [checked_row for checked_row in self.rows if checked_row.error]

    @property
    def digest(self) -> str:
        """A hash of the previewed text that ignores the browser's line endings."""
        text = self.text.replace("\r\n", "\n").strip()
        return hashlib.sha256(text.encode()).hexdigest()[:16]


def build_preview(importer: Importer, context: ImportContext, content: bytes) -> ImportPreview:
    """Return what an import would create, without saving or sending anything.

    Raises ForbiddenError, or InvalidInputError if the content cannot be parsed as a table.
    """
    importer.may(context.by).raise_if_denied()
    try:
        text = decode_content(content)
        if not text.strip():
            raise ParseError("There is no data to import.")
        table = _parse_content(importer, context, text)
    except ParseError as error:
        raise InvalidInputError(f"{error} Nothing was changed.", code="unreadable_list", field="text") from None
    rows = _check_rows(importer, context, table)
    notes = list(table.notes)

    # A date such as 03/04/2026 is ambiguous. If the table reveals whether the day or month is first, parse it again.
    has_ambiguous_dates = any(checked_row.has_ambiguous_date for checked_row in rows)
    date_order = _detect_date_order(table) if has_ambiguous_dates else ""
    if date_order:
        context_with_order = replace(context, options={**context.options, "dates": date_order})
        rows = _check_rows(importer, context_with_order, table)
        notes.append(f"Date format detected from the data: {date_order} first.")
    return ImportPreview(importer, text, rows, tuple(notes), table.headings)


def apply_import(preview: ImportPreview, context: ImportContext) -> str:
    """Save the new rows and return the importer's message for the user.

    Each batch has its own transaction, because a long one would block the organisation's approvals and deployment
    freezes. If a batch fails, the earlier ones stay saved and the ApplicationError says how many rows they had.
    """
    importer = preview.importer
    values = [checked_row.entry.value for checked_row in preview.new_rows if checked_row.entry]
    if importer.sort_key:
        values.sort(key=importer.sort_key)
    batch_messages = []
    saved_count = 0
    for start in range(0, len(values), importer.batch_size):
        batch = values[start : start + importer.batch_size]
        try:
            with merging_wake_ups(), transaction.atomic():
                message = importer.save_rows(context, batch)
        except ApplicationError as error:
            if saved_count == 0:
                raise
            total = importer.format_count(len(values))
            progress_text = f"Imported {saved_count} of {total}. Run the import again to add the rest."
            raise ApplicationError(f"{error.message} {progress_text}", code=error.code, added=saved_count) from error
        saved_count += len(batch)
        batch_messages.append(message)
    # Every batch returns the same message, except that some append a note, such as about pending approvals.
    return max(batch_messages, key=len, default="")


def _parse_content(importer: Importer, context: ImportContext, text: str) -> Table:
    if importer.accepts_calendars and is_calendar(text):
        today = timezone.localdate(timezone=get_organisation_time_zone(context.organisation))
        return parse_calendar(text, today, importer.max_rows)
    return parse_table(text, importer.columns, importer.default_columns, importer.max_rows)


def _detect_date_order(table: Table) -> str:
    """Return the day/month order that a date such as 25/04/2026 or a heading reveals, or ""."""
    cells = chain.from_iterable(row.cells.values() for row in table.rows)
    headings = chain.from_iterable(table.headings.values())
    return infer_date_order(cells) or find_date_order(" ".join(headings))


def _check_rows(importer: Importer, context: ImportContext, table: Table) -> list[CheckedRow]:
    parse_row = importer.build_row_parser(context)
    first_line_by_key: dict[Hashable, int] = {}
    checked_rows = []
    for row in table.rows:
        try:
            checked_rows.append(_check_row(row, parse_row, first_line_by_key))
        except (ParseError, ApplicationError) as error:
            is_ambiguous = isinstance(error, AmbiguousDateError)
            checked_rows.append(CheckedRow(row, error=str(error), has_ambiguous_date=is_ambiguous))
    return checked_rows


def _check_row(row: Row, parse_row: RowParser, first_line_by_key: dict[Hashable, int]) -> CheckedRow:
    """Parse a row and skip it if an earlier row has the same key. Adds a new key to `first_line_by_key`."""
    if row.skip_reason:
        return CheckedRow(row, ImportEntry.for_skipped_row(row, row.skip_reason))
    if row.error:
        return CheckedRow(row, error=row.error)
    entry = parse_row(row)
    if entry.skip_reason:
        # Do not record the key, so that a later row with it (such as a retry of a cancelled deployment) is imported.
        return CheckedRow(row, entry)
    if entry.key in first_line_by_key:
        return CheckedRow(row, replace(entry, skip_reason=f"Duplicate of line {first_line_by_key[entry.key]}."))
    first_line_by_key[entry.key] = row.line_number
    return CheckedRow(row, entry)

"""The importer interface: columns, permission check, row validation and saving."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from django import forms

from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import Principal
from apps.core.exceptions import PermissionResult
from apps.web.bulk_import.columns import Column, format_column_name
from apps.web.bulk_import.table import Row
from rollback_portal.text import format_count


@dataclass(frozen=True)
class ImportContext:
    """The actor of an import and the options that apply to all rows."""

    organisation: Organisation
    by: Principal
    options: Mapping[str, Any] = field(default_factory=dict)

    @property
    def date_order(self) -> str:
        """Whether `day` or `month` comes first in dates such as 03/04/2026; empty if unspecified."""
        return str(self.options.get("dates") or "")


@dataclass(frozen=True)
class ImportEntry:
    """A parsed row. `key` identifies duplicates; `skip_reason` is set if there is nothing to create.

    `details` has the values that `summary` does not show, by column name. `warnings` do not prevent the import.
    """

    key: Hashable
    summary: str
    value: Any = None
    skip_reason: str = ""
    details: Mapping[str, str] = field(default_factory=dict)
    warnings: Sequence[str] = ()

    @classmethod
    def for_skipped_row(cls, row: Row, reason: str) -> ImportEntry:
        """Return the entry for a row that is skipped without being validated."""
        return cls(None, row.text, skip_reason=reason)

    @property
    def labelled_details(self) -> list[tuple[str, str]]:
        """The (column title, value) of each detail that is not empty."""
        return [(format_column_name(name), value) for name, value in self.details.items() if value]


RowParser = Callable[[Row], ImportEntry]  # raises ParseError or ApplicationError


@dataclass(frozen=True)
class Importer:
    """The definition of one type of bulk import.

    - `build_row_parser` loads the existing data once and returns the function that parses each row.
    - `save_rows` creates new entries, `batch_size` per transaction, and returns a follow-up message.
    - `export_rows` returns the existing data in the import format.
    - `exported_qualifiers` names the qualifier columns that the export has after the main ones.
    - `sort_key` orders the values across all batches. Without it, they are saved in the file's order.
    - `default_columns` is the column order of a file without a header row.
    """

    slug: str
    singular: str  # "person"
    plural: str  # "people"
    intro: str
    list_title: str  # title of the page that lists them
    list_url_name: str  # URL name of that page
    columns: Sequence[Column]
    may: Callable[[Principal], PermissionResult]
    build_row_parser: Callable[[ImportContext], RowParser]
    save_rows: Callable[[ImportContext, Sequence[Any]], str]
    export_rows: Callable[[ImportContext], Iterable[Mapping[str, str]]]
    max_rows: int
    batch_size: int = 1000
    default_columns: Sequence[str] = ()
    exported_qualifiers: Sequence[str] = ()
    sort_key: Callable[[Any], Any] | None = None
    get_option_fields: Callable[[Person], Mapping[str, forms.Field]] = lambda person: {}
    accepts_calendars: bool = False
    has_dates: bool = False
    needs_recent_sign_in: bool = False  # requires reauthentication

    @property
    def main_columns(self) -> list[Column]:
        """The columns that hold stored values, in export order."""
        return [column for column in self.columns if not column.qualifier]

    @property
    def qualifier_titles(self) -> list[str]:
        """The titles of the columns that only modify or exclude a row."""
        return [column.title for column in self.columns if column.qualifier]

    def format_count(self, number: int) -> str:
        """Return “1 person” or “12 people”."""
        return format_count(number, self.singular, self.plural)

"""CSV files that are safe to open: no cell of them is taken for a formula."""

from __future__ import annotations

import csv
import io
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from django.db import transaction
from django.http import HttpResponse

from apps.accounts.events import FILE_TAKEN
from apps.accounts.models import Organisation, Person
from apps.timeline.audit_log import record

FORMULAS = ("=", "+", "-", "@", "\t", "\r", "\n", "|")


def csv_answer(
    name: str, columns: Sequence[str], rows: Iterable[Mapping[str, str]], *, taken_by: Person | None = None
) -> HttpResponse:
    """Return rows as a file called `name`, to be kept. The record tells who took it from a page."""
    answer = HttpResponse(as_csv(columns, rows), content_type="text/csv; charset=utf-8")
    answer["Content-Disposition"] = f'attachment; filename="{name}"'
    if taken_by is not None:
        tell_taken(name, by=taken_by)
    return answer


def as_csv(columns: Sequence[str], rows: Iterable[Mapping[str, str]]) -> str:
    """Return rows as the text of a file."""
    text = io.StringIO()
    writer = csv.DictWriter(text, columns)
    writer.writeheader()
    writer.writerows({column: _harmless(value) for column, value in row.items()} for row in rows)
    return text.getvalue()


@transaction.atomic
def tell_taken(name: str, *, by: Any, organisation: Organisation | None = None) -> None:
    """Record that a person, or a service of `organisation`, took a file of what is kept here."""
    record(FILE_TAKEN, organisation or by, by=by, name=name)


def as_typed(cell: str) -> str:
    """Return what a cell of such a file was before it was made harmless."""
    return cell[1:] if cell.startswith("'") and cell[1:].startswith(FORMULAS) else cell


def _harmless(value: str) -> str:
    return f"'{value}" if value.startswith(FORMULAS) else value

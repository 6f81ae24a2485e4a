"""CSV downloads and their audit events."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import cast

from django.db import transaction
from django.http import HttpResponse

from apps.accounts.events import FILE_DOWNLOADED
from apps.accounts.models import Organisation, Person
from apps.accounts.permissions import Principal
from apps.core.csv_files import as_csv
from apps.timeline.audit_log import record_event


def csv_response(
    filename: str, columns: Sequence[str], rows: Iterable[Mapping[str, str]], *, downloaded_by: Person | None = None
) -> HttpResponse:
    """Return the rows as a CSV attachment. With `downloaded_by`, the download is recorded in the audit log."""
    response = HttpResponse(as_csv(columns, rows), content_type="text/csv; charset=utf-8")
    response["Content-Disposition"] = f'attachment; filename="{filename}"'
    if downloaded_by is not None:
        record_download(filename, by=downloaded_by)
    return response


@transaction.atomic
def record_download(filename: str, *, by: Principal, organisation: Organisation | None = None) -> None:
    """Record in the audit log that a person, or a service account of `organisation`, downloaded an export."""
    subject = organisation or cast(Person, by)  # callers pass `organisation` for a service account
    record_event(FILE_DOWNLOADED, subject, by=by, name=filename)

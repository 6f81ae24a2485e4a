"""Bulk import through the API, with the same validation as the page and a dry run option."""

from __future__ import annotations

from typing import Literal, Self

from pydantic import Field

from apps.core.exceptions import InvalidInputError
from apps.web import rest_api
from apps.web.bulk_import.importer import ImportContext, ImportEntry, Importer
from apps.web.bulk_import.preview import CheckedRow, ImportPreview, apply_import, build_preview
from apps.web.requests import Request

CONTENT_TYPES = ("text/csv", "text/tab-separated-values", "text/plain", "text/calendar")
OPENAPI_REQUEST_BODY = {
    "requestBody": {
        "required": True,
        "content": {content_type: {"schema": {"type": "string"}} for content_type in CONTENT_TYPES},
    }
}


class ImportOptions(rest_api.Body):
    """Options that apply to the whole import."""

    dry_run: bool = Field(False, description="Preview the import without saving.")
    skip_invalid: bool = Field(False, description="Skip invalid rows instead of rejecting the whole import.")


class DatedImportOptions(ImportOptions):
    """Options for an import that contains dates."""

    dates: Literal["", "day", "month"] = Field(
        "", description="Whether the day or the month comes first in dates such as 03/04/2026."
    )


class ImportRow(rest_api.ResponseSchema):
    """A row of the imported file."""

    line: int
    summary: str = Field(description="A summary of the row, or its text if it could not be parsed.")
    reason: str = Field(description="Why the row is invalid or skipped. Empty for a new row.")
    details: dict[str, str] = Field(description="Values that the summary does not show, by column name.")
    warnings: list[str]

    @classmethod
    def from_checked_row(cls, checked_row: CheckedRow) -> Self:
        # An invalid row has no parsed entry, so its raw text is the summary.
        entry = checked_row.entry or ImportEntry(key=None, summary=checked_row.row.text)
        return cls(
            line=checked_row.row.line_number,
            summary=entry.summary,
            reason=checked_row.error or entry.skip_reason,
            details={name: value for name, value in entry.details.items() if value},
            warnings=list(entry.warnings),
        )


class ImportResponse(rest_api.ResponseSchema):
    """The rows of an import or of its dry run, by outcome."""

    new: list[ImportRow]
    skipped: list[ImportRow] = Field(description="Skipped rows, such as those that already exist.")
    invalid: list[ImportRow] = Field(description="Invalid rows.")
    notes: list[str]
    columns: dict[str, list[str]] = Field(description="The file's headings, by the column that they were read as.")
    message: str | None = Field(
        None, exclude_if=lambda message: message is None, description="What was imported. Absent in a dry run."
    )

    @classmethod
    def from_preview(cls, preview: ImportPreview, message: str | None = None) -> Self:
        return cls(
            new=[ImportRow.from_checked_row(row) for row in preview.new_rows],
            skipped=[ImportRow.from_checked_row(row) for row in preview.skipped_rows],
            invalid=[ImportRow.from_checked_row(row) for row in preview.invalid_rows],
            notes=list(preview.notes),
            columns={name: list(headings) for name, headings in preview.headings.items()},
            message=message,
        )


def handle_import(
    request: Request,
    importer: Importer,
    options: ImportOptions,
    *,
    scope: str = rest_api.ADMIN,
    **extra_options: object,
) -> ImportResponse:
    """Return the import preview and, unless it is a dry run, save the new rows.

    Raises InvalidInputError listing every invalid row, unless `skip_invalid` is set.
    """
    rest_api.require_scope(request, scope)
    importer.may(rest_api.get_actor(request)).raise_if_denied()
    if request.content_type not in CONTENT_TYPES:
        raise InvalidInputError(
            "Unsupported content type. Send the data as text/csv.", code="unreadable_list", field="Content-Type"
        )
    context = ImportContext(
        request.organisation, rest_api.get_actor(request), {**options.model_dump(), **extra_options}
    )
    preview = build_preview(importer, context, request.body)
    if options.dry_run:
        return ImportResponse.from_preview(preview)
    if preview.invalid_rows and not options.skip_invalid:
        first_invalid = preview.invalid_rows[0]
        message = (
            f"Line {first_invalid.row.line_number}: {first_invalid.error} Nothing was imported. Invalid rows: "
            f"{len(preview.invalid_rows)}."
        )
        raise InvalidInputError(
            message,
            code="unreadable_rows",
            errors=[ImportRow.from_checked_row(row).model_dump() for row in preview.invalid_rows],
        )
    if not preview.new_rows:
        return ImportResponse.from_preview(preview, "No new rows to import.")
    message = apply_import(preview, context)
    return ImportResponse.from_preview(preview, message)

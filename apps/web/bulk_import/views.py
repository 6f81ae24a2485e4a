"""The bulk import page: upload or paste, preview, then confirm."""

from __future__ import annotations

from typing import NamedTuple, cast

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.authentication import require_recent_sign_in
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.core.forms import add_form_error
from apps.web.bulk_import.forms import ImportConfirmationForm, ImportForm
from apps.web.bulk_import.importer import ImportContext, Importer
from apps.web.bulk_import.preview import CheckedRow, ImportPreview, apply_import, build_preview
from apps.web.requests import Request
from apps.web.rest_api import csv_response

MAX_PREVIEW_ROWS = 200  # per group; the text area shows all rows


class PreviewGroup(NamedTuple):
    """The preview rows that have the same outcome."""

    title: str
    visible_rows: list[CheckedRow]
    hidden_count: int  # zero or negative if every row is visible
    total_count: int


@require_http_methods(["GET", "POST"])
def import_page(request: Request, kind: Importer) -> HttpResponse:
    """Preview a bulk import, and apply it once the user confirms. `?format=csv` exports the existing data instead.

    `kind` is the importer for one type of record, such as people or deployments. The URLconf supplies it.
    """
    kind.may(request.person).raise_if_denied()
    export_context = ImportContext(request.organisation, request.person)
    if request.GET.get("format") == "csv":
        columns = [*(column.name for column in kind.main_columns), *kind.exported_qualifiers]
        return csv_response(f"{kind.slug}.csv", columns, kind.export_rows(export_context), downloaded_by=request.person)

    form_data = request.POST if request.method == "POST" else None
    form = ImportForm(kind, request.person, form_data, request.FILES or None, initial=request.GET.dict())
    if not form.is_valid():
        return _render_page(request, kind, form, preview=None)

    import_context = ImportContext(request.organisation, request.person, form.get_options())
    preview = _try_build_preview(kind, import_context, form)
    if preview is None:
        return _render_page(request, kind, form, preview)

    if ImportConfirmationForm(request.POST).confirms(preview):
        if kind.needs_recent_sign_in:
            require_recent_sign_in(request, next_url=request.path)
        imported = _try_apply_import(request, preview, import_context, form)
        if imported:
            return redirect(kind.list_url_name)
    return _render_page(request, kind, form, preview)


def _try_build_preview(importer: Importer, import_context: ImportContext, form: ImportForm) -> ImportPreview | None:
    """Return the preview, or add the parse error to the form and return None."""
    try:
        return build_preview(importer, import_context, form.read_content())
    except ForbiddenError:
        raise  # a permission error gets a 403 response, not a form error
    except ApplicationError as error:
        add_form_error(form, error)
        return None


def _try_apply_import(
    request: Request, preview: ImportPreview, import_context: ImportContext, form: ImportForm
) -> bool:
    """Save the new rows and return True, or add the error to the form and return False."""
    try:
        follow_up_message = apply_import(preview, import_context)
    except ForbiddenError:
        raise  # a permission error gets a 403 response, not a form error
    except ApplicationError as error:
        form.add_error(None, error.message)
        return False
    count_label = preview.importer.format_count(len(preview.new_rows))
    messages.success(request, f"{count_label} added. {follow_up_message}")
    return True


def _render_page(request: Request, importer: Importer, form: ImportForm, preview: ImportPreview | None) -> HttpResponse:
    if preview:  # put the file's text in the form so that errors can be fixed there
        cast(QueryDict, form.data)["text"] = preview.text
    new_count = len(preview.new_rows) if preview else 0
    context = {
        "importer": importer,
        "form": form,
        "preview": preview,
        "groups": _group_rows(preview) if preview else [],
        "new_count_label": importer.format_count(new_count),
    }
    status = 422 if form.is_bound and form.errors else 200
    return render(request, "web/bulk_import.html", context, status=status)


def _group_rows(preview: ImportPreview) -> list[PreviewGroup]:
    """Group the rows by outcome, omitting empty groups."""
    rows_without_warnings = [row for row in preview.new_rows if row.entry and not row.entry.warnings]
    groups = [
        _build_group("Invalid", preview.invalid_rows),
        _build_group("New, with warnings", preview.warned_rows),
        _build_group("New", rows_without_warnings),
        _build_group("Skipped", preview.skipped_rows),
    ]
    return [group for group in groups if group.total_count]


def _build_group(title: str, rows: list[CheckedRow]) -> PreviewGroup:
    hidden_count = len(rows) - MAX_PREVIEW_ROWS
    return PreviewGroup(title, rows[:MAX_PREVIEW_ROWS], hidden_count, total_count=len(rows))

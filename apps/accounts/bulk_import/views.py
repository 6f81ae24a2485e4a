"""The bulk import page: upload or paste, preview, then confirm."""

from __future__ import annotations

from typing import cast

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.bulk_import.forms import ImportConfirmationForm, ImportForm
from apps.accounts.bulk_import.importer import ImportContext, Importer
from apps.accounts.bulk_import.preview import ImportPreview, apply_import, build_preview
from apps.accounts.reauthentication import pop_pending_form, require_recent_sign_in
from apps.accounts.requests import Request
from apps.accounts.rest_api import csv_response
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.core.forms import add_form_error

MAX_PREVIEW_ROWS = 200  # per group; the text area shows all rows


@require_http_methods(["GET", "POST"])
def import_page(request: Request, kind: Importer) -> HttpResponse:
    """Show the import form or preview; a confirmed preview is applied. `?format=csv` exports the existing data."""
    kind.may(request.person).raise_if_denied()
    import_context = ImportContext(request.organisation, request.person)
    if request.GET.get("format") == "csv":
        columns = [column.name for column in kind.main_columns]
        return csv_response(f"{kind.slug}.csv", columns, kind.export_rows(import_context), downloaded_by=request.person)
    form_data = request.POST if request.method == "POST" else pop_pending_form(request, request.path)
    form = ImportForm(kind, request.person, form_data, request.FILES or None, initial=request.GET.dict())
    preview = None
    if form.is_valid():
        import_context = ImportContext(request.organisation, request.person, form.get_options())
        preview = _try_build_preview(kind, import_context, form)
        if preview and request.method == "POST" and ImportConfirmationForm(request.POST).confirms(preview):
            if kind.needs_recent_sign_in:
                require_recent_sign_in(request, next_url=request.path)
            if _try_apply_import(request, preview, import_context, form):
                return redirect(kind.list_url_name)
    return _render_page(request, kind, form, preview)


def _try_build_preview(importer: Importer, import_context: ImportContext, form: ImportForm) -> ImportPreview | None:
    """Return the preview, or add the parse error to the form and return None."""
    try:
        return build_preview(importer, import_context, form.read_content())
    except ForbiddenError:
        raise
    except ApplicationError as error:
        add_form_error(form, error)
        return None


def _try_apply_import(
    request: Request, preview: ImportPreview, import_context: ImportContext, form: ImportForm
) -> bool:
    try:
        follow_up = apply_import(preview, import_context)
    except ForbiddenError:
        raise
    except ApplicationError as error:
        form.add_error(None, error.message)
        return False
    messages.success(request, f"{preview.importer.format_count(len(preview.new_rows))} added. {follow_up}")
    return True


def _render_page(request: Request, importer: Importer, form: ImportForm, preview: ImportPreview | None) -> HttpResponse:
    if preview:  # put the file's text in the form so that errors can be fixed there
        cast(QueryDict, form.data)["text"] = preview.text
    preview_or_empty = preview or ImportPreview(importer, "", (), ())
    warned_rows = preview_or_empty.warned_rows
    sections = (
        ("Invalid", "broken", preview_or_empty.invalid_rows),
        ("New, with warnings", "person", warned_rows),
        ("New", "", [row for row in preview_or_empty.new_rows if row.entry and not row.entry.warnings]),
        ("Skipped", "", preview_or_empty.skipped_rows),
    )
    # Each group is (title, CSS class, rows shown, number of rows not shown, total).
    groups = [
        (title, tone, section_rows[:MAX_PREVIEW_ROWS], len(section_rows) - MAX_PREVIEW_ROWS, len(section_rows))
        for title, tone, section_rows in sections
        if section_rows
    ]
    context = {
        "importer": importer,
        "form": form,
        "preview": preview,
        "groups": groups,
        "new_count_label": importer.format_count(len(preview_or_empty.new_rows)),
    }
    return render(request, "accounts/list.html", context, status=422 if form.is_bound and form.errors else 200)

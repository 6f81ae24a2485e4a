"""Views for importing a document and for the author's choices about it."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils.text import slugify
from django.views.decorators.http import require_GET, require_POST

from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import permissions
from apps.playbooks.models import Document
from apps.runbook_import import lifecycle
from apps.runbook_import.forms import ChoicesForm, CorrectionForm, DocumentForm
from apps.runbook_import.text.passwords import redact_document
from apps.runbook_import.views.page import PageState, Tab, build_page_context
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

SHOWN_IN_PLACE = (409, 422)  # other errors get an error page, which also audits denials


@require_GET
def new_document(request: Request) -> HttpResponse:
    permissions.may_edit(request.person).raise_if_denied()
    return render(request, "runbook_import/new_document.html", {"form": DocumentForm()})


@require_POST
def create_document(request: Request) -> HttpResponse:
    """Import a document as drafts and redirect to its outline."""
    permissions.may_edit(request.person).raise_if_denied()
    form = DocumentForm(request.POST, request.FILES)
    if not form.is_valid():
        return render(request, "runbook_import/new_document.html", {"form": form}, status=422)
    try:
        document = lifecycle.create_from_upload(
            request.organisation, by=request.person, data=form.read(), name=form.file_name
        )
    except ApplicationError as error:
        if error.status not in SHOWN_IN_PLACE:  # only conflicts and validation errors are shown on the form
            raise
        form.add_error(None, error.message)
        return render(request, "runbook_import/new_document.html", {"form": form}, status=error.status)
    messages.success(request, f"{document.name} imported. Nothing is published yet.")
    return redirect("runbook_import:document", document.pk)


@require_GET
def document_detail(request: Request, id: UUID) -> HttpResponse:
    """Show a document's outline, its playbooks or its line report."""
    permissions.may_read(request.person).raise_if_denied()
    document = get_or_404(Document.objects.select_related("created_by"), request, pk=id)
    return _render_document(request, document, PageState.from_query(request.GET))


@require_POST
def create_choices(request: Request, id: UUID) -> HttpResponse:
    """Store roles, answers, and discarded or restored drafts."""
    return _apply_form(request, id, ChoicesForm(request.POST), PageState.from_query(request.GET))


@require_POST
def create_correction(request: Request, id: UUID) -> HttpResponse:
    """Reclassify a block of the document, or choose who executes its step."""
    return _apply_form(request, id, CorrectionForm(request.POST), PageState.from_query(request.GET, Tab.LINES))


@require_GET
def download_original(request: Request, id: UUID) -> HttpResponse:
    """Return the uploaded document without its secrets."""
    permissions.may_read(request.person).raise_if_denied()
    document = get_or_404(Document, request, pk=id)
    name = slugify(document.name) or "document"
    headers = {"Content-Disposition": f'attachment; filename="{name}.md"'}
    # Earlier versions recognised fewer secrets, or stored the document unredacted.
    content = redact_document(bytes(document.original))
    return HttpResponse(content, content_type="text/markdown", headers=headers)


def _apply_form(request: Request, id: UUID, form: ChoicesForm | CorrectionForm, state: PageState) -> HttpResponse:
    """Apply the author's corrections to an imported document, then show the same page again, with any error."""
    permissions.may_edit(request.person).raise_if_denied()
    document = get_or_404(Document, request, pk=id)
    try:
        if not form.is_valid():
            raise InvalidInputError("This choice is not valid. Reload the page and try again. Nothing was changed.")
        changes = form.get_changes()
        document = lifecycle.choose(document, by=request.person, changes=changes)
    except ApplicationError as error:
        if error.status not in SHOWN_IN_PLACE:  # only conflicts and validation errors are shown on this page
            raise
        return _render_document(request, document, state, error)
    if request.headers.get("HX-Request"):
        return _render_document(request, document, state)

    page_url = reverse("runbook_import:document", args=[id])
    # Scroll to the first reclassified line, or else to the first section whose role changed.
    anchors = [f"#line-{line}" for line in changes.corrections]
    anchors += [f"#outline-{line}" for line in changes.roles]
    first_change_anchor = anchors[0] if anchors else ""
    return redirect(f"{page_url}?{state.query}{first_change_anchor}")


def _render_document(
    request: Request, document: Document, state: PageState, error: ApplicationError | None = None
) -> HttpResponse:
    is_update = bool(request.headers.get("HX-Request"))
    context = build_page_context(document, request.person, state) | {"error": error, "is_update": is_update}
    template = "runbook_import/_page.html" if is_update else "runbook_import/document.html"
    return render(request, template, context, status=error.status if error else 200)

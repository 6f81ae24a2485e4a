"""Pages of imported documents: bring one in, and read what became of every line of it."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils.text import slugify
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.playbooks import document_import, permissions
from apps.playbooks.documents.line_report import Became
from apps.playbooks.documents.print_page import parts_of
from apps.playbooks.editor.forms import CorrectionForm, DocumentForm
from apps.playbooks.library import MARKDOWN, YAML, markdown_of
from apps.playbooks.models import Document, Revision
from apps.playbooks.views.document_rows import rows_of
from apps.timeline.exceptions import Refused, Unacceptable


@require_GET
def new_document(request: Request) -> HttpResponse:
    """Show where a document is chosen or pasted."""
    permissions.may_edit(request.person).or_refuse()
    return render(request, "playbooks/new_document.html", {"form": DocumentForm()})


@require_POST
def create_document(request: Request) -> HttpResponse:
    """Draft the procedures of a document, and show what became of it."""
    permissions.may_edit(request.person).or_refuse()
    form = DocumentForm(request.POST, request.FILES)
    if not form.is_valid():
        return render(request, "playbooks/new_document.html", {"form": form}, status=422)
    try:
        made = document_import.bring(request.organisation, by=request.person, **form.document())
    except Refused as refusal:
        if refusal.status != 422:
            raise
        form.add_error(None, refusal.message)
        return render(request, "playbooks/new_document.html", {"form": form}, status=refusal.status)
    messages.success(request, f"{made.name} was read. Nothing is published yet.")
    return redirect("playbooks:document", made.pk)


@require_GET
def document(request: Request, id: UUID) -> HttpResponse:
    """Show the document beside its drafts, all of it or one kind of lines."""
    permissions.may_read(request.person).or_refuse()
    found = find(Document.objects.select_related("created_by"), request, pk=id)
    return render(request, "playbooks/document.html", _contents(found, request.GET.get("show", ""), request.person))


@require_POST
def create_correction(request: Request, id: UUID) -> HttpResponse:
    """Put some lines of a document somewhere else in its drafts, and come back to them."""
    permissions.may_edit(request.person).or_refuse()
    found = find(Document, request, pk=id)
    form = CorrectionForm(request.POST)
    if not form.is_valid():
        raise Unacceptable("Press one of the buttons beside a line. Nothing was changed.", field="wish")
    document_import.correct(found, by=request.person, **form.correction())
    return redirect(f"{reverse('playbooks:document', args=[id])}#line-{form.correction()['line']}")


@require_GET
def original(request: Request, id: UUID) -> HttpResponse:
    """Give the document back byte for byte."""
    permissions.may_read(request.person).or_refuse()
    found = find(Document, request, pk=id)
    name = slugify(found.name) or "document"
    headers = {"Content-Disposition": f'attachment; filename="{name}.md"'}
    return HttpResponse(bytes(found.original), content_type="text/markdown", headers=headers)


def _contents(found: Document, show: str, person: Any) -> dict[str, Any]:
    counts = document_import.count(found)
    shown = show if show in set(Became) else ""
    may_edit = permissions.may_edit(person, found)
    rows = rows_of(found, editable=bool(may_edit))
    return {
        "document": found,
        "drafts": document_import.drafts_of(found),
        "rows": [row for row in rows if shown in ("", row.became)],
        "steps": sum(row.is_step for row in rows),
        "shown": shown,
        "counts": counts,
        "total": sum(counts.values()),
        "may_edit": may_edit,
        "correctable": document_import.is_correctable(found),
    }


@require_GET
def paper(request: Request, slug: str, number: int) -> HttpResponse:
    """Show a revision as it is printed."""
    revision = _find(request, slug, number)
    context = {"revision": revision, "playbook": revision.playbook, "parts": parts_of(markdown_of(revision))}
    return render(request, "playbooks/paper.html", context)


@require_GET
def markdown(request: Request, slug: str, number: int) -> HttpResponse:
    """Give a revision as Markdown, to be kept where it is found when the portal is down."""
    return _file(markdown_of(_find(request, slug, number)), f"{slug}-{number}.md", MARKDOWN)


@require_GET
def yaml(request: Request, slug: str, number: int) -> HttpResponse:
    """Give the text of a revision as it was written; sent back, it has the same hash."""
    return _file(_find(request, slug, number).content, f"{slug}-{number}.yaml", YAML)


def _find(request: Request, slug: str, number: int) -> Revision:
    permissions.may_read(request.person).or_refuse()
    return find(Revision.objects.select_related("playbook"), request, playbook__slug=slug, number=number)


def _file(text: str, name: str, kind: str) -> HttpResponse:
    return HttpResponse(text, content_type=kind, headers={"Content-Disposition": f'attachment; filename="{name}"'})

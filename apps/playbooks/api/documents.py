"""API for imported documents: the outcome of every line, and the drafts created from them."""

from __future__ import annotations

from typing import Any

from django.conf import settings
from django.urls import reverse
from ninja import Router

from apps.accounts import rest_api
from apps.accounts.requests import Request
from apps.playbooks import document_import, permissions
from apps.playbooks.models import Document

router = Router(tags=["playbooks"])


@router.get("/playbooks/documents/{id}", summary="Get an imported document")
def get_document(request: Request, id: str) -> dict[str, Any]:
    """Returns the import outcome of every line of a document, and the drafts created from it."""
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    return serialize_document(rest_api.get_or_404(Document, request, pk=id))


class Correction(rest_api.Body):
    """Reassigns the block that starts at `line`. `wish` is the target: step, part, background, when, person …"""

    line: int
    wish: str


@router.post("/playbooks/documents/{id}/corrections", summary="Correct an imported document")
@rest_api.idempotent
def create_document_correction(request: Request, id: str, body: Correction) -> dict[str, Any]:
    """Reassigns a block of lines and rebuilds the drafts. A draft that was edited since is never overwritten."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    person = rest_api.require_person(request)
    permissions.may_edit(person, request.organisation).raise_if_denied()
    document = rest_api.get_or_404(Document, request, pk=id)
    return serialize_document(document_import.correct(document, by=person, line=body.line, correction=body.wish))


def serialize_document(document: Document) -> dict[str, Any]:
    """Serialize a document for the API. `became` is one of understood, person, decision and kept."""
    drafts = [
        {
            "slug": revision.playbook.slug,
            "revision": revision.number,
            "name": revision.playbook.name,
            "state": revision.state,
            "html_url": _build_html_url("revision", revision.playbook.slug, revision.number),
        }
        for revision in document_import.list_drafts(document)
    ]
    return {
        "id": str(document.pk),
        "name": document.name,
        "drafts": drafts,
        "lines": document.import_report["lines"],
        "left_out": document.import_report["left_out"],
        "counts": document_import.count_line_outcomes(document),
        "created_at": document.created_at,
        "html_url": _build_html_url("document", document.pk),
    }


def _build_html_url(url_name: str, *args: Any) -> str:
    return settings.BASE_URL + reverse(f"playbooks:{url_name}", args=args)

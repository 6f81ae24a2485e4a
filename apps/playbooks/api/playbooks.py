"""Playbooks for programs: drafted from YAML, JSON or a document, read revision by revision, published."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from django.conf import settings
from django.http import HttpResponse
from django.urls import reverse
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.requests import Request
from apps.playbooks import (
    document_import,
    library,
    lifecycle,
    permissions,
    review,
    upkeep,
)
from apps.playbooks.api.documents import document_as_json
from apps.playbooks.file_format import writer
from apps.playbooks.file_format.parser import parse_json_text
from apps.playbooks.linter.linter import report
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.publication import Reasons, report_on
from apps.playbooks.yaml_text.nodes import LARGEST_BYTES
from apps.playbooks.yaml_text.problems import Invalid
from apps.timeline.exceptions import Missing, Unacceptable

router = Router(tags=["playbooks"])
JSON_TYPES = {"application/json", "text/json"}
MARKDOWN_TYPES = {"text/markdown", "text/x-markdown"}
ACCEPTED = {
    "requestBody": {
        "required": True,
        "content": {
            "application/yaml": {"schema": {"type": "string"}},
            "application/json": {"schema": {"type": "object"}},
            "text/markdown": {"schema": {"type": "string"}},
        },
    }
}


class Playbooks(rest_api.Listing):
    """The query of the list."""


class Publication(rest_api.Body):
    """Why the revision is published; `edits` refuses a draft that changed since it was read.

    `reasons` say why warnings may stand, by the `key` or the `code` of the finding. The comment is the reason for all
    others; with reasons and no comment, each warning needs one.
    """

    comment: str = Field(default="", max_length=lifecycle.LONGEST_COMMENT)
    edits: int | None = None
    reasons: dict[str, str] | None = None


class Retirement(rest_api.Body):
    """Why it is no longer offered."""

    reason: str


@router.get("/playbooks", summary="List playbooks")
def list_playbooks(request: Request, listing: Query[Playbooks]) -> dict[str, Any]:
    """Return the organisation's playbooks, oldest first."""
    permissions.may_read(rest_api.actor_of(request)).or_refuse()
    rows = Playbook.objects.filter(organisation=request.organisation).select_related("published")
    found, cursor = rest_api.slice_of(request, rows)
    drafts = library.newest_drafts(found)
    return {"items": [playbook_as_json(one, drafts) for one in found], "next": cursor}


@router.post(
    "/playbooks", response={201: dict}, openapi_extra=ACCEPTED, summary="Draft a revision from YAML, JSON or a document"
)
@rest_api.idempotent
def create_draft(request: Request) -> Any:
    """Keep the body as a new draft revision; the first makes the playbook. 422 names every line to repair.

    A document in Markdown becomes a draft for each of its procedures: the answer is the first, with `document`.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    person = rest_api.person_of(request)
    permissions.may_edit(person, request.organisation).or_refuse()  # before anything is said about the text
    if _kind_of(request) in MARKDOWN_TYPES:
        document = document_import.bring(request.organisation, by=person, data=_body(request))
        first = document_import.drafts_of(document)[0]
        return Status(201, revision_as_json(first) | {"document": document_as_json(document)})
    revision = lifecycle.draft(request.organisation, by=person, content=_content(request))
    return Status(201, revision_as_json(revision))


@router.post(
    "/playbooks/findings", response={200: dict}, openapi_extra=ACCEPTED, summary="Try a text without saving it"
)
def create_findings(request: Request) -> Any:
    """Return what the linter finds in the body, errors first, and whether it could be published. Nothing is saved.

    422 names every line to repair of a text that is no playbook yet.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    permissions.may_read(rest_api.actor_of(request)).or_refuse()
    _, definition = lifecycle.read(_content(request))
    found = report(definition, library.catalogue_for(request.organisation.pk))
    return {"findings": [vars(one) for one in found.findings], "publishable": not found.errors}


@router.get("/playbooks/{slug}", summary="One playbook")
def get_playbook(request: Request, slug: str) -> dict[str, Any]:
    """Return a playbook with its published revision."""
    permissions.may_read(rest_api.actor_of(request)).or_refuse()
    playbook = _playbook(request, slug)
    published = playbook.published
    return playbook_as_json(playbook) | {"definition": _document(published) if published else None}


@router.get("/playbooks/{slug}/revisions/{number}", summary="One revision")
def get_revision(request: Request, slug: str, number: str) -> Any:
    """Return a revision: its text, what it says, and what the linter finds.

    `Accept: text/markdown` gives it as people follow it on paper, `Accept: application/yaml` only its text.
    """
    permissions.may_read(rest_api.actor_of(request)).or_refuse()
    revision = revision_of(request, slug, number)
    wanted = request.get_preferred_type(["application/json", "text/markdown", "application/yaml"])
    if wanted == "text/markdown":
        return HttpResponse(library.markdown_of(revision), content_type=library.MARKDOWN)
    if wanted == "application/yaml":
        return HttpResponse(revision.content, content_type=library.YAML)
    return revision_as_json(revision)


@router.post(
    "/playbooks/{slug}/revisions/{number}/publication",
    response={201: dict, 202: dict},
    summary="Publish a revision",
)
@rest_api.idempotent
def create_publication(request: Request, slug: str, number: str, body: Publication | None = None) -> Any:
    """Make the draft what new plans use; 202 with `approval` where others must approve first.

    409 where it is published already, 422 where errors stop it or a warning has no reason; `findings` names them.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    body = body or Publication()
    by = rest_api.person_of(request)
    revision = lifecycle.publish(
        revision_of(request, slug, number),
        by=by,
        comment=body.comment or f"Published by a program of {by.name}, without a comment.",
        edits=body.edits,
        said=Reasons(body.reasons, body.comment) if body.reasons is not None else None,
    )
    if question := review.open_about(revision).first():
        return Status(202, {**revision_as_json(revision), "approval": str(question.pk)})
    return Status(201, revision_as_json(revision))


@router.post("/playbooks/{slug}/retirement", response={201: dict}, summary="No longer offer a playbook")
@rest_api.idempotent
def create_retirement(request: Request, slug: str, body: Retirement) -> Any:
    """Runs under way keep it, its revisions stay. 409 where it is retired already."""
    rest_api.require_scope(request, rest_api.ADMIN)
    by = rest_api.person_of(request)
    return Status(201, playbook_as_json(upkeep.retire(_playbook(request, slug), by=by, reason=body.reason)))


@router.post("/playbooks/{slug}/return", response={201: dict}, summary="Offer a retired playbook again")
@rest_api.idempotent
def create_return(request: Request, slug: str) -> Any:
    """It comes back with the revision that was published."""
    rest_api.require_scope(request, rest_api.ADMIN)
    return Status(201, playbook_as_json(upkeep.offer_again(_playbook(request, slug), by=rest_api.person_of(request))))


@router.post("/playbooks/{slug}/confirmation", response={201: dict}, summary="Say that a playbook is still right")
@rest_api.idempotent
def create_confirmation(request: Request, slug: str) -> Any:
    """Somebody has read the published revision: the next review is due as the playbook says."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    return Status(201, playbook_as_json(upkeep.confirm(_playbook(request, slug), by=rest_api.person_of(request))))


def playbook_as_json(playbook: Playbook, drafts: Mapping[Any, Revision] | None = None) -> dict[str, Any]:
    """Return what programs see of a playbook; `drafts` are those of `newest_drafts`, where several are listed."""
    draft = (library.newest_drafts([playbook]) if drafts is None else drafts).get(playbook.pk)
    return {
        "id": str(playbook.pk),
        "slug": playbook.slug,
        "name": playbook.name,
        "kind": playbook.kind,
        "published_revision": playbook.published.number if playbook.published else None,
        "draft_revision": draft.number if draft else None,
        "created_at": playbook.created_at,
        "last_used_at": playbook.last_used_at,
        "last_drilled_at": playbook.last_drilled_at,
        "review_due_at": playbook.review_due_at,
        "stale": list(upkeep.why_stale(playbook).values()),
        "retired_at": playbook.retired_at,
        "retired_because": playbook.retired_because,
        "html_url": _address("playbook", playbook.slug),
    }


def revision_as_json(revision: Revision) -> dict[str, Any]:
    """Return what programs see of a revision; `number` and `revision` are the same."""
    return {
        "id": str(revision.pk),
        "slug": revision.playbook.slug,
        "number": revision.number,
        "revision": revision.number,
        "state": revision.state,
        "content": revision.content,
        "content_hash": revision.content_hash,
        "definition": _document(revision),
        "findings": [vars(finding) for finding in report_on(revision).findings],
        "reasons": revision.reasons,
        "edits": revision.edits,
        "comment": revision.comment,
        "created_at": revision.created_at,
        "created_by": revision.created_by.name if revision.created_by else None,
        "published_at": revision.published_at,
        "published_by": revision.published_by.name if revision.published_by else None,
        "html_url": _address("revision", revision.playbook.slug, revision.number),
    }


def _address(page: str, *names: Any) -> str:
    return settings.BASE_URL + reverse(f"playbooks:{page}", args=names)


def _document(revision: Revision) -> dict[str, Any]:
    return writer.document(library.definition_of(revision))


def _playbook(request: Request, slug: str) -> Playbook:
    return rest_api.find(Playbook.objects.select_related("published"), request, slug=slug)


def revision_of(request: Request, slug: str, number: str) -> Revision:
    """Return the revision that a path names. Raises Missing."""
    if not (number.isascii() and number.isdigit() and len(number) < 10):
        raise Missing("There is no such thing here.")
    rows = Revision.objects.select_related("playbook", "created_by", "published_by")
    return rest_api.find(rows, request, playbook__slug=slug, number=int(number))


def _kind_of(request: Request) -> str:
    return (request.content_type or "").lower()


def _body(request: Request) -> bytes:
    if len(request.body) > LARGEST_BYTES:
        raise rest_api.TooLarge("A playbook has at most 256 KB. Nothing was saved.")
    return request.body


def _content(request: Request) -> str:
    """Return the body as YAML text, whatever it came as. Raises TooLarge or Unacceptable."""
    body = _body(request)
    if _kind_of(request) in JSON_TYPES:
        try:
            return writer.to_yaml(parse_json_text(body))
        except Invalid as invalid:
            raise lifecycle.unacceptable(invalid) from invalid
    try:
        return body.decode("utf-8")
    except UnicodeDecodeError as error:
        raise Unacceptable("The body is not UTF-8 text. Nothing was saved.", code="malformed") from error

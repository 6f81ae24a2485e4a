"""Playbooks API: create drafts from YAML, JSON or Markdown, read revisions, and publish them."""

from __future__ import annotations

from django.http import HttpResponse
from ninja import Query, Router, Status
from pydantic import Field

from apps.playbooks import defaults, library, lifecycle, permissions
from apps.playbooks.api.bodies import (
    OPENAPI_REQUEST_BODY,
    read_body_as_yaml,
)
from apps.playbooks.api.schemas import (
    PlaybookDetailResponse,
    PlaybookFinding,
    PlaybookFindingsResponse,
    PlaybookResponse,
    PublishedRevisionResponse,
    RevisionResponse,
    SubmittedRevisionResponse,
)
from apps.playbooks.file_format import writer
from apps.playbooks.lifecycle import review, upkeep
from apps.playbooks.lifecycle.publication import Justifications
from apps.playbooks.linter.linter import build_report
from apps.playbooks.lookups import get_revision_or_404
from apps.playbooks.models import Playbook
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["playbooks"])


class PublicationRequest(rest_api.Body):
    """A publication request. If `edits` is given, the request fails when the draft has changed since it was read.

    `reasons` justifies linter warnings by the finding's `key` or `code`. The comment justifies all others; with
    `reasons` and no comment, every warning needs an entry.
    """

    comment: str = Field(default="", max_length=lifecycle.MAX_COMMENT_LENGTH)
    edits: int | None = None
    reasons: dict[str, str] | None = None


class RetirementRequest(rest_api.Body):
    """Why the playbook is retired."""

    reason: str


@router.get("/playbooks", response=rest_api.Page[PlaybookResponse], summary="List playbooks")
def list_playbooks(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[PlaybookResponse]:
    """Returns the organisation's playbooks, oldest first."""
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    playbooks = Playbook.objects.filter(organisation=request.organisation).select_related(
        "published", "git_source__pushed_by"
    )
    page_rows, cursor = rest_api.get_keyset_page(request, playbooks)
    return rest_api.Page(items=PlaybookResponse.from_models(page_rows), next=cursor)


@router.post(
    "/playbooks/findings",
    response=PlaybookFindingsResponse,
    openapi_extra=OPENAPI_REQUEST_BODY,
    summary="Validate a playbook without saving",
)
def create_findings(request: Request) -> PlaybookFindingsResponse:
    """Lints the body and returns the findings, errors first, and whether it can be published. Nothing is saved.

    If the body cannot be parsed as a playbook, a 422 lists every invalid line.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    _, definition = lifecycle.parse_content(read_body_as_yaml(request))
    lint_report = build_report(definition, library.build_catalogue(request.organisation.pk))
    findings = [PlaybookFinding.model_validate(finding) for finding in lint_report.findings]
    return PlaybookFindingsResponse(findings=findings, publishable=not lint_report.errors)


@router.get("/playbooks/{slug}", response=PlaybookDetailResponse, summary="Get a playbook")
def get_playbook(request: Request, slug: str) -> PlaybookDetailResponse:
    """Returns a playbook with the definition of its published revision."""
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    playbook = _get_playbook_or_404(request, slug)
    definition = writer.to_document(library.get_definition(playbook.published)) if playbook.published else None
    playbook_fields = dict(PlaybookResponse.from_model(playbook))
    return PlaybookDetailResponse(**playbook_fields, definition=definition)


@router.get("/playbooks/{slug}/revisions/{number}", response=RevisionResponse, summary="Get a revision")
def get_revision(request: Request, slug: str, number: str) -> RevisionResponse | HttpResponse:
    """Returns a revision with its source text, parsed definition and linter findings.

    `Accept: text/markdown` returns a printable runbook, and `Accept: application/yaml` only the source text.
    """
    permissions.may_read(rest_api.get_actor(request)).raise_if_denied()
    revision = get_revision_or_404(request, slug, number)
    media_type = request.get_preferred_type(["application/json", "text/markdown", "application/yaml"])
    if media_type == "text/markdown":
        markdown = library.render_markdown(revision, rest_api.get_actor(request))
        return HttpResponse(markdown, content_type=library.MARKDOWN_CONTENT_TYPE)
    if media_type == "application/yaml":
        return HttpResponse(revision.content, content_type=library.YAML_CONTENT_TYPE)
    return RevisionResponse.from_model(revision)


@router.post(
    "/playbooks/{slug}/revisions/{number}/publication",
    response={201: PublishedRevisionResponse, 202: SubmittedRevisionResponse},
    summary="Publish a revision",
)
@rest_api.idempotent
def create_publication(
    request: Request, slug: str, number: str, body: PublicationRequest | None = None
) -> Status[PublishedRevisionResponse]:
    """Publishes the draft for use by new plans. Returns 202 with `approval` if others must approve first.

    Returns 409 if it is already published, and 422 with `findings` if it has errors or an unjustified warning.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    body = body or PublicationRequest()
    actor = rest_api.require_person(request)
    draft = get_revision_or_404(request, slug, number)
    default_changes = defaults.describe_publication(draft, actor)
    revision = lifecycle.publish(
        draft,
        by=actor,
        comment=body.comment or f"Published via the API by {actor.name} with no comment.",
        edits=body.edits,  # makes publishing fail if the draft has changed since the client read it
        # `reasons` justify individual lint warnings, and the comment then justifies the remaining ones.
        justifications=Justifications(body.reasons, body.comment) if body.reasons is not None else None,
    )
    response = PublishedRevisionResponse(**dict(RevisionResponse.from_model(revision)), default_changes=default_changes)
    if approval_request := review.get_open_requests(revision).first():
        return Status(202, SubmittedRevisionResponse(**dict(response), approval=approval_request.pk))
    return Status(201, response)


@router.post("/playbooks/{slug}/retirement", response={201: PlaybookResponse}, summary="Retire a playbook")
@rest_api.idempotent
def create_retirement(request: Request, slug: str, body: RetirementRequest) -> Status[PlaybookResponse]:
    """Runs in progress are unaffected and its revisions are kept. Returns 409 if it is already retired."""
    rest_api.require_scope(request, rest_api.ADMIN)
    actor = rest_api.require_person(request)
    playbook = upkeep.retire(_get_playbook_or_404(request, slug), by=actor, reason=body.reason)
    return Status(201, PlaybookResponse.from_model(playbook))


@router.post(
    "/playbooks/{slug}/reinstatement", response={201: PlaybookResponse}, summary="Reinstate a retired playbook"
)
@rest_api.idempotent
def reinstate_playbook(request: Request, slug: str) -> Status[PlaybookResponse]:
    """The playbook becomes available again with its last published revision."""
    rest_api.require_scope(request, rest_api.ADMIN)
    playbook = upkeep.reinstate(_get_playbook_or_404(request, slug), by=rest_api.require_person(request))
    return Status(201, PlaybookResponse.from_model(playbook))


@router.post("/playbooks/{slug}/confirmation", response={201: PlaybookResponse}, summary="Mark a playbook as reviewed")
@rest_api.idempotent
def create_confirmation(request: Request, slug: str) -> Status[PlaybookResponse]:
    """Records a review of the published revision, and schedules the next one by the playbook's review interval."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    playbook = upkeep.confirm(_get_playbook_or_404(request, slug), by=rest_api.require_person(request))
    return Status(201, PlaybookResponse.from_model(playbook))


def _get_playbook_or_404(request: Request, slug: str) -> Playbook:
    return rest_api.get_or_404(Playbook.objects.select_related("published"), request, slug=slug)

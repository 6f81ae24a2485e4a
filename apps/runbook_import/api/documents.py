"""API for imported documents: their outline, questions and drafts, and the choices about them."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from ninja import Router
from pydantic import Field

from apps.accounts.models import Person
from apps.playbooks import permissions
from apps.playbooks.api import get_revision_url
from apps.playbooks.models import Document
from apps.runbook_import import lifecycle, stored_drafts
from apps.runbook_import.extraction.steps import DraftStep
from apps.runbook_import.outline.choices import ImportQuestion, QuestionKind
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.outline.sections import Section
from apps.runbook_import.stored_drafts import StoredDraft
from apps.runbook_import.text.source import MAX_LINES
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["playbooks"])


class DocumentSection(rest_api.ResponseSchema):
    """A heading or label in the document. The root section has line 0."""

    line: int
    parent: int | None = Field(description="The line of the parent section.")
    title: str
    role: Role

    @classmethod
    def from_section(cls, section: Section) -> Self:
        parent_line = section.parent.line if section.parent else None
        return cls(line=section.line, parent=parent_line, title=section.full_title, role=section.role)


class DocumentQuestionOption(rest_api.ResponseSchema):
    """A valid answer to a question."""

    value: str
    label: str


class DocumentQuestion(rest_api.ResponseSchema):
    """A question from the importer about the section or step at `line`."""

    id: str
    kind: QuestionKind
    line: int
    lines: list[int] = Field(description="The lines of all sections or blocks that the answer applies to.")
    text: str
    options: list[DocumentQuestionOption]
    default: str
    answer: str | None
    draft_keys: list[int] = Field(description="The drafts that the answer can change.")

    @classmethod
    def from_question(cls, question: ImportQuestion) -> Self:
        return cls.from_row(
            question,
            lines=list(question.lines),
            options=[DocumentQuestionOption(value=value, label=label) for value, label in question.options.items()],
            draft_keys=list(question.draft_keys),
        )


class DocumentOffer(rest_api.ResponseSchema):
    """An automated action that could replace a step's commands."""

    key: str
    title: str
    note: str
    destructive: bool


class DocumentStep(rest_api.ResponseSchema):
    """A step of the document."""

    line: int
    name: str
    automation: str | None = Field(description="The key of the accepted offer.")
    offers: list[DocumentOffer]

    @classmethod
    def from_step(cls, step: DraftStep) -> Self:
        """Serialize an imported step. Its `offers` are suggested automations, of which the author may accept one."""
        return cls(
            line=step.line,
            name=step.name,
            automation=step.accepted_offer.key if step.accepted_offer else None,
            offers=[DocumentOffer.model_validate(offer) for offer in step.offers],
        )


class DocumentDraft(rest_api.ResponseSchema):
    """A revision that was created from the document."""

    key: int | None
    slug: str
    revision: int
    name: str
    state: str
    detached: bool = Field(description="Whether it was edited or published since, and so is no longer rebuilt.")
    steps: list[DocumentStep]
    html_url: str

    @classmethod
    def from_stored_draft(cls, stored: StoredDraft) -> Self:
        revision = stored.revision
        return cls(
            key=stored.key,
            slug=revision.playbook.slug,
            revision=revision.number,
            name=revision.playbook.name,
            state=revision.state,
            detached=stored.is_detached,
            steps=[DocumentStep.from_step(step) for step in stored.draft.steps] if stored.draft else [],
            html_url=get_revision_url(revision.playbook.slug, revision.number),
        )


class DocumentDiscardedDraft(rest_api.ResponseSchema):
    """A draft that the author discarded."""

    key: int
    name: str


class DocumentLine(rest_api.ResponseSchema):
    """How the importer handled a line."""

    line: int
    outcome: str = Field(description="`understood`, `person` (a manual step), `decision` or `kept` (not in a draft).")
    text: str
    draft: str = Field(description="The slug of the draft that uses it. Empty if it applies to all.")


class DocumentResponse(rest_api.ResponseSchema):
    """An imported document."""

    id: UUID
    name: str
    outline: list[DocumentSection]
    questions: list[DocumentQuestion]
    drafts: list[DocumentDraft]
    discarded: list[DocumentDiscardedDraft]
    lines: list[DocumentLine]
    left_out: list[str] = Field(description="What the drafts omit, one sentence each.")
    counts: dict[str, int] = Field(description="The number of lines for each value of `outcome`.")
    created_at: datetime
    html_url: str

    @classmethod
    def from_model(cls, document: Document, viewer: Person | None) -> Self:
        # A document has no outline if it was already a complete playbook, or was imported by an older version.
        outline = lifecycle.get_outline(document)
        sections = outline.root.walk() if outline else []
        questions = lifecycle.list_questions(document, outline, viewer) if outline else []
        drafts = stored_drafts.list_stored_drafts(document, outline)
        discarded_drafts = outline.discarded_drafts if outline else []
        return cls.from_row(
            document,
            outline=[DocumentSection.from_section(section) for section in sections],
            questions=[DocumentQuestion.from_question(question) for question in questions],
            drafts=[DocumentDraft.from_stored_draft(stored) for stored in drafts],
            discarded=[DocumentDiscardedDraft.model_validate(draft) for draft in discarded_drafts],
            lines=[DocumentLine.from_row(line) for line in document.report_lines],
            left_out=document.import_report["left_out"],
            counts=lifecycle.count_line_outcomes(document),
            html_url=settings.BASE_URL + reverse("runbook_import:document", args=[document.pk]),
        )


@router.get("/playbooks/documents/{id}", response=DocumentResponse, summary="Get an imported document")
def get_document(request: Request, id: str) -> DocumentResponse:
    """Returns a document's outline, the importer's questions, the drafts and the outcome of every line."""
    actor = rest_api.get_actor(request)
    permissions.may_read(actor).raise_if_denied()
    document = rest_api.get_or_404(Document, request, pk=id)
    viewer = actor if isinstance(actor, Person) else None
    return DocumentResponse.from_model(document, viewer)


class DocumentCorrection(rest_api.Body):
    """Reassigns the block that starts at `line`. `treat_as` is step, part, background, person, an offer's key …"""

    line: int
    treat_as: str


@router.post("/playbooks/documents/{id}/corrections", response=DocumentResponse, summary="Correct an imported document")
@rest_api.idempotent
def create_document_correction(request: Request, id: str, body: DocumentCorrection) -> DocumentResponse:
    """Reassigns a block of lines and rebuilds the drafts. A draft that was edited since is never overwritten."""
    person = _require_editor(request)
    document = rest_api.get_or_404(Document, request, pk=id)
    corrected = lifecycle.correct(document, by=person, line=body.line, correction=body.treat_as)
    return DocumentResponse.from_model(corrected, person)


class DocumentChoices(rest_api.Body):
    """`roles` is keyed by a section's line, and `answers` by question ID. `discard` and `restore` list draft keys.

    A role applies to the section's whole subtree; null returns the section to its preselected role.
    """

    roles: dict[int, Role | None] = Field(default_factory=dict, max_length=MAX_LINES)
    answers: dict[str, str] = Field(default_factory=dict, max_length=MAX_LINES)
    discard: list[int] = Field(default_factory=list, max_length=MAX_LINES)
    restore: list[int] = Field(default_factory=list, max_length=MAX_LINES)


@router.post(
    "/playbooks/documents/{id}/choices",
    response=DocumentResponse,
    summary="Mark sections and answer an import's questions",
)
@rest_api.idempotent
def create_document_choices(request: Request, id: str, body: DocumentChoices) -> DocumentResponse:
    """Stores the choices and rebuilds the drafts. A draft that was edited or published since is never overwritten."""
    person = _require_editor(request)
    document = rest_api.get_or_404(Document, request, pk=id)
    changes = lifecycle.ChoiceChanges(body.roles, body.answers, discard=body.discard, restore=body.restore)
    document = lifecycle.choose(document, by=person, changes=changes)
    return DocumentResponse.from_model(document, person)


def _require_editor(request: Request) -> Person:
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    person = rest_api.require_person(request)
    permissions.may_edit(person, request.organisation).raise_if_denied()
    return person

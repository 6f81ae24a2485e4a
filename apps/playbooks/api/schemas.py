"""Response schemas for playbooks and their revisions."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.approvals.voters import list_open_slots
from apps.playbooks import library
from apps.playbooks.file_format import writer
from apps.playbooks.git import sources
from apps.playbooks.lifecycle import upkeep
from apps.playbooks.lifecycle.publication import lint_revision
from apps.playbooks.lifecycle.review import OpenReview, find_open_review, list_open_reviews
from apps.playbooks.models import GitSource, Playbook, Revision
from apps.web import rest_api

DEFINITION_DESCRIPTION = "The parsed playbook, in the format of the playbook JSON Schema. Default values are omitted."

DEFAULT_CHANGES_DESCRIPTION = "Describes where publishing changes the default rollback playbook, and to which one."


def get_revision_url(slug: str, number: int) -> str:
    """Return the absolute URL of a revision's page."""
    return str(settings.BASE_URL + reverse("playbooks:revision", args=[slug, number]))


class PlaybookFinding(rest_api.ResponseSchema):
    """A linter error or warning. `step`, `line` and `column` are 1-based."""

    level: str = Field(description="`error` or `warning`.")
    code: str
    message: str
    advice: str
    path: str = Field(description="Its location in the playbook, such as `steps[2].with.prefix`.")
    step: int | None
    line: int | None
    column: int | None
    key: str = Field(description="A fingerprint that survives reordering. Justifications refer to it.")


class PlaybookFindingsResponse(rest_api.ResponseSchema):
    """The result of linting a playbook."""

    findings: list[PlaybookFinding]
    publishable: bool


class PlaybookJustification(rest_api.ResponseSchema):
    """Why a revision was published despite a warning. `key`, `code` and `message` are the warning's."""

    key: str
    code: str
    message: str
    reason: str
    by: str
    at: str = Field(description="An ISO 8601 timestamp.")


class PlaybookReviewSlot(rest_api.ResponseSchema):
    """A vote that is still needed."""

    roles: list[str] = Field(description="The roles that may cast it. Empty if any permitted voter may.")


class PlaybookReview(rest_api.ResponseSchema):
    """An open request to approve a revision's publication."""

    revision: int
    approval: UUID
    requested_by: str
    requested_at: datetime
    expires_at: datetime
    awaiting: list[PlaybookReviewSlot]

    @classmethod
    def from_review(cls, open_review: OpenReview) -> Self:
        approval_request = open_review.approval_request
        return cls(
            revision=open_review.revision.number,
            approval=approval_request.pk,
            requested_by=approval_request.requester.name,
            requested_at=approval_request.requested_at,
            expires_at=approval_request.expires_at,
            awaiting=[PlaybookReviewSlot.model_validate(slot) for slot in list_open_slots(approval_request)],
        )


class PlaybookSource(rest_api.ResponseSchema):
    """The file in Git that manages a playbook, as it was last pushed."""

    repository: str | None
    path: str
    commit: str | None
    url: str | None
    has_uncommitted_changes: bool
    text_hash: str
    revision: int
    pushed_by: str
    pushed_at: datetime
    edited_in_portal: bool
    deleted_at: datetime | None = Field(description="When the file was deleted in Git, if a push has reported that.")

    @classmethod
    def from_model(cls, source: GitSource, latest: Revision | None) -> Self:
        """`latest` is the playbook's latest draft, or else its published revision."""
        return cls.from_row(
            source,
            repository=source.repository or None,
            commit=source.commit or None,
            text_hash=sources.hash_text(source.content),
            revision=source.revision_number,
            pushed_by=source.pushed_by.name,
            deleted_at=source.playbook.file_deleted_at,
            edited_in_portal=latest is not None and sources.has_portal_changes(source, latest),
        )


class PlaybookResponse(rest_api.ResponseSchema):
    """A playbook, with the numbers of its published revision and its latest draft."""

    id: UUID
    slug: str
    name: str
    kind: str
    published_revision: int | None
    draft_revision: int | None
    review: PlaybookReview | None
    created_at: datetime
    last_used_at: datetime | None
    last_drilled_at: datetime | None
    review_due_at: datetime | None
    stale: list[str] = Field(description="Why the published revision may be out of date.")
    retired_at: datetime | None
    retirement_reason: str
    source: PlaybookSource | None = Field(description="Null unless it is managed in Git.")
    html_url: str

    @classmethod
    def from_model(cls, playbook: Playbook) -> Self:
        return cls.from_models([playbook])[0]

    @classmethod
    def from_models(cls, playbooks: Sequence[Playbook]) -> list[Self]:
        """Loads the drafts and reviews of all the playbooks at once."""
        drafts = library.find_latest_drafts(playbooks)
        reviews = {entry.revision.playbook_id: entry for entry in list_open_reviews(playbooks)}
        return [cls._build(playbook, drafts.get(playbook.pk), reviews.get(playbook.pk)) for playbook in playbooks]

    @classmethod
    def _build(cls, playbook: Playbook, draft: Revision | None, open_review: OpenReview | None) -> Self:
        source = sources.find_source(playbook)
        return cls.from_row(
            playbook,
            published_revision=playbook.published.number if playbook.published else None,
            draft_revision=draft.number if draft else None,
            review=PlaybookReview.from_review(open_review) if open_review else None,
            stale=list(upkeep.list_current_stale_reasons(playbook).values()),
            source=PlaybookSource.from_model(source, draft or playbook.published) if source else None,
            html_url=settings.BASE_URL + reverse("playbooks:playbook", args=[playbook.slug]),
        )


class PlaybookDetailResponse(PlaybookResponse):
    """A playbook with the definition of its published revision."""

    definition: dict[str, object] | None = Field(description=DEFINITION_DESCRIPTION)


class RevisionResponse(rest_api.ResponseSchema):
    """A revision of a playbook. `number` and `revision` have the same value."""

    id: UUID
    slug: str
    number: int
    revision: int
    state: str = Field(description="`draft` or `published`.")
    review: PlaybookReview | None
    content: str = Field(description="The YAML source.")
    content_hash: str
    definition: dict[str, object] = Field(description=DEFINITION_DESCRIPTION)
    findings: list[PlaybookFinding]
    reasons: list[PlaybookJustification]
    edits: int = Field(description="How often the draft was edited. Send it with a publication to detect changes.")
    comment: str
    created_at: datetime
    created_by: str | None
    published_at: datetime | None
    published_by: str | None
    html_url: str

    @classmethod
    def from_model(cls, revision: Revision) -> Self:
        open_review = find_open_review(revision)
        return cls.from_row(
            revision,
            slug=revision.playbook.slug,
            revision=revision.number,
            review=PlaybookReview.from_review(open_review) if open_review else None,
            definition=writer.to_document(library.get_definition(revision)),
            findings=[PlaybookFinding.model_validate(finding) for finding in lint_revision(revision).findings],
            reasons=revision.reasons,  # the justifications of lint warnings
            edits=revision.edits,  # lets a client detect that the draft has changed
            created_by=revision.created_by.name if revision.created_by else None,
            published_by=revision.published_by.name if revision.published_by else None,
            html_url=get_revision_url(revision.playbook.slug, revision.number),
        )


class PublishedRevisionResponse(RevisionResponse):
    """The result of a publication request."""

    default_changes: list[str] = Field(description=DEFAULT_CHANGES_DESCRIPTION)


class SubmittedRevisionResponse(PublishedRevisionResponse):
    """A draft that is published once others approve it."""

    approval: UUID

"""Response schemas for playbooks that are kept in Git."""

from __future__ import annotations

from datetime import datetime
from typing import Literal, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.accounts.models import Organisation
from apps.playbooks import library
from apps.playbooks.api.schemas import DEFAULT_CHANGES_DESCRIPTION, PlaybookFinding, PlaybookSource, get_revision_url
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.git import push, sources
from apps.playbooks.git.comparison import Comparison, FileStatus
from apps.playbooks.git.conflicts import ConflictCode
from apps.playbooks.lifecycle.review import get_open_requests
from apps.playbooks.lifecycle.states import RevisionState
from apps.playbooks.models import Playbook, Revision
from apps.web import rest_api

VERSION_DESCRIPTION = "An opaque value that changes with every save. Send it as `base_version`."


class PlaybookFileSource(PlaybookSource):
    """The file in Git that manages a playbook, with the text that was last pushed."""

    content: str


class PlaybookFileResponse(rest_api.ResponseSchema):
    """The text of a playbook's latest draft, or else of its published revision."""

    organisation: str
    slug: str
    revision: int
    state: str
    version: str = Field(description=VERSION_DESCRIPTION)
    html_url: str
    content: str
    retired_at: datetime | None
    source: PlaybookFileSource | None

    @classmethod
    def from_model(cls, playbook: Playbook, latest: Revision, organisation: Organisation) -> Self:
        file_source = None
        if source := sources.find_source(playbook):
            source_fields = dict(PlaybookSource.from_model(source, latest))
            file_source = PlaybookFileSource(**source_fields, content=source.content)
        return cls(
            organisation=organisation.slug,
            slug=playbook.slug,
            revision=latest.number,
            state=latest.state,
            version=sources.get_version(latest),
            html_url=get_revision_url(playbook.slug, latest.number),
            content=latest.content,
            retired_at=playbook.retired_at,
            source=file_source,
        )


class PlaybookFileFinding(PlaybookFinding):
    """A linter error or warning in a file."""

    justified: bool = Field(description="Whether an earlier revision justified this warning.")


class PlaybookFileConflict(rest_api.ResponseSchema):
    """Why a file cannot be pushed."""

    code: ConflictCode
    message: str
    changed_by: list[str]
    changes: list[str]


class PlaybookExternalDraft(rest_api.ResponseSchema):
    """A draft that was written elsewhere, and of which the file only has a copy."""

    revision: int
    saved_by: str


class PlaybookFileStatus(rest_api.ResponseSchema):
    """What a push does with a file. `revision`, `state`, `version` and `html_url` are null if none is stored."""

    path: str
    slug: str | None
    status: FileStatus
    revision: int | None
    state: str | None
    version: str | None = Field(description=VERSION_DESCRIPTION)
    html_url: str | None
    findings: list[PlaybookFileFinding]
    conflict: PlaybookFileConflict | None
    external_draft: PlaybookExternalDraft | None

    @classmethod
    def from_comparison(cls, comparison: Comparison) -> PlaybookFileStatus:
        external_draft = comparison.external_draft
        playbook = comparison.playbook
        latest = comparison.latest if playbook else None
        return PlaybookFileStatus(
            path=comparison.file.path,
            slug=comparison.slug,
            status=comparison.status,
            revision=latest.number if latest else None,
            state=latest.state if latest else None,
            version=sources.get_version(latest) if latest else None,
            html_url=get_revision_url(playbook.slug, latest.number) if playbook and latest else None,
            findings=[
                PlaybookFileFinding(**finding.as_json(), justified=finding.key in comparison.justified_keys)
                for finding in comparison.findings
            ],
            conflict=PlaybookFileConflict.model_validate(comparison.conflict) if comparison.conflict else None,
            external_draft=PlaybookExternalDraft.model_validate(external_draft) if external_draft else None,
        )


class ComparedPlaybookFile(PlaybookFileStatus):
    """What a push would do with a file."""

    changes: list[str] = Field(description="How it differs from the latest revision.")
    publication_changes: list[str] = Field(description="How it differs from the published revision.")

    @classmethod
    def from_comparison(cls, comparison: Comparison) -> Self:
        return cls(
            **dict(PlaybookFileStatus.from_comparison(comparison)),
            changes=_list_changes(comparison),
            publication_changes=_list_publication_changes(comparison),
        )


class PlaybookComparisonResponse(rest_api.ResponseSchema):
    """The result of comparing files with the portal."""

    files: list[ComparedPlaybookFile]
    default_changes: list[str] = Field(description=DEFAULT_CHANGES_DESCRIPTION)


class PlaybookAwaitingReview(rest_api.ResponseSchema):
    """The draft is published once others approve it."""

    state: Literal["awaiting_review"]
    approval: UUID
    html_url: str


class PlaybookChangesRequested(rest_api.ResponseSchema):
    """A reviewer rejected the draft."""

    state: Literal["changes_requested"]


class PushedPlaybookFile(PlaybookFileStatus):
    """What a push did with a file."""

    review: PlaybookAwaitingReview | PlaybookChangesRequested | None

    @classmethod
    def from_comparison(cls, comparison: Comparison) -> Self:
        return cls(**dict(PlaybookFileStatus.from_comparison(comparison)), review=_find_review(comparison.latest))


class PlaybookPushResponse(rest_api.ResponseSchema):
    """The result of a push."""

    files: list[PushedPlaybookFile]
    default_changes: list[str] = Field(description=DEFAULT_CHANGES_DESCRIPTION)


def _list_publication_changes(comparison: Comparison) -> list[str]:
    """Describe what publishing the file would change: its differences from the published revision, not from a draft."""
    playbook = comparison.playbook
    is_retired = playbook is not None and playbook.retired_at is not None
    if comparison.definition is None or is_retired:
        return []
    if playbook is None or playbook.published is None:
        return ["The playbook is published for the first time."]
    return list(diff_playbooks(library.get_definition(playbook.published), comparison.definition).sentences)


def _list_changes(comparison: Comparison) -> list[str]:
    if not (comparison.changes_text and comparison.latest and comparison.definition):
        return []
    return list(diff_playbooks(library.get_definition(comparison.latest), comparison.definition).sentences)


def _find_review(revision: Revision | None) -> PlaybookAwaitingReview | PlaybookChangesRequested | None:
    if revision is None or revision.state != RevisionState.DRAFT:
        return None
    if approval_request := get_open_requests(revision).first():
        url = settings.BASE_URL + reverse("approvals:detail", args=[approval_request.pk])
        return PlaybookAwaitingReview(state="awaiting_review", approval=approval_request.pk, html_url=url)
    return PlaybookChangesRequested(state="changes_requested") if push.is_rejected(revision) else None

"""Playbook lifecycle: draft, revise, publish, restore and discard. A published revision is immutable."""

from __future__ import annotations

from datetime import timedelta
from functools import lru_cache
from typing import Any, NamedTuple

from django.db import IntegrityError, transaction
from django.utils import timezone

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.accounts.dual_control import record_change
from apps.accounts.models import Organisation, Person
from apps.approvals.baseline.advancing import record_approved_revision
from apps.approvals.control_changes import notify_approvers
from apps.approvals.models import ApprovalRequest
from apps.core.editing.authors import Authors, track_authors
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import events, library, permissions
from apps.playbooks.definition.field_names import to_stored_names
from apps.playbooks.definition.labelled_text import format_message
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import content_hash
from apps.playbooks.lifecycle import publication, review, upkeep
from apps.playbooks.lifecycle.publication import Justifications
from apps.playbooks.lifecycle.states import RevisionState, transition
from apps.playbooks.linter.linter import LintReport
from apps.playbooks.models import Document, Playbook, Revision
from apps.playbooks.yaml_text.problems import InvalidPlaybookError
from apps.playbooks.yaml_text.reader import parse_yaml
from apps.timeline.audit_log import System, record_event
from apps.web.pre_approval_tracking import track_pre_approvals

RESERVED_SLUGS = {"new", "preview", "drafts", "documents", "findings"}  # they would shadow URL routes
MAX_COMMENT_LENGTH = 2000
EDITING_PAUSE = timedelta(minutes=10)


@transaction.atomic
def create_draft(
    organisation: Organisation, *, by: Person | System, content: str, document: Document | None = None
) -> Revision:
    """Store content as a new draft, optionally linked to an imported document. The first draft creates the playbook.

    Raises `ForbiddenError` or `InvalidInputError`.
    """
    permissions.may_edit(by, organisation).raise_if_denied()
    content, definition = parse_content(content)
    playbook = lock_playbook(get_or_create_playbook(organisation, definition))
    revision = _create_revision(playbook, by=by, content=content, definition=definition, document=document)
    if document is None:
        record_event(events.DRAFTED, playbook, by=by, playbook=playbook.name, revision=revision.number)
    else:
        record_event(
            events.IMPORTED, playbook, by=by, playbook=playbook.name, revision=revision.number, document=document.name
        )
    return revision


@transaction.atomic
def revise(revision: Revision, *, by: Person | System, content: str, edits: int, is_autosave: bool = False) -> Revision:
    """Update a draft, using `edits` as an optimistic lock. A change withdraws any open review request.

    One person's uninterrupted autosaves are a single entry in the audit log.

    Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` with the difference if the draft was saved
    concurrently.
    """
    permissions.may_edit(by, revision).raise_if_denied()
    content, definition = parse_content(content)
    open_requests = review.lock_open_requests(revision)
    playbook = lock_playbook(revision.playbook)
    revision = playbook.revisions.select_for_update().get(pk=revision.pk)
    _require_draft(revision)
    if revision.edits != edits:
        raise _build_edit_conflict_error(revision, definition)
    if definition.slug != playbook.slug:
        raise build_slug_mismatch_error(playbook)
    if revision.content != content:
        is_recent = timezone.now() - revision.changed_at < EDITING_PAUSE
        is_continued = is_autosave and is_recent and revision.authors.get("by") == str(by.pk) and not open_requests
        revision.authors = _track_authors(revision, content, by)
        revision.content = content
        revision.content_hash = content_hash(definition)
        revision.edits += 1
        revision.save(update_fields=["content", "content_hash", "authors", "edits", "changed_at"])
        if not is_continued:
            record_event(events.REVISED, playbook, by=by, playbook=playbook.name, revision=revision.number)
        review.withdraw(open_requests, by=by, reason="the draft was edited")
    return revision


@transaction.atomic
def publish(
    revision: Revision,
    *,
    by: Person | System,
    comment: str,
    edits: int | None = None,
    seen_hash: str = "",
    justifications: Justifications | None = None,
) -> Revision:
    """Publish a draft as the revision that new plans use. Runs in progress keep their revision.

    If approval is required, it remains a draft and an approval request is created (see `review.get_open_requests`).
    `edits` and `seen_hash`, the content hash that the publisher saw, are optimistic locks; a discarded draft's number
    is used again. `justifications` explain why linter warnings are acceptable, and default to the comment.

    Raises `ForbiddenError`; `InvalidInputError` for a missing comment or justification, or for linter errors;
    `ApplicationError` if this or a newer revision is already published.
    """
    permissions.may_publish(by, revision).raise_if_denied()
    comment = _clean_comment(comment)
    open_requests = review.lock_open_requests(revision)
    playbook = lock_playbook(revision.playbook)
    revision = playbook.revisions.select_for_update().get(pk=revision.pk)
    _require_draft(revision)
    definition = library.get_definition(revision)
    if edits not in (None, revision.edits) or seen_hash not in ("", revision.content_hash):
        raise _build_edit_conflict_error(revision, definition)
    _require_not_superseded(revision, playbook)
    lint_report = _require_no_lint_errors(revision)
    revision.reasons = publication.collect_justifications(
        revision, lint_report.warnings, justifications or Justifications(default=comment), by=by
    )
    revision.comment = comment
    needs_review = review.request_review(revision, playbook, by=by)
    if needs_review:
        revision.save(update_fields=["comment", "reasons"])
        return revision
    review.withdraw(open_requests, by=by, reason="the draft no longer needs a review")
    return _publish(playbook, revision, definition, by=by)


def on_publication_granted(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Publish the approved revision on behalf of the requester, in the transaction of the final approval."""
    unlocked_revision = Revision.objects.select_related("playbook").get(
        pk=approval_request.subject_id, organisation_id=approval_request.organisation_id
    )
    playbook = lock_playbook(unlocked_revision.playbook)
    revision = playbook.revisions.select_for_update().get(pk=unlocked_revision.pk)
    _require_draft(revision)
    review.require_unchanged(revision, approval_request)
    definition = library.get_definition(revision)
    _require_not_superseded(revision, playbook)
    _require_no_lint_errors(revision)
    with record_approved_revision(approval_request, playbook.pk):
        _publish(playbook, revision, definition, by=approval_request.requester)
    notify_approvers(approval_request, by)


@transaction.atomic
def restore(revision: Revision, *, by: Person) -> Revision:
    """Copy an earlier revision into a new draft. Raises `ForbiddenError`."""
    permissions.may_edit(by, revision).raise_if_denied()
    playbook = lock_playbook(revision.playbook)
    definition = library.get_definition(revision)
    new_draft = _create_revision(playbook, by=by, content=revision.content, definition=definition)
    record_event(
        events.RESTORED, playbook, by=by, playbook=playbook.name, revision=new_draft.number, restored=revision.number
    )
    return new_draft


@transaction.atomic
def discard(revision: Revision, *, by: Person) -> Playbook:
    """Delete a draft. Published revisions cannot be deleted. Raises `ForbiddenError` or `ApplicationError`."""
    permissions.may_edit(by, revision).raise_if_denied()
    open_requests = review.lock_open_requests(revision)
    playbook = lock_playbook(revision.playbook)
    revision = playbook.revisions.select_for_update().get(pk=revision.pk)
    _require_draft(revision)
    review.withdraw(open_requests, by=by, reason="the draft was discarded")
    number = revision.number
    revision.delete()
    record_event(events.DISCARDED, playbook, by=by, playbook=playbook.name, revision=number)
    return playbook


class ParsedContent(NamedTuple):
    content: str
    definition: Definition


@lru_cache(maxsize=8)  # a save parses its base and its result in several places
def parse_content(content: str) -> ParsedContent:
    """Return the normalised content and its definition. Raises `InvalidInputError` listing every problem."""
    content = content.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n")
    try:
        definition = parse(content)
    except InvalidPlaybookError as error:
        raise build_parse_error(error) from error
    if definition.slug in RESERVED_SLUGS:
        raise InvalidInputError(f"The slug “{definition.slug}” is reserved. Choose a different slug.", field="slug")
    return ParsedContent(content, definition)


def build_parse_error(error: InvalidPlaybookError) -> InvalidInputError:
    """Convert a parse failure to an input error whose `problems` each have a line, column, path and message."""
    first_problem = error.problems[0]
    problems = [vars(problem) for problem in error.problems]
    more_suffix = f" ({len(problems) - 1} more)" if len(problems) > 1 else ""
    description = str(first_problem)
    sentence = description[:1].upper() + description[1:]
    message = f"Invalid playbook. {sentence}{more_suffix} Nothing was saved."
    return InvalidInputError(message, code="invalid_playbook", field=first_problem.path, problems=problems)


def build_slug_mismatch_error(playbook: Playbook) -> InvalidInputError:
    return InvalidInputError(
        f"The slug cannot be changed from “{playbook.slug}”. To use a different slug, create a new playbook.",
        field="slug",
    )


@track_pre_approvals
def _publish(playbook: Playbook, revision: Revision, definition: Definition, *, by: Person | System) -> Revision:
    transition(revision, RevisionState.PUBLISHED, by=by)
    _set_published_revision(playbook, revision, definition)
    details: dict[str, Any] = {"playbook": playbook.name, "revision": revision.number}
    record_event(
        events.PUBLISHED, playbook, by=by, **details, comment=revision.comment, content_hash=revision.content_hash
    )
    record_change(playbook.organisation_id, by, Selector(EntryKind.PLAYBOOK, playbook.pk))
    return revision


def publish_built_in(
    organisation: Organisation, content: str, definition: Definition, *, by: Person | System
) -> Playbook | None:
    """Publish a built-in playbook as revision 1. Return None if the organisation already has that slug."""
    with transaction.atomic():
        playbook = Playbook(organisation=organisation, slug=definition.slug, name=definition.name, kind=definition.kind)
        was_inserted = _try_insert(playbook)
        if not was_inserted:
            return None
        revision = _create_revision(playbook, by=by, content=content, definition=definition)
        revision.comment = "Built-in playbook."
        transition(revision, RevisionState.PUBLISHED, by=by)
        _set_published_revision(playbook, revision, definition)
        record_event(events.SHIPPED, playbook, by=by, playbook=playbook.name, revision=revision.number)
        record_change(organisation.pk, by, Selector(EntryKind.PLAYBOOK, playbook.pk))
    return playbook


def get_or_create_playbook(organisation: Organisation, definition: Definition) -> Playbook:
    """Return the playbook with the definition's slug. If it is new, the caller must add its first revision."""
    matches = Playbook.objects.filter(organisation=organisation, slug=definition.slug)
    if (existing := matches.first()) is not None:
        return existing
    playbook = Playbook(organisation=organisation, slug=definition.slug, name=definition.name, kind=definition.kind)
    was_inserted = _try_insert(playbook)
    return playbook if was_inserted else matches.get()  # a concurrent request created it


def _try_insert(playbook: Playbook) -> bool:
    """Insert the playbook. Return False if its slug is already taken, for example by a concurrent request."""
    try:
        with transaction.atomic():
            playbook.save(force_insert=True)
    except IntegrityError:
        return False
    return True


def lock_playbook(playbook: Playbook) -> Playbook:
    """Lock the row, then read it separately: a join made while waiting for the lock could be stale or missing."""
    Playbook.objects.select_for_update(no_key=True).get(pk=playbook.pk)
    return Playbook.objects.select_related("published", "organisation").get(pk=playbook.pk)


def _create_revision(
    playbook: Playbook, *, by: Person | System, content: str, definition: Definition, document: Document | None = None
) -> Revision:
    latest = playbook.revisions.order_by("-number").first()
    return Revision.objects.create(
        organisation_id=playbook.organisation_id,
        playbook=playbook,
        number=latest.number + 1 if latest else 1,
        content=content,
        content_hash=content_hash(definition),
        authors=_track_authors(latest, content, by),
        based_on=playbook.published,
        document=document,
        created_by_id=by.pk,
    )


def _track_authors(previous: Revision | None, content: str, by: Person | System) -> Authors:
    author_id = str(by.pk or "")
    if previous is None:
        return {"by": author_id}
    old, new = (to_stored_names(parse_yaml(text).to_python()) for text in (previous.content, content))
    return track_authors(previous.authors, old, new, author_id) | {"by": author_id}


def _set_published_revision(playbook: Playbook, revision: Revision, definition: Definition) -> None:
    playbook.published = revision
    playbook.name = definition.name
    playbook.kind = definition.kind
    playbook.review_due_at = upkeep.get_next_review_at(definition, revision.published_at or timezone.now())
    playbook.save(update_fields=["published", "name", "kind", "review_due_at"])


def _clean_comment(comment: str) -> str:
    comment = comment.strip()
    if not comment:
        raise InvalidInputError("Enter a change description.", field="comment")
    without_line_breaks = comment.replace("\n", " ").replace("\r", " ")
    if len(comment) > MAX_COMMENT_LENGTH or not without_line_breaks.isprintable():
        raise InvalidInputError(
            f"The change description must be plain text of at most {MAX_COMMENT_LENGTH} characters.", field="comment"
        )
    return comment


def _require_draft(revision: Revision) -> None:
    if revision.state != RevisionState.DRAFT:
        raise ApplicationError(
            f"Revision {revision.number} is published and cannot be edited. Create a new draft instead.",
            code="already_published",
            state=revision.state,
        )


def _require_not_superseded(revision: Revision, playbook: Playbook) -> None:
    if playbook.published and playbook.published.number > revision.number:
        raise ApplicationError(
            f"Revision {playbook.published.number} was published after this draft was created. Nothing was "
            "published. Create a new draft from that revision.",
            code="overtaken",
            published=playbook.published.number,
        )


def _require_no_lint_errors(revision: Revision) -> LintReport:
    """Return the linter's report, or raise `InvalidInputError` if it has errors."""
    lint_report = publication.lint_revision(revision)
    if lint_report.errors:
        raise InvalidInputError(
            format_message("{} {} Nothing was published.", lint_report.errors[0].message, lint_report.errors[0].advice),
            code="findings",
            findings=[finding.as_json() for finding in lint_report.errors],
        )
    return lint_report


def _build_edit_conflict_error(revision: Revision, submitted: Definition) -> ApplicationError:
    changes = diff_playbooks(library.get_definition(revision), submitted).sentences
    return ApplicationError(
        f"Revision {revision.number} changed after you loaded it. Review it, then try again.",
        code="changed_meanwhile",
        edits=revision.edits,
        difference=list(changes),
    )

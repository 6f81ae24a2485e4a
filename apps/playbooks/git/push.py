"""Saves a set of playbook files as drafts and optionally publishes them, all or nothing."""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import dataclass, field, replace

from django.db import transaction

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.playbooks import events, lifecycle, permissions
from apps.playbooks.git import deletions, sources
from apps.playbooks.git.comparison import Comparison, FileStatus, compare_files, refresh
from apps.playbooks.git.conflicts import ConflictCode
from apps.playbooks.git.files import Checkout, PlaybookFile
from apps.playbooks.lifecycle import publication, review
from apps.playbooks.lifecycle.publication import Justifications
from apps.playbooks.lifecycle.states import RevisionState
from apps.playbooks.linter.findings import WARNING, Finding
from apps.playbooks.models import GitSource, Playbook, Revision
from apps.timeline.audit_log import record_event

MAX_PREVIOUS_COMMITS = 100
SAME_PUSH_REASON = "Resolved by another playbook that was submitted in the same push."


@dataclass(frozen=True)
class PushOptions:
    """`force` overrides conflicts. The remaining options are used only with `publish`.

    `draft_slugs` name the playbooks to publish although their draft was not written in the pushed file.
    `deleted_slugs` name the playbooks whose files the commit no longer has.
    """

    publish: bool = False
    force: bool = False
    comment: str = ""
    justifications: Justifications = field(default_factory=Justifications)
    draft_slugs: frozenset[str] = frozenset()
    deleted_slugs: frozenset[str] = frozenset()


class PushRejectedError(Exception):
    """Nothing was saved. `error` is the reason, and `comparisons` have the details for each file."""

    def __init__(self, error: ApplicationError, comparisons: Sequence[Comparison]) -> None:
        super().__init__(error.message)
        self.error = error
        self.comparisons = comparisons


@transaction.atomic
def push_files(
    files: Sequence[PlaybookFile], checkout: Checkout, options: PushOptions, *, by: Person
) -> list[Comparison]:
    """Save each changed playbook file as a draft and, with `options.publish`, publish it or submit it for review.

    Returns one comparison per file, with its status and resulting revision.
    Raises `ForbiddenError`, `PushRejectedError`, or any error of `lifecycle.publish`.
    """
    permissions.may_edit(by, by.organisation).raise_if_denied()
    if options.publish:
        permissions.may_publish(by, by.organisation).raise_if_denied()
    comparisons = compare_files(files, checkout, by=by)
    _validate(comparisons, options)
    affected = [
        comparison
        for comparison in comparisons
        if comparison.status != FileStatus.UNCHANGED
        or _needs_publication(comparison, options)
        or _undeletes_playbook(comparison, checkout, options)
    ]
    # Like publishing, deleting a playbook changes what the next rollback does, so a draft-only push deletes nothing.
    requested_deletions = options.deleted_slugs if options.publish else frozenset()
    pushed_slugs = {comparison.slug for comparison in comparisons}
    deleted_slugs = requested_deletions.difference(pushed_slugs)

    # Lock late and only what changes, because a finishing run also updates its playbook's row.
    _lock_playbooks(affected, deleted_slugs, by)
    # The playbooks may have changed before they were locked, so compare and validate them again.
    refresh(affected, checkout, by=by)
    _validate(comparisons, options)

    for comparison in affected:
        if comparison.playbook and _undeletes_playbook(comparison, checkout, options):
            deletions.mark_restored(comparison.playbook, comparison.file, by=by)
        if comparison.playbook and comparison.status != FileStatus.UNCHANGED:
            _save(comparison, comparison.playbook, checkout, by)
    for comparison in affected:
        if comparison.latest and _needs_publication(comparison, options):
            revision = _publish(comparison, comparison.latest, checkout, options, by)
            _mark_published_or_submitted(comparison, revision)
    deletions.mark_deleted(deleted_slugs, checkout, by=by)
    return comparisons


def _undeletes_playbook(comparison: Comparison, checkout: Checkout, options: PushOptions) -> bool:
    """Return True if the push brings back the file of a playbook that is marked as deleted in Git."""
    playbook = comparison.playbook
    if not options.publish or playbook is None or playbook.file_deleted_at is None:
        return False
    if comparison.conflict is not None:
        return True  # validation lets a conflict through only with `force`, which also overrides the deletion
    return deletions.is_restored(playbook, comparison.file, checkout)


def _mark_published_or_submitted(comparison: Comparison, revision: Revision) -> None:
    """Update `comparison`, the result returned for a file, after its draft was published or submitted for review."""
    comparison.latest = revision
    comparison.external_draft = None  # if the file copied a draft from elsewhere, that is no longer pending
    if comparison.status == FileStatus.UNCHANGED:  # the publication is the only change to report
        is_published = revision.state == RevisionState.PUBLISHED
        comparison.status = FileStatus.PUBLISHED if is_published else FileStatus.SUBMITTED


def is_rejected(revision: Revision) -> bool:
    """Return True if a reviewer requested changes to exactly this content."""
    vote = review.find_rejecting_vote(revision)
    return vote is not None and review.find_reviewed_revision(vote.approval_request) is not None


def _needs_publication(comparison: Comparison, options: PushOptions) -> bool:
    """Return True if the push publishes the file, or submits it for review."""
    latest = comparison.latest
    if not options.publish or comparison.is_retired:
        return False
    if comparison.changes_text or latest is None:
        return True

    # The file matches the latest revision. If it is only a copy of a draft that was written in the portal or pushed by
    # another user (`external_draft`), that draft is published only on explicit request.
    is_explicitly_requested = comparison.slug in options.draft_slugs
    if comparison.external_draft and not is_explicitly_requested:
        return False
    if latest.state != RevisionState.DRAFT:
        return False
    was_already_submitted = review.get_open_requests(latest).exists() or is_rejected(latest)
    return not was_already_submitted


def _validate(comparisons: Sequence[Comparison], options: PushOptions) -> None:
    """Raise `PushRejectedError` for the first kind of problem that any file has."""
    publishing = [comparison for comparison in comparisons if _needs_publication(comparison, options)]
    same_text_statuses = (FileStatus.UNCHANGED, FileStatus.LINKED)
    changed = [comparison for comparison in comparisons if comparison.status not in same_text_statuses]
    if any(comparison.has_errors for comparison in publishing + changed):
        message = "Some files have errors. Nothing was changed."
        raise PushRejectedError(InvalidInputError(message, code="invalid_files"), comparisons)

    # `draft_slugs` are the playbooks whose existing drafts the user asked to publish.
    unknown_slugs = options.draft_slugs - {comparison.slug for comparison in comparisons}
    if unknown_slugs:
        message = f"No pushed file has the slug “{min(unknown_slugs)}”. Nothing was changed."
        raise PushRejectedError(InvalidInputError(message, code="unknown_reference"), comparisons)

    _require_no_conflicts(comparisons, force=options.force)
    _require_justified_warnings(publishing, options.justifications)


def _require_no_conflicts(comparisons: Sequence[Comparison], *, force: bool) -> None:
    conflicts = [comparison.conflict for comparison in comparisons if comparison.conflict]
    if force:  # overrides every conflict except a retired playbook
        conflicts = [conflict for conflict in conflicts if conflict.code == ConflictCode.RETIRED]
    if conflicts:
        message = "Some files conflict with the portal. Nothing was changed."
        raise PushRejectedError(ApplicationError(message, code="push_conflict"), comparisons)


def _require_justified_warnings(comparisons: Sequence[Comparison], justifications: Justifications) -> None:
    """Reject the push if any linter warning lacks a reason. The error lists only those files and warnings."""
    unjustified = []
    for comparison in comparisons:
        if warnings := _list_unjustified(comparison, justifications):
            unjustified.append(replace(comparison, findings=warnings))
    if unjustified:
        message = "Publishing needs a reason for each warning. Nothing was changed."
        raise PushRejectedError(InvalidInputError(message, code="reasons_missing"), unjustified)


def _list_unjustified(comparison: Comparison, justifications: Justifications) -> list[Finding]:
    """Return the file's linter warnings for which neither an earlier revision nor this push gives a reason."""
    return [
        finding
        for finding in comparison.findings
        if finding.level == WARNING
        and finding.key not in comparison.justified_keys
        and not justifications.get_for(finding)
    ]


def _lock_playbooks(comparisons: Sequence[Comparison], deleted_slugs: Set[str], by: Person) -> None:
    """Lock the files' open review requests and then their playbooks, creating any playbook that is new.

    To prevent deadlocks, that is the order in which a vote locks them, and every push locks in slug order.
    """
    ordered = sorted(comparisons, key=lambda comparison: comparison.slug or "")
    for comparison in ordered:
        if comparison.latest:
            review.lock_open_requests(comparison.latest)
    definitions = {comparison.definition.slug: comparison.definition for comparison in ordered if comparison.definition}
    for slug in sorted({*definitions, *deleted_slugs}):
        if slug in definitions:
            playbook = lifecycle.get_or_create_playbook(by.organisation, definitions[slug])
            lifecycle.lock_playbook(playbook)
        elif deleted := Playbook.objects.filter(organisation_id=by.organisation_id, slug=slug).first():
            lifecycle.lock_playbook(deleted)


def _save(comparison: Comparison, playbook: Playbook, checkout: Checkout, by: Person) -> None:
    """Save the file as a draft if its text changed, link it to its Git source, and put the result in `comparison`."""
    previous = comparison.latest
    if previous is None or comparison.changes_text:
        revision = _save_draft(comparison, playbook, by)
    else:
        revision = previous
    source = _store_source(playbook, revision, comparison.file, checkout, by)
    comparison.latest = revision

    if comparison.conflict and previous:  # only a forced push gets this far with a conflict
        comparison.status = FileStatus.UPDATED  # instead of CONFLICT
        record_event(
            events.FORCE_PUSHED,
            playbook,
            by=by,
            playbook=playbook.name,
            replaced=previous.number,
            conflict=comparison.conflict.code.value,
            changed_by=list(comparison.conflict.changed_by),
        )
    record_event(
        events.PUSHED if comparison.changes_text else events.LINKED,
        playbook,
        by=by,
        playbook=playbook.name,
        revision=revision.number,
        source=sources.describe_source(source),
        repository=source.repository,
        commit=source.commit,
    )


def _save_draft(comparison: Comparison, playbook: Playbook, by: Person) -> Revision:
    """Save the file as a draft, and return that revision.

    The latest draft is overwritten only if this user pushed it and no one has edited it since. Otherwise, its review
    is withdrawn and a new draft is created.
    """
    latest = comparison.latest
    last_push = sources.find_source(playbook)
    content = comparison.file.content
    if latest and latest.state == RevisionState.DRAFT:
        if _is_own_unedited_push(latest, last_push, by) and not comparison.conflict:
            return lifecycle.revise(latest, by=by, content=content, edits=latest.edits)
        open_requests = review.lock_open_requests(latest)
        review.withdraw(open_requests, by=by, reason="a newer draft was pushed")
    return lifecycle.create_draft(by.organisation, by=by, content=content)


def _is_own_unedited_push(draft: Revision, last_push: GitSource | None, person: Person) -> bool:
    if last_push is None or last_push.pushed_by_id != person.pk:
        return False
    return draft.created_by_id == person.pk and sources.is_same_text(draft.content, last_push.content)


def _store_source(
    playbook: Playbook, revision: Revision, file: PlaybookFile, checkout: Checkout, by: Person
) -> GitSource:
    """Create or update the record of the playbook's last push."""
    source = sources.find_source(playbook) or GitSource(organisation_id=playbook.organisation_id, playbook=playbook)
    earlier_commits = [commit for commit in (*source.previous_commits, source.commit) if commit]
    unique_commits = list(dict.fromkeys(earlier_commits))
    source.previous_commits = unique_commits[-MAX_PREVIOUS_COMMITS:]

    source.repository = checkout.repository
    source.path = file.path
    source.commit = checkout.commit
    source.pushed_by = by
    source.pushed_at = database_now()
    # A commit dated in the future would make every later checkout look stale.
    source.committed_at = min(checkout.committed_at, source.pushed_at) if checkout.committed_at else None
    source.has_uncommitted_changes = file.has_uncommitted_changes
    source.content = revision.content
    source.revision_number = revision.number
    source.published_number = playbook.published.number if playbook.published else None
    source.save()
    return source


def _justify_transient_warnings(comparison: Comparison, draft: Revision, reasons: Justifications) -> Justifications:
    """Return `reasons` plus a standard reason for each linter warning that the rest of the push will resolve.

    Files are published one at a time, so a draft may, for example, refer to a fallback playbook in a later file.
    """
    keys_after_push = {finding.key for finding in comparison.findings}  # linted as if every file were published
    current_warnings = publication.lint_revision(draft).warnings
    by_finding = dict(reasons.by_finding)
    for warning in current_warnings:
        if warning.code == publication.SECTIONS_UNCONFIRMED:  # about the import, so the file's findings never have it
            by_finding[warning.key] = reasons.get_for(warning) or "Published from Git without confirmation."
        elif warning.key not in keys_after_push:
            by_finding[warning.key] = SAME_PUSH_REASON
    return replace(reasons, by_finding=by_finding)


def _publish(comparison: Comparison, draft: Revision, checkout: Checkout, options: PushOptions, by: Person) -> Revision:
    """Publish the draft or request its review. Errors are re-raised with the file's path."""
    justifications = _justify_transient_warnings(comparison, draft, options.justifications)
    commit = f" at {checkout.commit[: sources.SHORT_COMMIT_LENGTH]}" if checkout.commit else ""
    comment = options.comment or f"Pushed from {comparison.file.path}{commit}."
    try:
        return lifecycle.publish(draft, by=by, comment=comment, justifications=justifications)
    except ApplicationError as error:
        message = f"{comparison.file.path}: {error.message} No file was saved."
        error_class = type(error)
        raise error_class(message, code=error.code, **error.extra) from error

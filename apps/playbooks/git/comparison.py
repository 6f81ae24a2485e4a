"""Validates a set of playbook files and compares each with the portal. Nothing is saved."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.accounts.permissions import Principal
from apps.core.exceptions import InvalidInputError
from apps.playbooks import library, lifecycle
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.git import deletions, sources
from apps.playbooks.git.authorship import ExternalDraft, find_external_draft
from apps.playbooks.git.conflicts import Conflict, find_conflict, is_older_commit
from apps.playbooks.git.files import Checkout, PlaybookFile
from apps.playbooks.lifecycle.publication import get_previous_justifications
from apps.playbooks.lifecycle.states import RevisionState
from apps.playbooks.linter.findings import ERROR, Finding
from apps.playbooks.linter.linter import lint
from apps.playbooks.models import GitSource, Playbook, Revision


class FileStatus(StrEnum):
    """What a push does with a file. LINKED stores only where the file is, because its text is already in the portal.

    PUBLISHED and SUBMITTED (for review) replace UNCHANGED if the push publishes a draft that already had the text.
    """

    INVALID = "invalid"
    CONFLICT = "conflict"
    CREATED = "created"
    UPDATED = "updated"
    LINKED = "linked"
    UNCHANGED = "unchanged"
    PUBLISHED = "published"
    SUBMITTED = "submitted"


@dataclass
class Comparison:
    """One file and its playbook. `latest` is the latest draft, or else the published revision.

    `definition` is None if the file cannot be parsed. `justified_keys` are the warnings that an earlier revision
    justified. `external_draft` is set if the file only repeats a draft that was written elsewhere.
    """

    file: PlaybookFile
    definition: Definition | None = None
    findings: list[Finding] = field(default_factory=list)
    justified_keys: set[str] = field(default_factory=set)
    status: FileStatus = FileStatus.INVALID
    playbook: Playbook | None = None
    latest: Revision | None = None
    conflict: Conflict | None = None
    external_draft: ExternalDraft | None = None

    @property
    def slug(self) -> str | None:
        return self.definition.slug if self.definition else None

    @property
    def has_errors(self) -> bool:
        return any(finding.level == ERROR for finding in self.findings)

    @property
    def is_retired(self) -> bool:
        return self.playbook is not None and self.playbook.retired_at is not None

    @property
    def changes_text(self) -> bool:
        """Return True if pushing the file saves a draft. A conflict does so only when forced."""
        return self.status in (FileStatus.CREATED, FileStatus.UPDATED, FileStatus.CONFLICT)


def compare_files(files: Sequence[PlaybookFile], checkout: Checkout, *, by: Principal) -> list[Comparison]:
    """Return a comparison for each file, in the same order. Files are linted as if all of them were published."""
    comparisons = [_parse(file) for file in files]
    valid_comparisons = _reject_duplicate_slugs(comparisons)
    # Both calls update the comparisons in place.
    refresh(valid_comparisons, checkout, by=by)
    _lint_together(by.organisation_id, valid_comparisons)
    return comparisons


def refresh(comparisons: Sequence[Comparison], checkout: Checkout, *, by: Principal) -> None:
    """Load the current state of each file's playbook, and set the status and conflict accordingly."""
    slugs = [comparison.slug for comparison in comparisons]
    playbooks = {playbook.slug: playbook for playbook in get_playbooks(by.organisation_id).filter(slug__in=slugs)}
    latest_revisions = find_latest_revisions(playbooks.values())
    pusher_id = by.pk if isinstance(by, Person) else None
    for comparison in comparisons:
        playbook = playbooks.get(comparison.slug or "")
        comparison.playbook = playbook
        comparison.latest = latest_revisions.get(playbook.pk) if playbook else None
        _set_status(comparison, checkout, pusher_id)


def _set_status(comparison: Comparison, checkout: Checkout, pusher_id: UUID | None) -> None:
    """Set `comparison.status` to what pushing the file would do, and fill in `conflict` and `external_draft`."""
    playbook = comparison.playbook
    latest_revision = comparison.latest
    file = comparison.file
    comparison.external_draft = None
    comparison.conflict = None
    if playbook is None:
        comparison.status = FileStatus.CREATED
    elif latest_revision and sources.is_same_text(latest_revision.content, file.content):
        # The portal already has this text. LINKED means that only the file's location needs to be recorded.
        comparison.status = FileStatus.LINKED if _needs_link(playbook, file, checkout) else FileStatus.UNCHANGED
        if latest_revision.state == RevisionState.DRAFT and not playbook.retired_at:
            # Note if that draft was written in the portal's editor or by another user.
            comparison.external_draft = find_external_draft(latest_revision, file, pusher_id)
    elif conflict := find_conflict(playbook, latest_revision, file, checkout):
        comparison.conflict = conflict
        comparison.status = FileStatus.CONFLICT
    else:  # a playbook without a draft or published revision counts as new
        comparison.status = FileStatus.UPDATED if latest_revision else FileStatus.CREATED


def get_playbooks(organisation_id: UUID) -> QuerySet[Playbook]:
    """Return the organisation's playbooks with their published revision and source."""
    return Playbook.objects.filter(organisation_id=organisation_id).select_related("published", "git_source__pushed_by")


def find_latest_revisions(playbooks: Iterable[Playbook]) -> dict[UUID, Revision]:
    """Return the latest draft, or else the published revision, by id of each playbook that has either."""
    playbooks = list(playbooks)
    published = {playbook.pk: playbook.published for playbook in playbooks if playbook.published}
    return published | library.find_latest_drafts(playbooks)


def _parse(file: PlaybookFile) -> Comparison:
    """Parse a file into a new `Comparison`, whose status is set later. Parse errors become its findings."""
    try:
        content, definition = lifecycle.parse_content(file.content)
    except InvalidInputError as error:
        problems = error.extra.get("problems")
        if not problems:  # not a parse error, but one invalid field, such as a reserved slug
            problems = [{"message": error.message, "path": error.extra["field"]}]
        return Comparison(file, findings=[Finding(ERROR, "invalid_playbook", **problem) for problem in problems])
    return Comparison(replace(file, content=content), definition)


def _reject_duplicate_slugs(comparisons: Sequence[Comparison]) -> list[Comparison]:
    """Add an error to each file that shares its slug with another, and return the remaining parsed files."""
    paths_by_slug = defaultdict(list)
    for comparison in comparisons:
        paths_by_slug[comparison.slug].append(comparison.file.path)
    unique = []
    for comparison in comparisons:
        if comparison.definition is None:
            continue
        other_paths = [path for path in paths_by_slug[comparison.slug] if path != comparison.file.path]
        if not other_paths:
            unique.append(comparison)
            continue
        line, column = comparison.definition.source_map.locate("slug")
        message = f"The slug “{comparison.slug}” is also used by {other_paths[0]}."
        advice = "Give each playbook its own slug."
        comparison.findings = [Finding(ERROR, "duplicate_slug", message, advice, "slug", line=line, column=column)]
    return unique


def _needs_link(playbook: Playbook, file: PlaybookFile, checkout: Checkout) -> bool:
    """Return whether a push must update the playbook's record of its Git file, although the text is unchanged."""
    last_push = sources.find_source(playbook)
    if playbook.retired_at:
        return False
    if last_push is None:  # nothing is recorded yet
        return checkout.is_git
    if last_push.repository and not sources.is_same_repository(last_push, checkout.repository):
        return False  # the playbook belongs to another repository
    if not sources.is_same_text(last_push.content, file.content):
        return True  # the file has caught up with an edit made in the portal
    if checkout.commit != last_push.commit and deletions.is_restored(playbook, file, checkout):
        return True  # a new commit brings back a file that was deleted
    return _has_new_location(last_push, file, checkout)


def _has_new_location(last_push: GitSource, file: PlaybookFile, checkout: Checkout) -> bool:
    """Return whether the file has moved since the last push, or has a repository or commit that it lacked then."""
    # Ignore a file that is not committed to Git, and a checkout that is behind the last push.
    if not checkout.is_git or file.has_uncommitted_changes or is_older_commit(last_push, checkout):
        return False
    adds_repository = bool(checkout.repository) and not last_push.repository
    adds_commit = bool(checkout.commit) and not last_push.commit
    is_now_committed = last_push.has_uncommitted_changes  # the file is committed now, as checked above
    has_moved = last_push.path != file.path
    return adds_repository or adds_commit or is_now_committed or has_moved


def _lint_together(organisation_id: UUID, comparisons: Sequence[Comparison]) -> None:
    """Set each comparison's linter `findings`, as if all the files were published, and its `justified_keys`."""
    catalogue = library.build_catalogue(organisation_id)
    definitions_by_slug = dict(catalogue.context.playbooks or {})
    for comparison in comparisons:
        if comparison.definition and not comparison.is_retired:
            definitions_by_slug[comparison.definition.slug] = comparison.definition
    catalogue = replace(catalogue, context=replace(catalogue.context, playbooks=definitions_by_slug))

    for comparison in comparisons:
        if comparison.definition:
            comparison.findings = lint(comparison.definition, catalogue)
        if comparison.playbook and comparison.findings:
            comparison.justified_keys = set(get_previous_justifications(comparison.playbook))

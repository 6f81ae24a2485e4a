"""Detects when a push would overwrite changes that the file does not include."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC
from enum import StrEnum

from apps.playbooks import library
from apps.playbooks.file_format.difference import diff_playbooks
from apps.playbooks.file_format.parser import parse
from apps.playbooks.git import authorship, sources
from apps.playbooks.git.files import Checkout, PlaybookFile
from apps.playbooks.models import GitSource, Playbook, Revision


class ConflictCode(StrEnum):
    """Why a file cannot be pushed. Forcing overrides all but RETIRED."""

    EDITED_IN_PORTAL = "edited_in_portal"
    NOT_LINKED = "not_linked"
    OTHER_REPOSITORY = "other_repository"
    STALE_CHECKOUT = "stale_checkout"
    CONCURRENT_PUSH = "concurrent_push"
    RETIRED = "retired"


@dataclass(frozen=True)
class Conflict:
    """A conflict, with the names of the users who made the other changes and a sentence for each change."""

    code: ConflictCode
    message: str
    changed_by: tuple[str, ...] = ()
    changes: tuple[str, ...] = ()


def find_conflict(
    playbook: Playbook, latest: Revision | None, file: PlaybookFile, checkout: Checkout
) -> Conflict | None:
    """Return the conflict that prevents a changed file from replacing the latest revision, or None."""
    if playbook.retired_at:
        return Conflict(ConflictCode.RETIRED, f"{playbook.name} is retired: {playbook.retirement_reason}")
    if latest is None:
        return None
    includes_latest = file.base_version == sources.get_version(latest)  # the file is based on the latest revision
    source = sources.find_source(playbook)  # the record of the last push
    if source is None:  # the playbook is not managed in Git yet
        return None if includes_latest else _build_not_linked_conflict(playbook, latest)
    if conflict := _find_push_conflict(playbook, latest, file, checkout, source, includes_latest):
        return conflict
    if sources.has_portal_changes(source, latest) and not includes_latest:
        return _build_edit_conflict(playbook, latest, source)
    return None


def _find_push_conflict(
    playbook: Playbook,
    latest: Revision,
    file: PlaybookFile,
    checkout: Checkout,
    source: GitSource,
    includes_latest: bool,
) -> Conflict | None:
    """Return the file's conflict with the playbook's last push, which `source` records, or None.

    `includes_latest` is whether the file is based on the latest revision.
    """
    last_push = f"{source.pushed_by.name} last pushed {sources.describe_source(source)}."
    pushed_by = (source.pushed_by.name,)
    if source.repository and not sources.is_same_repository(source, checkout.repository):
        message = f"{playbook.name} is managed in {source.repository}, and this file is not from there. {last_push}"
        return Conflict(ConflictCode.OTHER_REPOSITORY, message, pushed_by)

    expected_hash = file.last_push_hash  # of the last push that the client saw
    if expected_hash is not None and expected_hash != sources.hash_text(source.content):
        message = f"Another push changed {playbook.name} while this one was running. {last_push}"
        return Conflict(ConflictCode.CONCURRENT_PUSH, message, pushed_by)

    # The Git history is irrelevant if the user has pulled the last push's text from the portal.
    is_pulled_copy = includes_latest and sources.is_same_text(latest.content, source.content)
    if not is_pulled_copy and _is_stale(source, latest, file, checkout):
        message = f"This checkout does not include the last push of {playbook.name}. {last_push}"
        return Conflict(ConflictCode.STALE_CHECKOUT, message, pushed_by)
    return None


def _is_stale(source: GitSource, latest: Revision, file: PlaybookFile, checkout: Checkout) -> bool:
    """Return True if pushing the file would overwrite a more recent push, which `source` records."""
    if not checkout.commit:  # no Git history, so check which revision the file is based on
        is_latest_revision_from_push = sources.is_same_text(latest.content, source.content)
        lacks_latest_revision = file.base_version is not None and file.base_version != sources.get_version(latest)
        return is_latest_revision_from_push and lacks_latest_revision
    if file.contains_last_push is None:  # the client could not tell from its Git history
        return is_older_commit(source, checkout)
    return not file.contains_last_push


def is_older_commit(source: GitSource, checkout: Checkout) -> bool:
    """Return True if the checkout's commit precedes the last pushed commit, `source.commit`.

    It uses earlier pushes and commit times instead of ancestry, so that it works for shallow clones.
    """
    if checkout.commit == source.commit:
        return False
    if checkout.commit in source.previous_commits:
        return True
    return bool(checkout.committed_at and source.committed_at and checkout.committed_at < source.committed_at)


def _build_not_linked_conflict(playbook: Playbook, latest: Revision) -> Conflict:
    editors = authorship.list_editors(playbook)
    saved_by = f" by {', '.join(editors)}" if editors else ""
    message = (
        f"{playbook.name} already exists in the portal and is not managed in Git. The file is not based on its "
        f"{_describe_revision(latest)}{saved_by}."
    )
    return Conflict(ConflictCode.NOT_LINKED, message, editors)


def _build_edit_conflict(playbook: Playbook, latest: Revision, source: GitSource) -> Conflict:
    editors = authorship.list_editors(playbook)
    changes = diff_playbooks(parse(source.content), library.get_definition(latest)).sentences
    names = ", ".join(editors) or "Someone"
    message = f"{names} edited {playbook.name} in the portal after the last push ({_describe_revision(latest)})."
    return Conflict(ConflictCode.EDITED_IN_PORTAL, message, editors, changes or ("Comments or formatting changed.",))


def _describe_revision(revision: Revision) -> str:
    saved_at = revision.changed_at.astimezone(UTC)
    return f"{revision.state} revision {revision.number}, saved {saved_at:%Y-%m-%d %H:%M} UTC"

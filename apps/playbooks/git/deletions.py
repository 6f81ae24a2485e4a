"""Marks the playbooks whose files were deleted in Git. They are not retired, because one may be the only way back."""

from __future__ import annotations

from collections.abc import Collection

from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.playbooks import events
from apps.playbooks.git import sources
from apps.playbooks.git.conflicts import is_older_commit
from apps.playbooks.git.files import Checkout, PlaybookFile
from apps.playbooks.models import GitSource, Playbook
from apps.timeline.audit_log import record_event
from apps.web.pre_approval_tracking import report_suspensions


def mark_deleted(slugs: Collection[str], checkout: Checkout, *, by: Person) -> None:
    """Record that these playbooks' files were deleted in Git. The caller must hold the playbooks' row locks.

    A file that is missing from an older commit or from another repository does not count as deleted.
    """
    unmarked = GitSource.objects.filter(
        organisation_id=by.organisation_id, playbook__slug__in=slugs, playbook__file_deleted_at=None
    )
    for source in unmarked.select_related("playbook"):
        if not _is_newer_than_last_push(source, checkout):
            continue
        now = database_now()
        playbook = source.playbook
        report_suspensions(playbook)
        # `is_restored` ignores commits from before this time, so it must not be in the future.
        playbook.file_deleted_at = min(checkout.committed_at or now, now)
        playbook.save(update_fields=["file_deleted_at"])
        commit = checkout.commit[: sources.SHORT_COMMIT_LENGTH]
        record_event(events.FILE_DELETED, playbook, by=by, playbook=playbook.name, path=source.path, commit=commit)


def mark_restored(playbook: Playbook, file: PlaybookFile, *, by: Person) -> None:
    """Record that the playbook's deleted file is back in Git. The caller must hold the playbook's row lock."""
    playbook.file_deleted_at = None
    playbook.save(update_fields=["file_deleted_at"])
    record_event(events.FILE_RESTORED, playbook, by=by, playbook=playbook.name, path=file.path)


def is_restored(playbook: Playbook, file: PlaybookFile, checkout: Checkout) -> bool:
    """Return True if the playbook's deleted file was committed again. Repeating an old CI job does not count."""
    source = sources.find_source(playbook)
    if playbook.file_deleted_at is None or source is None or file.has_uncommitted_changes:
        return False
    if checkout.committed_at:
        predates_deletion = checkout.committed_at < playbook.file_deleted_at
        if predates_deletion:
            return False
        is_already_pushed = checkout.commit == source.commit  # for example, as a draft that is now being published
        if is_already_pushed:
            return checkout.committed_at > playbook.file_deleted_at
    return _is_newer_than_last_push(source, checkout)


def _is_newer_than_last_push(source: GitSource, checkout: Checkout) -> bool:
    """Return True if `checkout` is a later commit of the repository that the playbook was last uploaded from.

    `source` describes that upload. A different commit counts as later unless it is known to be older.
    """
    if source.repository and not sources.is_same_repository(source, checkout.repository):
        return False
    if not checkout.commit or checkout.commit == source.commit:
        return False
    return not is_older_commit(source, checkout)

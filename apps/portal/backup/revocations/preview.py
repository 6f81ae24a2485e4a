"""Lists the changes that a restore would reapply, before it replaces anything."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from uuid import UUID

from apps.accounts.models import Organisation
from apps.portal.backup.dump import ChainPosition
from apps.portal.backup.revocations import journal
from apps.portal.backup.revocations.kinds import CREDENTIAL_KINDS, REAPPLIED_KINDS
from apps.portal.backup.revocations.report import to_printable_line
from apps.portal.backup.revocations.skipping import describe_earlier_skips, format_time, get_skipped_since
from apps.portal.backup.revocations.snapshot import Snapshot, describe_gaps, find_complete_ids


def format_preview(
    backup_made_at: datetime, backup_heads: Mapping[UUID, ChainPosition], skip_since: datetime | None
) -> Iterator[str]:
    """List audit events. Finding the exact revocations needs the backup's rows, which are not loaded yet."""
    snapshots = journal.select_applicable(journal.collect_snapshots(backup_made_at, backup_heads, skip_since))
    skipped_since = get_skipped_since(snapshots)
    yield f"The backup was created at {format_time(backup_made_at)}."
    if lines := _format_changes(snapshots, backup_heads):
        yield "These changes followed it. What they revoked or replaced is reapplied, if the backup has it:"
        yield from lines
    else:
        yield "No later revocation was found in the audit log."
    if skipped_since:
        yield (
            f"The changes made since {format_time(skipped_since)} will be skipped, as will those without an audit "
            "event. Access that they ended will work again, but revoked credentials stay revoked, and subscribers "
            "stay unsubscribed."
        )
    elif lines:
        yield (
            "To undo a takeover or a mistake, answer no and add --skip-changes-since with the time of the first "
            "unwanted change."
        )
    if not find_complete_ids(snapshots).issuperset(backup_heads):
        yield f"Warning: Revocations may be missing for an organisation. {describe_gaps(snapshots)}"
    elif not skipped_since:
        yield "Revocations without an audit event, such as a subscriber who unsubscribed, are reapplied too."
    for notice in describe_earlier_skips(snapshots):
        yield f"Warning: {notice}"


def _format_changes(snapshots: Sequence[Snapshot], backup_heads: Mapping[UUID, ChainPosition]) -> list[str]:
    kind_names = {kind.name for kind in REAPPLIED_KINDS}
    credential_kind_names = {kind.name for kind in CREDENTIAL_KINDS}
    slugs = {pk: row.slug for snapshot in snapshots for pk, row in snapshot.get_rows(Organisation).items()}
    lines: dict[tuple[datetime, str, str], str] = {}  # a reapplied event has a new ID, but keeps these
    for snapshot in snapshots:
        for event in snapshot.list_events_after(backup_heads):
            if event.kind in kind_names and event.organisation_id not in snapshot.ignored_ids:
                is_skipped = snapshot.is_skipped(event.occurred_at) and event.kind not in credential_kind_names
                decision = "skip" if is_skipped else "reapply"
                slug = slugs.get(event.organisation_id, event.organisation_id)
                line = f"  {decision:7}  {format_time(event.occurred_at)}  {slug}: {event.text}"
                if snapshot.is_redacted:
                    line += f" ({event.subject_kind} {event.subject_id}, from before an earlier restore)"
                lines.setdefault((event.occurred_at, event.kind, event.subject_id), to_printable_line(line))
    return [line for _, line in sorted(lines.items())]

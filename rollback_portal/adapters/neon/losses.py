"""Data loss preview for Neon restores, shown before approval together with the preserved branch's name."""

from __future__ import annotations

from datetime import UTC, datetime

from rollback_portal.adapters.neon import changes, client, limits, snapshots
from rollback_portal.adapters.neon.client import Record
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, DestructivePreview
from rollback_portal.sdk.durations import format_duration
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp


def build_destructive_preview(access: ConnectionConfig, call: ActionCall) -> DestructivePreview:
    """Describe the data lost between the restore point and now. Raises ProviderError."""
    now = datetime.now(UTC)
    branches = client.list_branches(access)
    branch = client.get_target_branch(access, branches)
    if call.action == "restore_snapshot":
        matches = snapshots.find_matches(client.list_snapshots(access), call.parameters["snapshot"])
        # The time is unknown if the snapshot is missing or its name is ambiguous.
        lost_from = snapshots.get_taken_at(matches[0]) if len(matches) == 1 else None
    else:
        lost_from = _get_loss_start(call, branch, branches)
    safety_copy_text = (
        "The restore preserves the current state as a branch in the same project, named "
        f"“{branch['name']}-before-…” unless you restore in Neon's console. It counts towards your plan's limits."
    )
    return DestructivePreview(
        loses=_describe_loss(call, branch, lost_from, now),
        safety_copy=safety_copy_text,
        lost_from=lost_from,
        lost_until=now if lost_from else None,
        refusals=tuple(changes.list_restore_blockers(access, call, branch, branches)),
    )


def _get_loss_start(call: ActionCall, branch: Record, branches: list[Record]) -> datetime | None:
    """Return the time after which a restore loses the writes to `branch`.

    This is the requested restore time or, when restoring from another branch, the time at which the two diverged.
    """
    if limits.has_restore_point(call.parameters):
        return limits.parse_restore_point(call.parameters).time
    source_name = call.parameters["preserved"]  # the branch to restore from
    source = client.find_branch(branches, source_name)
    forked_at = parse_timestamp(dig(source, "parent_timestamp") or dig(source, "created_at")) if source else None
    is_forked_from_branch = dig(source, "parent_id") == branch["id"]
    if is_forked_from_branch:
        return forked_at
    # Otherwise, the source is the backup that an earlier restore of `branch` created, so they diverged then.
    last_restored_at = parse_timestamp(dig(branch, "last_reset_at"))
    return last_restored_at or forked_at


def _describe_loss(call: ActionCall, branch: Record, lost_from: datetime | None, now: datetime) -> str:
    """Describe what a restore loses: the writes since a time or a log position (LSN), or those the source lacks."""
    subject = f"All data written to any database on branch {branch['name']}"
    if lost_from:
        duration_text = format_duration((now - lost_from).total_seconds())
        return (
            f"{subject} since {limits.format_timestamp(lost_from)} (at least {duration_text}), including writes "
            "until the restore starts."
        )
    if limits.has_restore_point(call.parameters):
        point = limits.parse_restore_point(call.parameters)
        return f"{subject} after LSN {point.lsn}. Neon does not report the corresponding time."
    # The source is a branch that an earlier restore preserved, or a snapshot.
    source_name = call.parameters.get("preserved") or call.parameters["snapshot"]
    return f"{subject} that is not in {source_name}."

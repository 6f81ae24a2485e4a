"""Snapshot restore in two requests: create a branch from the snapshot, then finalise it as the replacement.

The old branch is preserved under the name that identifies the step's restore. The new branch has a different id, which
`get_target_branch` follows.
"""

from __future__ import annotations

from datetime import UTC, datetime

from rollback_portal.adapters.neon import client, outcomes, progress
from rollback_portal.adapters.neon.client import API, Record
from rollback_portal.sdk.capabilities.backups import Backup
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, Outcome, OutcomeKind
from rollback_portal.sdk.outcomes import continue_later_outcome, dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.database_restores import read_restore_prerequisite
from rollback_portal.sdk.timestamps import parse_timestamp

FINALIZE_DELAY_SECONDS = 2.0


def restore_snapshot(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, branch: Record, branches: list[Record]
) -> Outcome:
    """Restore a snapshot in two attempts: the first creates a branch from it, and the next swaps it in for `branch`."""
    name_suffix = f"-from-{progress.get_step_suffix(attempt)}"  # ends the name of the branch from the first attempt
    if snapshot_branch := progress.find_by_name_suffix(branches, name_suffix):
        return _finalize_restore(access, attempt, branch, snapshot_branch)
    return _create_snapshot_branch(access, call, attempt, branch)


def _create_snapshot_branch(
    access: ConnectionConfig, call: ActionCall, attempt: AttemptContext, branch: Record
) -> Outcome:
    """Restore the requested snapshot into a new branch, which the next attempt swaps in for `branch`."""
    snapshots = read_restore_prerequisite(lambda: client.list_snapshots(access))
    name_or_id = call.parameters["snapshot"]
    if reasons := list_lookup_errors(snapshots, name_or_id):
        return rejected_outcome(f"{' '.join(reasons)} Nothing was sent.")
    (snapshot,) = find_matches(snapshots, name_or_id)

    name = progress.build_snapshot_branch_name(branch, attempt)
    path = f"{client.snapshot_path(access, snapshot)}/restore"
    body = {"name": name, "target_branch_id": branch["id"], "finalize_restore": False}
    response = API.mutate(access, attempt, "POST", path, body=body)

    operation = f"create a branch from snapshot {format_snapshot(snapshot)}"
    message = f"Neon is creating {name} from the snapshot. The next attempt replaces {branch['name']} with that branch."
    error_text = API.extract_error_text(access, response)
    # The response must contain a branch, whose ID is not known in advance.
    outcome = outcomes.classify_response(response, operation, error_text, message, expected_resource=("branch", ""))
    if outcome.kind is not OutcomeKind.SUCCEEDED:
        return outcome
    # Report "retry later" on success, so that the next attempt finalises the restore.
    return continue_later_outcome(message, response, FINALIZE_DELAY_SECONDS)


def find_matches(snapshots: list[Record], name_or_id: str) -> list[Record]:
    """Return the snapshot with that id, or all with that name."""
    id_matches = [snapshot for snapshot in snapshots if dig(snapshot, "id") == name_or_id]
    name_matches = [snapshot for snapshot in snapshots if dig(snapshot, "name") == name_or_id]
    return id_matches or name_matches


def list_lookup_errors(snapshots: list[Record], name_or_id: str) -> list[str]:
    """Return an error if `name_or_id` matches no snapshot or more than one."""
    matches = find_matches(snapshots, name_or_id)
    if len(matches) > 1:
        candidates_text = ", ".join(
            f"{sanitise_text(dig(snapshot, 'id'))} ({_format_taken_at(snapshot)})" for snapshot in matches
        )
        return [
            (
                f"{len(matches)} Neon snapshots are named “{sanitise_text(name_or_id)}”. Specify one by ID: "
                f"{candidates_text}."
            )
        ]
    return [] if matches else [f"Snapshot “{sanitise_text(name_or_id)}” not found in this Neon project."]


def get_taken_at(snapshot: Record) -> datetime | None:
    """Return the point in time that the snapshot captures."""
    return parse_timestamp(dig(snapshot, "timestamp")) or parse_timestamp(dig(snapshot, "created_at"))


def list_backups(access: ConnectionConfig) -> list[Backup]:
    """Return the snapshots that can be restored, newest first. Raises ProviderError."""
    backups = []
    for snapshot in client.list_snapshots(access):
        if taken_at := get_taken_at(snapshot):
            backups.append(Backup(str(dig(snapshot, "id")), taken_at, sanitise_text(dig(snapshot, "name"))))
    return sorted(backups, key=lambda backup: backup.made_at, reverse=True)


def format_snapshot(snapshot: Record) -> str:
    return f"“{sanitise_text(dig(snapshot, 'name'))}” ({_format_taken_at(snapshot)})"


def _format_taken_at(snapshot: Record) -> str:
    created_at = get_taken_at(snapshot)
    return f"{created_at.astimezone(UTC):%Y-%m-%d %H:%M:%S} UTC" if created_at else "time unknown"


def _finalize_restore(
    access: ConnectionConfig, attempt: AttemptContext, branch: Record, snapshot_branch: Record
) -> Outcome:
    """Replace `branch` with the branch created from the snapshot. Neon keeps the old state under a new name."""
    preserved_name = progress.build_preserved_name(branch, attempt)
    path = f"{client.branch_path(access, snapshot_branch)}/finalize_restore"
    response = API.mutate(access, attempt, "POST", path, body={"name": preserved_name})
    message = (
        f"Neon is replacing {branch['name']} with the snapshot. The previous state is preserved as {preserved_name}."
    )
    operation = f"replace {branch['name']} with the snapshot"
    return outcomes.classify_response(
        response,
        operation,
        API.extract_error_text(access, response),
        message,
        expected_resource=("operations", ""),  # the response must contain "operations"; there is no ID to match
        kept=preserved_name,  # records where the old state is in the outcome's evidence
    )

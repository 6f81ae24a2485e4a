"""Destructive preview for a restore: the data lost, the recovery window and the safety copy."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from rollback_portal.adapters.supabase import client, limits
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, DestructivePreview
from rollback_portal.sdk.durations import format_duration

RESTORE_CAVEATS_MESSAGE = (
    "The project is unavailable during the restore. Storage files, secrets, Edge Functions and custom role "
    "passwords are not restored."
)


class RestoreSource(NamedTuple):
    """The state that a restore returns to. `refusals` are the reasons why not even a person could restore it."""

    description: str
    time: datetime | None = None
    refusals: Sequence[str] = ()
    note: str = ""


def build_preview(access: ConnectionConfig, call: ActionCall) -> DestructivePreview:
    """Describe the data lost between the restore target and now, also by a manual restore. Raises ProviderError."""
    now = datetime.now(UTC)
    backup_catalog = client.fetch_backups(access)
    source = _find_source(access, call, backup_catalog, now)
    sentences = (
        _describe_data_loss(source, now),
        source.note,
        _describe_recovery_window(backup_catalog),
        RESTORE_CAVEATS_MESSAGE,
    )
    return DestructivePreview(
        loses=" ".join(filter(None, sentences)),
        safety_copy=_describe_safety_copy(call),
        lost_from=source.time,
        lost_until=now if source.time else None,
        refusals=(*source.refusals, *_validate_safety_copy(access, call), *_validate_project_status(access)),
    )


def _find_source(
    access: ConnectionConfig, call: ActionCall, backup_catalog: client.BackupCatalog, now: datetime
) -> RestoreSource:
    if call.action == "restore_to_point":
        if not client.has_restore_points(access):
            refusal = "This account or token has no access to restore points. Use “restore_to_time” instead."
            return RestoreSource("the restore point", refusals=[refusal])
        created_at = limits.get_data_loss_start(access, call)
        return RestoreSource("the restore point", created_at, limits.validate_restore_target(access, call))

    backup = limits.find_daily_backup(backup_catalog, call)
    if call.action == "restore_backup":
        refusals = limits.validate_backup(backup_catalog, call.parameters["backup"])
        return RestoreSource("the backup", backup.created_at if backup else None, refusals)

    target_time = limits.get_target_time(call.parameters)
    label = limits.format_timestamp(target_time)
    if backup_catalog.pitr_enabled:
        return RestoreSource(label, target_time, limits.validate_target_time(backup_catalog, target_time))
    if target_time > now:
        return RestoreSource(label, refusals=[f"{label} is in the future."])
    if backup:
        note = f"Point-in-time recovery is not enabled, so this is the last daily backup before {label}."
        return RestoreSource("the backup", backup.created_at, note=note)
    return RestoreSource("the dump that you load")


def _describe_data_loss(source: RestoreSource, now: datetime) -> str:
    subject = "All data written to the project's database"
    lost_from = source.time
    if lost_from is None:
        return f"{subject} after {source.description}, whose time is unknown."
    duration = format_duration((now - lost_from).total_seconds())
    return (
        f"{subject} since {limits.format_timestamp(lost_from)} (at least {duration}), including writes until "
        "the restore starts."
    )


def _describe_recovery_window(backup_catalog: client.BackupCatalog) -> str:
    if not (backup_catalog.pitr_enabled and backup_catalog.earliest and backup_catalog.latest):
        return ""
    return (
        f"Restore window: {limits.format_timestamp(backup_catalog.earliest)} to "
        f"{limits.format_timestamp(backup_catalog.latest)}."
    )


def _describe_safety_copy(call: ActionCall) -> str:
    name = call.parameters.get("restore_point")
    if not name:
        return (
            "None created by the portal. A responder must take a dump of the schema and the data "
            "before this step. The portal cannot verify that."
        )
    return (
        f"Supabase restore point {name}, which an earlier step in this run must create. The restore does not "
        "start without it. Supabase does not guarantee that it remains usable after a restore to an earlier "
        "time, so also take a dump of important data."
    )


def _validate_safety_copy(access: ConnectionConfig, call: ActionCall) -> list[str]:
    if not call.parameters.get("restore_point") or client.has_restore_points(access):
        return []
    return [
        "The step needs a restore point, to which this account or token has no access. Take a dump in an earlier "
        "manual step, and replace “restore_point” with “manual_backup_taken”: true."
    ]


def _validate_project_status(access: ConnectionConfig) -> list[str]:
    status = str(client.fetch_project(access)["status"])
    if status.startswith("ACTIVE"):
        return []
    return [f"The project is {status}. Only an active project can be restored."]

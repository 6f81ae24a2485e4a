"""Destructive preview for a restore: the data lost, the recovery window and the safety copy."""

from __future__ import annotations

from datetime import UTC, datetime

from rollback_portal.adapters.supabase import client, limits
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, DestructivePreview
from rollback_portal.sdk.durations import format_duration

RESTORE_CAVEATS_MESSAGE = (
    "The project is unavailable during the restore. Storage files, secrets, Edge Functions and custom role "
    "passwords are not restored."
)


def build_preview(access: ConnectionConfig, call: ActionCall) -> DestructivePreview:
    """Describe the data lost between the restore target and now. Raises ProviderError."""
    now = datetime.now(UTC)
    lost_from = limits.get_data_loss_start(access, call)
    blockers = [*limits.validate_restore_target(access, call), *_validate_project_status(access)]
    return DestructivePreview(
        loses=f"{_describe_data_loss(lost_from, now)} {_describe_recovery_window(access)}{RESTORE_CAVEATS_MESSAGE}",
        safety_copy=_describe_safety_copy(call),
        lost_from=lost_from,
        lost_until=now if lost_from else None,
        refusals=tuple(blockers),
    )


def _describe_data_loss(lost_from: datetime | None, now: datetime) -> str:
    subject = "All data written to the project's database"
    if lost_from is None:
        return f"{subject} after the selected restore point. Supabase did not report its time."
    duration = format_duration((now - lost_from).total_seconds())
    return (
        f"{subject} since {limits.format_timestamp(lost_from)} ({duration} so far), including writes until "
        "the restore starts."
    )


def _describe_recovery_window(access: ConnectionConfig) -> str:
    backup_catalog = client.fetch_backups(access)
    if not (backup_catalog.pitr_enabled and backup_catalog.earliest and backup_catalog.latest):
        return ""
    return (
        f"Restore window: {limits.format_timestamp(backup_catalog.earliest)} to "
        f"{limits.format_timestamp(backup_catalog.latest)}. "
    )


def _describe_safety_copy(call: ActionCall) -> str:
    name = call.parameters.get("restore_point")
    if not name:
        return (
            "None created by the portal. The plan states that a dump (supabase db dump) was taken manually "
            "before this step."
        )
    return (
        f"Supabase restore point {name}, which an earlier step in this run must create. The restore does not "
        "start without it. Supabase does not guarantee that it remains usable after a restore to an earlier "
        "time, so also take a dump of important data."
    )


def _validate_project_status(access: ConnectionConfig) -> list[str]:
    status = str(client.fetch_project(access)["status"])
    if status.startswith("ACTIVE"):
        return []
    return [f"The project is {status}. Only an active project can be restored."]

"""Destructive preview for a restore: the data lost, the recovery window and the safety copy."""

from __future__ import annotations

from datetime import UTC, datetime

from apps.providers.adapters.supabase import client, limits
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, DestructivePreview
from rollback_portal.sdk.shared.database_restores import format_compact_duration

RESTORE_CAVEATS_MESSAGE = (
    "The project cannot be reached while it is restored. Files in Storage, secrets, Edge Functions and the passwords "
    "of roles made by hand are not part of it."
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
    subject = "Everything that was written to the project's database"
    if lost_from is None:
        return f"{subject} after the chosen moment; Supabase does not tell when that was."
    duration = format_compact_duration((now - lost_from).total_seconds())
    return (
        f"{subject} since {limits.format_timestamp(lost_from)}: {duration} up to now, "
        "and what is written until the restore begins."
    )


def _describe_recovery_window(access: ConnectionConfig) -> str:
    backup_catalog = client.fetch_backups(access)
    if not (backup_catalog.pitr_enabled and backup_catalog.earliest and backup_catalog.latest):
        return ""
    return (
        f"Supabase can go back to any moment from {limits.format_timestamp(backup_catalog.earliest)} to "
        f"{limits.format_timestamp(backup_catalog.latest)}. "
    )


def _describe_safety_copy(call: ActionCall) -> str:
    name = call.parameters.get("restore_point")
    if not name:
        return "None by the portal: a person says that a dump was made by hand (supabase db dump) before this step."
    return (
        f"The restore point {name} at Supabase: an earlier step of this run must make it, and without it nothing is "
        "sent. Supabase does not say whether it can still be reached after a restore to an earlier time: make a dump "
        "as well where the data counts."
    )


def _validate_project_status(access: ConnectionConfig) -> list[str]:
    status = str(client.fetch_project(access)["status"])
    if status.startswith("ACTIVE"):
        return []
    return [f"The project is {status}; a restore begins only on a project that is up."]

"""Supabase checks: service health, project status, backups and the recovery window."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime, timedelta

from rollback_portal.adapters.supabase import client, limits, progress
from rollback_portal.sdk.contract import ActionCall, Check, CheckResult, ConnectionConfig, Parameter
from rollback_portal.sdk.outcomes import sanitise_text
from rollback_portal.sdk.shared import migration_tables

DEFAULT_SERVICES = ("auth", "db", "pooler", "realtime", "rest", "storage")
KNOWN_SERVICES = (*DEFAULT_SERVICES, "db_postgres_user", "pg_bouncer")
MAX_LISTED_BACKUPS = 10
HEALTH = Check(
    "health",
    "Check service health",
    (
        Parameter(
            "services",
            "Services",
            kind="list",
            required=False,
            help=f"Any of {', '.join(KNOWN_SERVICES)}. Leave empty to check the default services.",
        ),
    ),
)
PROJECT_ACTIVE = Check("project_active", "Check that the project is active")
BACKUPS = Check(
    "backups",
    "Check for restorable backups",
    (Parameter("newer_than_hours", "Maximum backup age (hours)", kind="number", required=False),),
)
RESTORE_WINDOW = Check("restore_window", "Check the restore window", (Parameter("time", "Time", kind="time"),))
CHECKS = (HEALTH, PROJECT_ACTIVE, BACKUPS, RESTORE_WINDOW, *migration_tables.MIGRATION_CHECKS)


def validate_services(call: ActionCall) -> str:
    """Return an error message if the call names an unknown service, otherwise an empty string."""
    names = call.parameters.get("services") or ()
    unknown_names = [sanitise_text(name) for name in names if name not in KNOWN_SERVICES]
    if not unknown_names:
        return ""
    return f"Unknown Supabase service: {', '.join(unknown_names)}. Valid services: {', '.join(KNOWN_SERVICES)}."


def run_check(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Run the check that the call names. Raises ProviderError."""
    if call.action == HEALTH.name:
        services = call.parameters.get("services") or DEFAULT_SERVICES
        unique_services = tuple(dict.fromkeys(services))
        return _check_health(access, unique_services)
    if call.action == PROJECT_ACTIVE.name:
        status = str(client.fetch_project(access)["status"])
        if status == "ACTIVE_HEALTHY":
            return _build_result(True, "The project is ACTIVE_HEALTHY.")
        return _build_result(False, progress.describe_status(status))
    if call.action in {check.name for check in migration_tables.MIGRATION_CHECKS}:
        return migration_tables.run_migration_check(
            lambda query: client.run_read_only_query(access, query), call.action, call.parameters
        )

    backup_catalog = client.fetch_backups(access)
    if call.action == RESTORE_WINDOW.name:
        target_time = limits.get_target_time(call.parameters)
        reasons = limits.validate_target_time(backup_catalog, target_time)
        if reasons:
            return _build_result(False, " ".join(reasons))
        return _build_result(True, f"The project can be restored to {limits.format_timestamp(target_time)}.")
    return _check_backups(backup_catalog, call.parameters.get("newer_than_hours"))


def _check_health(access: ConnectionConfig, names: tuple[str, ...]) -> CheckResult:
    health_by_service = client.fetch_service_health(access, names)
    lines = []
    unhealthy = []
    for name, (status, error) in health_by_service.items():
        line = f"{name}: {sanitise_text(status)}"
        if error:
            line += f" ({sanitise_text(error)})"
        if status == "ACTIVE_HEALTHY":
            lines.append(("done", line))
        else:
            lines.append(("failed", line))
            unhealthy.append(name)

    now = datetime.now(UTC)
    if unhealthy:
        text = f"Unhealthy services: {', '.join(unhealthy)}."
        return CheckResult(False, text, tuple(lines), as_of=now, is_transient=True)
    return CheckResult(True, f"All {len(health_by_service)} services are healthy.", tuple(lines), as_of=now)


def _get_latest_restore_point(
    backup_catalog: client.BackupCatalog, daily_backups: Sequence[client.DailyBackup]
) -> datetime | None:
    """Return the end of the point-in-time recovery window or the newest daily backup's time, whichever is later."""
    timestamps = [backup_catalog.latest, *(backup.created_at for backup in daily_backups)]
    return max((timestamp for timestamp in timestamps if timestamp), default=None)


def _check_backups(backup_catalog: client.BackupCatalog, max_age_hours: float | None) -> CheckResult:
    """Pass if a daily backup or point-in-time recovery (PITR) can restore data at most `max_age_hours` old."""
    completed_backups = [backup for backup in backup_catalog.daily_backups if backup.status == "COMPLETED"]
    lines = []  # the status and text of each way to restore
    if backup_catalog.pitr_enabled and backup_catalog.earliest and backup_catalog.latest:
        earliest = limits.format_timestamp(backup_catalog.earliest)
        latest = limits.format_timestamp(backup_catalog.latest)
        lines.append(("done", f"restore window: {earliest} to {latest}"))
    for backup in completed_backups[:MAX_LISTED_BACKUPS]:
        kind_note = "" if backup.physical else ", logical"
        lines.append(("done", f"{backup.number}: {_format_backup_time(backup.created_at)}{kind_note}"))
    if not lines:
        return _build_result(False, "No restorable backups found in Supabase.")

    now = datetime.now(UTC)
    if max_age_hours is not None:
        latest_at = _get_latest_restore_point(backup_catalog, completed_backups)
        if latest_at is None or now - latest_at > timedelta(hours=max_age_hours):
            text = f"No backup from the last {max_age_hours:g} hours. Latest: {_format_backup_time(latest_at)}."
            return CheckResult(False, text, (("failed", text), *lines), as_of=now)

    pitr_state = "on" if backup_catalog.pitr_enabled else "off"
    text = f"{len(completed_backups)} daily backups available. Point-in-time recovery is {pitr_state}."
    return CheckResult(True, text, tuple(lines), as_of=now)


def _format_backup_time(timestamp: datetime | None) -> str:
    return limits.format_timestamp(timestamp) if timestamp else "time unknown"


def _build_result(passed: bool, text: str) -> CheckResult:
    return CheckResult.from_message(passed, text, as_of=datetime.now(UTC))

"""Supabase checks: service health, project status, backups and the recovery window."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

from apps.providers.adapters.supabase import client, limits, progress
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
    unknown_names = [name for name in call.parameters.get("services") or () if name not in KNOWN_SERVICES]
    return (
        f"Unknown Supabase service: {', '.join(map(sanitise_text, unknown_names))}. Valid services: "
        f"{', '.join(KNOWN_SERVICES)}."
        if unknown_names
        else ""
    )


def run_check(access: ConnectionConfig, call: ActionCall) -> CheckResult:
    """Run the check that the call names. Raises ProviderError."""
    if call.action == HEALTH.name:
        return _check_health(access, tuple(dict.fromkeys(call.parameters.get("services") or DEFAULT_SERVICES)))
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
        return _build_result(
            not reasons, " ".join(reasons) or f"The project can be restored to {limits.format_timestamp(target_time)}."
        )
    return _check_backups(backup_catalog, call.parameters.get("newer_than_hours"))


def _check_health(access: ConnectionConfig, names: tuple[str, ...]) -> CheckResult:
    health_by_service = client.fetch_service_health(access, names)
    lines = tuple(
        (
            "done" if status == "ACTIVE_HEALTHY" else "failed",
            f"{name}: {sanitise_text(status)}{_format_error_suffix(error)}",
        )
        for name, (status, error) in health_by_service.items()
    )
    unhealthy = [name for name, (status, _) in health_by_service.items() if status != "ACTIVE_HEALTHY"]
    text = (
        f"Unhealthy services: {', '.join(unhealthy)}."
        if unhealthy
        else f"All {len(health_by_service)} services are healthy."
    )
    return CheckResult(not unhealthy, text, lines, as_of=datetime.now(UTC), is_transient=bool(unhealthy))


def _check_backups(backup_catalog: client.BackupCatalog, max_age_hours: float | None) -> CheckResult:
    """Pass if a daily backup or recovery window exists and the latest is no older than `max_age_hours`."""
    completed_backups = [backup for backup in backup_catalog.daily_backups if backup.status == "COMPLETED"]
    lines = []
    if backup_catalog.pitr_enabled and backup_catalog.earliest and backup_catalog.latest:
        earliest, latest = map(limits.format_timestamp, (backup_catalog.earliest, backup_catalog.latest))
        lines.append(("done", f"restore window: {earliest} to {latest}"))
    for backup in completed_backups[:MAX_LISTED_BACKUPS]:
        kind_note = "" if backup.physical else ", logical"
        lines.append(("done", f"{backup.number}: {_format_backup_time(backup)}{kind_note}"))
    if not lines:
        return _build_result(False, "No restorable backups found in Supabase.")
    now = datetime.now(UTC)
    latest_daily_at = completed_backups[0].created_at if completed_backups else None
    latest_at = max(filter(None, (backup_catalog.latest, latest_daily_at)), default=None)
    if max_age_hours is not None and (latest_at is None or now - latest_at > timedelta(hours=max_age_hours)):
        latest_text = limits.format_timestamp(latest_at) if latest_at else "time unknown"
        text = f"No backup from the last {max_age_hours:g} hours. Latest: {latest_text}."
        return CheckResult(False, text, (("failed", text), *lines), as_of=now)
    pitr_state = "on" if backup_catalog.pitr_enabled else "off"
    text = f"{len(completed_backups)} daily backups available. Point-in-time recovery is {pitr_state}."
    return CheckResult(True, text, tuple(lines), as_of=now)


def _format_backup_time(backup: client.DailyBackup) -> str:
    return limits.format_timestamp(backup.created_at) if backup.created_at else "time unknown"


def _format_error_suffix(error: str) -> str:
    return f" ({sanitise_text(error)})" if error else ""


def _build_result(passed: bool, text: str) -> CheckResult:
    return CheckResult.from_message(passed, text, as_of=datetime.now(UTC))

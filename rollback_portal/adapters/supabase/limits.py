"""Restore preconditions: the project's backup window and the required safety copy."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

from rollback_portal.adapters.supabase import client
from rollback_portal.adapters.supabase.client import BackupCatalog, DailyBackup
from rollback_portal.sdk.contract import ActionCall, AttemptContext, ConnectionConfig, ProviderError
from rollback_portal.sdk.timestamps import parse_timestamp

MAX_POINT_NAME_LENGTH = 20  # per the API specification
RUN_SUFFIX_LENGTH = 6  # characters taken from the run ID
MAX_CLOCK_SKEW = timedelta(minutes=1)
STUCK_MINUTES = 30  # after this long, Supabase's dashboard offers support for a restoring project
CONTACT_SUPPORT_MESSAGE = (
    f"If this lasts more than {STUCK_MINUTES} minutes, contact Supabase support ({client.SUPPORT_URL})."
)


def format_timestamp(timestamp: datetime) -> str:
    return timestamp.strftime("%Y-%m-%d %H:%M:%S UTC")


def get_target_time(parameters: Mapping[str, object]) -> datetime:
    """Return the restore target in UTC, truncated to seconds as Supabase requires."""
    target_time = parse_timestamp(str(parameters["time"]))
    assert target_time is not None  # the parameter's type is already validated
    return target_time.astimezone(UTC).replace(microsecond=0)


def validate_target_time(backup_catalog: BackupCatalog, target_time: datetime) -> list[str]:
    """Return the reasons the project cannot be restored to this time."""
    if not backup_catalog.pitr_enabled:
        return [
            "Point-in-time recovery, a paid add-on, is not enabled for this project. Use “restore_backup” to "
            "restore a daily backup instead."
        ]
    if backup_catalog.earliest is None or backup_catalog.latest is None:
        return ["Supabase did not return this project's restore window. Contact Supabase support before continuing."]
    if backup_catalog.earliest <= target_time <= backup_catalog.latest:
        return []
    return [
        f"{format_timestamp(target_time)} is outside the restore window "
        f"({format_timestamp(backup_catalog.earliest)} to {format_timestamp(backup_catalog.latest)})."
    ]


def validate_backup(backup_catalog: BackupCatalog, backup_id: object) -> list[str]:
    """Return the reasons the project cannot be restored from this backup."""
    backups = backup_catalog.daily_backups
    backup = backup_catalog.find_by_id(backup_id)
    if backup is None:
        known_ids = ", ".join(str(candidate.number) for candidate in backups if candidate.number is not None)
        hint = f"Available backups: {known_ids}." if known_ids else "There are none. Use “restore_to_time” instead."
        return [f"Backup {backup_id} not found in Supabase. {hint}"]
    if backup.status != "COMPLETED":
        return [f"Backup {backup_id} is {backup.status}, not COMPLETED."]
    return []


def find_daily_backup(backup_catalog: BackupCatalog, call: ActionCall) -> DailyBackup | None:
    """Return the daily backup that a call names, or the last completed one up to its time."""
    if call.action == "restore_backup":
        return backup_catalog.find_by_id(call.parameters["backup"])
    target_time = get_target_time(call.parameters)
    for backup in backup_catalog.daily_backups:
        if backup.status == "COMPLETED" and backup.created_at and backup.created_at <= target_time:
            return backup
    return None


def validate_restore_target(access: ConnectionConfig, call: ActionCall) -> list[str]:
    """Return the reasons the API cannot restore the call's time, backup or restore point. Raises ProviderError."""
    if call.action == "restore_to_point":
        point = client.fetch_restore_point(access, call.parameters["name"])
        if point is None:
            return [f"Restore point “{call.parameters['name']}” not found in this Supabase project."]
        return [] if point.status == "AVAILABLE" else [f"Restore point {point.name} is {point.status}."]
    backup_catalog = client.fetch_backups(access)
    if call.action == "restore_backup":
        backup = backup_catalog.find_by_id(call.parameters["backup"])
        if backup and not backup.physical:
            return [f"Backup {backup.number} is not a physical backup. Restore it from the Supabase dashboard."]
        return validate_backup(backup_catalog, call.parameters["backup"])
    return validate_target_time(backup_catalog, get_target_time(call.parameters))


def validate_copy_parameters(parameters: Mapping[str, object]) -> str:
    """Return an error unless the step names exactly one way to preserve the current data before a restore, or ""."""
    name = str(parameters.get("restore_point") or "").strip()
    has_restore_point = bool(name)
    has_manual_backup = bool(parameters.get("manual_backup_taken"))
    if has_restore_point == has_manual_backup:  # both or neither
        return (
            "Specify one safety copy: a “restore_point” created by an earlier step, or “manual_backup_taken”: "
            "true if a dump was taken manually."
        )
    return validate_point_name(name) if name else ""


def validate_point_name(name: str) -> str:
    """Return an error message if the restore point name is invalid, otherwise an empty string."""
    has_valid_length = 0 < len(name) <= MAX_POINT_NAME_LENGTH
    has_valid_characters = name.isprintable() and name == name.strip()
    if not has_valid_length or not has_valid_characters:
        return f"Invalid restore point name “{name[:60]}”: expected 1 to {MAX_POINT_NAME_LENGTH} characters."
    return ""


def get_run_point_name(name: str, attempt: AttemptContext | None) -> str:
    """Return the restore point name with a run suffix, so that each run has a separate restore point."""
    if not (attempt and attempt.run):  # there is no run during planning
        return name
    max_prefix_length = MAX_POINT_NAME_LENGTH - RUN_SUFFIX_LENGTH - len("-")
    return f"{name[:max_prefix_length]}-{attempt.run[:RUN_SUFFIX_LENGTH]}"


def check_safety_copy(access: ConnectionConfig, parameters: Mapping[str, object], attempt: AttemptContext) -> str:
    """Return an error if the restore point that preserves the current data before a restore is unusable, or else "".

    Raises ProviderError.
    """
    if not parameters.get("restore_point"):  # the plan relies on a manual backup instead
        return ""
    name = get_run_point_name(str(parameters["restore_point"]), attempt)
    point = client.fetch_restore_point(access, name)
    if point is None:
        return f"Restore point {name} not found. Create it first with “create_restore_point”."
    if point.status != "AVAILABLE":
        return f"Restore point {name} is {point.status}, not AVAILABLE."
    return ""


def get_data_loss_start(access: ConnectionConfig, call: ActionCall) -> datetime | None:
    """Return the time after which all writes are lost, or None if unknown. Raises ProviderError."""
    if call.action == "restore_to_time":
        return get_target_time(call.parameters)
    if call.action == "restore_to_point":
        point = client.fetch_restore_point(access, call.parameters["name"])
        return point.created_at if point else None
    daily_backups = client.fetch_backups(access).daily_backups
    return next((backup.created_at for backup in daily_backups if backup.number == call.parameters["backup"]), None)


def get_earliest_restart_time(access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> datetime | None:
    """Return the time after which Postgres must have started if the restore has run, or None if unknown.

    A restore restarts Postgres. That cannot have happened before the run started, before its safety restore point was
    created, or before the time being restored to, so the latest of these is returned.
    """
    run_started_at = attempt.run_started_at - MAX_CLOCK_SKEW if attempt.run_started_at else None
    lower_bounds = [run_started_at]
    try:
        if name := call.parameters.get("restore_point"):
            point = client.fetch_restore_point(access, get_run_point_name(str(name), attempt))
            if point:
                lower_bounds.append(point.created_at)
        lower_bounds.append(get_data_loss_start(access, call))
    except ProviderError:
        return run_started_at  # the bounds that come from Supabase are optional refinements
    return max((timestamp for timestamp in lower_bounds if timestamp), default=None)

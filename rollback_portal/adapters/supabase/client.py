"""Client for the Supabase Management API. Sources: its OpenAPI spec (v1) and the Supabase CLI."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.shared.catalogue import reader
from rollback_portal.sdk.timestamps import MAX_TIMESTAMP, MIN_TIMESTAMP, parse_timestamp

SUPPORT_URL = "https://supabase.com/dashboard/support/new"
CLOSED_ENDPOINT_STATUSES = (400, 402, 403)
START_TIME_QUERY = "select extract(epoch from pg_postmaster_start_time())::bigint as started"

API = ApiClient(
    "Supabase",
    "https://api.supabase.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'access_token', 'Supabase')}"},
)
JsonObject = dict[str, Any]


@dataclass(frozen=True)
class DailyBackup:
    """A daily backup as listed by Supabase."""

    number: int | None
    created_at: datetime | None
    status: str
    physical: bool


@dataclass(frozen=True)
class BackupCatalog:
    """The daily backups, newest first, and the point-in-time recovery window."""

    pitr_enabled: bool
    earliest: datetime | None
    latest: datetime | None
    daily_backups: tuple[DailyBackup, ...]

    def find_by_id(self, backup_id: object) -> DailyBackup | None:
        return next((backup for backup in self.daily_backups if backup.number == backup_id), None)


@dataclass(frozen=True)
class RestorePoint:
    """A restore point. `created_at` is None if Supabase does not report a completion time."""

    name: str
    status: str
    created_at: datetime | None


def get_project_path(access: ConnectionConfig) -> str:
    """Return the API path of the connection's project. Raises ProviderError."""
    ref = str(access.settings.get("project_ref") or "").strip()
    if not re.fullmatch("[a-z]{20}", ref):
        raise ProviderError("The project reference must be the 20 lowercase letters from the project URL.")
    return f"/v1/projects/{ref}"


def get_backups_path(access: ConnectionConfig) -> str:
    """Return the API path of the project's backups. Raises ProviderError."""
    return f"{get_project_path(access)}/database/backups"


def fetch_project(access: ConnectionConfig) -> JsonObject:
    """Return the project with its `status`. Raises ProviderError."""
    body = API.read_json(access, get_project_path(access), "The project")
    if not isinstance(body, dict) or not isinstance(body.get("status"), str):
        raise ProviderError("Unexpected response from Supabase: expected a project with a status.")
    return body


def fetch_backups(access: ConnectionConfig) -> BackupCatalog:
    """Return the daily backups and the recovery window. Raises ProviderError."""
    body = API.read_json(access, get_backups_path(access), "The backup list")
    rows = dig(body, "backups")
    if not isinstance(rows, list):
        raise ProviderError("Unexpected response from Supabase: expected a list of backups.")
    daily_backups = [
        DailyBackup(
            number=_int_or_none(dig(row, "id")),
            created_at=parse_timestamp(dig(row, "inserted_at"), default_zone=UTC),
            status=str(dig(row, "status")),
            physical=_is_physical_backup(row),
        )
        for row in rows
    ]
    unknown_time = datetime.min.replace(tzinfo=UTC)  # undated backups sort last
    daily_backups.sort(key=lambda backup: backup.created_at or unknown_time, reverse=True)

    pitr_window = dig(body, "physical_backup_data")
    earliest = _parse_window_bound(dig(pitr_window, "earliest_physical_backup_date_unix"))
    latest = _parse_window_bound(dig(pitr_window, "latest_physical_backup_date_unix"))
    return BackupCatalog(bool(dig(body, "pitr_enabled")), earliest, latest, tuple(daily_backups))


def fetch_restore_point(access: ConnectionConfig, name: str) -> RestorePoint | None:
    """Return the restore point with that name, or None. Raises ProviderError."""
    response = API.read(access, f"{get_backups_path(access)}/restore-point", {"name": name})
    if response.status == 404 and isinstance(response.json(), dict):
        return None  # a JSON 404 comes from the API, not from a proxy
    if not response.ok:
        raise API.build_read_error(access, response, f"Restore point {name}")
    body = response.json()
    rows = body if isinstance(body, list) else [body]
    if rows in ([], [None]):  # an empty or null body
        return None
    match = next((row for row in rows if dig(row, "name") == name), None)
    status = dig(match, "status")
    if not isinstance(status, str):
        raise ProviderError(f"Unexpected response from Supabase: expected restore point {name}.")
    completed_at = parse_timestamp(dig(match, "completed_on"), default_zone=UTC)
    return RestorePoint(name, status, completed_at)


def has_restore_points(access: ConnectionConfig) -> bool:
    """Test access to restore points by looking up a name, which need not exist. Raises ProviderError if unclear."""
    try:
        fetch_restore_point(access, "rollback-portal")
    except ProviderError as error:
        if error.cause and error.cause.status in CLOSED_ENDPOINT_STATUSES:
            return False
        raise
    return True


def fetch_service_health(access: ConnectionConfig, names: tuple[str, ...]) -> dict[str, tuple[str, str]]:
    """Return the status and error text of each requested service. Raises ProviderError."""
    query = "&".join(f"services={name}" for name in names)
    body = API.read_json(access, f"{get_project_path(access)}/health?{query}", "The project's health status")
    if not isinstance(body, list):
        raise ProviderError("Unexpected response from Supabase: expected a list of service statuses.")
    health_by_service = {}
    for service in body:
        service_name = str(dig(service, "name"))
        error_text = str(dig(service, "error") or "")
        health_by_service[service_name] = (_parse_service_status(service), error_text)
    if missing := [name for name in names if name not in health_by_service]:
        raise ProviderError(f"Supabase did not return a status for these services: {', '.join(missing)}.")
    return {name: health_by_service[name] for name in names}


def fetch_postgres_start_time(access: ConnectionConfig) -> datetime | None:
    """Return when Postgres started, or None if the token lacks access or the response has no value."""
    path = f"{get_project_path(access)}/database/query/read-only"
    try:
        response = API.read(access, path, method="POST", body={"query": START_TIME_QUERY})
        if not response.ok:
            return None
        return parse_timestamp(dig(response.json(), 0, "started"), allow_epoch=True)
    except ProviderError:
        return None  # the start time only supplements the project status, so errors are ignored


def run_read_only_query(access: ConnectionConfig, query: str) -> list[JsonObject]:
    """Return the rows of a query run through Supabase's read-only endpoint. Raises ProviderError."""
    body = API.read_json(
        access,
        f"{get_project_path(access)}/database/query/read-only",
        "The database",
        method="POST",
        body={"query": query},
    )
    if not isinstance(body, list) or not all(isinstance(row, dict) for row in body):
        raise ProviderError("Unexpected response from Supabase: expected query rows.")
    return body


def fetch_catalogue(access: ConnectionConfig) -> CatalogueSnapshot:
    """Return the database's structure. Raises ProviderError."""
    rows = run_read_only_query(access, reader.SINGLE_STATEMENT_QUERY)
    return reader.parse_records([str(row.get("record")) for row in rows])


def _parse_service_status(service: object) -> str:
    if status := dig(service, "status"):
        return str(status)
    return "ACTIVE_HEALTHY" if dig(service, "healthy") is True else "UNHEALTHY"


def _is_physical_backup(row: object) -> bool:
    return dig(row, "is_physical_backup") is not False


def _int_or_none(value: object) -> int | None:
    return value if isinstance(value, int) and not isinstance(value, bool) else None


def _parse_window_bound(seconds: object) -> datetime | None:
    """Parse the earliest or latest time to which the database can be restored, given in epoch seconds.

    `parse_timestamp` returns None outside 2000 to 2099, which would rule out every restore, so clamp the value first.
    """
    if isinstance(seconds, int | float) and not isinstance(seconds, bool) and seconds > 0:
        max_seconds = MAX_TIMESTAMP.timestamp() - 1  # MAX_TIMESTAMP itself is out of range
        seconds = min(max(seconds, MIN_TIMESTAMP.timestamp()), max_seconds)
    return parse_timestamp(seconds, allow_epoch=True)

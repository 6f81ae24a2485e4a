"""Database backups through Upstash's developer API.

The API cannot reach databases provisioned through a marketplace (Vercel, Fly). Creating a backup returns "OK" without
an ID, so backups are looked up by name. Source: Upstash documentation, "Developer API".
"""

from __future__ import annotations

import base64
import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from urllib.parse import urlsplit

from rollback_portal.sdk.api_client import ApiClient, quote_path_segment, require_credential
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.outcomes import (
    ambiguous_outcome,
    classify_error_response,
    dig,
    retry_later_outcome,
    sanitise_text,
)
from rollback_portal.sdk.timestamps import parse_timestamp

DEVELOPER_API_URL = "https://api.upstash.com"
MAX_BACKUP_AGE = timedelta(minutes=60)  # for the backup that a flush requires
_BACKUP_NAME_RE = re.compile(r"[A-Za-z0-9._-]{1,60}\Z")
_MAX_BASE_NAME_LENGTH, _STEP_SUFFIX_LENGTH = 38, 8  # parts of a backup's name


class Backup(NamedTuple):
    """A completed backup."""

    name: str
    created_at: datetime


def _build_auth_headers(access: ConnectionConfig) -> Mapping[str, str]:
    email = require_credential(access, "management_email", "Upstash")
    key = require_credential(access, "management_key", "Upstash")
    encoded_credentials = base64.b64encode(f"{email}:{key}".encode()).decode()
    return {"Authorization": f"Basic {encoded_credentials}"}


API = ApiClient("Upstash", DEVELOPER_API_URL, _build_auth_headers)


def _get_management_access(access: ConnectionConfig) -> ConnectionConfig:
    """Return the config for the developer API: its default host, unless a custom base URL overrides it."""
    host = (urlsplit(access.base_url).hostname or "").lower()
    return replace(access, base_url="") if host.endswith(".upstash.io") else access


def is_configured(access: ConnectionConfig) -> bool:
    """Return True if the connection has the management credentials that backups need."""
    return bool(access.credentials.get("management_email") and access.credentials.get("management_key"))


def validate_name(name: str) -> str:
    """Return an error message if the backup name is invalid, otherwise an empty string."""
    if _BACKUP_NAME_RE.match(name):
        return ""
    return f"Invalid backup name “{sanitise_text(name)}”: use letters, digits, “.”, “_” and “-”."


def get_step_backup_name(name: str, attempt: AttemptContext | None) -> str:
    """Return the backup name with run and step suffixes, which make it unique to this step."""
    if not (attempt and attempt.run):
        return name
    base_name = name[:_MAX_BASE_NAME_LENGTH]
    step_suffix = attempt.marker[-_STEP_SUFFIX_LENGTH:]
    return f"{base_name}{_get_run_tag(attempt)}{step_suffix}"


def observe_backup(access: ConnectionConfig, requested_name: str, attempt: AttemptContext | None) -> Observation:
    """Observe whether this step's backup has completed. Raises ProviderError."""
    name = get_step_backup_name(requested_name, attempt)
    matches = [backup for backup in _list_backups(access) if dig(backup, "name") == name]
    state = dig(matches[0], "state") if matches else "none"
    if state == "completed":
        return Observation(ObservedState.DESIRED, f"Backup “{name}” is complete.", {"backup": state})
    if state == "none":
        text = f"Backup “{name}” does not exist yet."
    else:
        text = f"Backup “{name}” has status {sanitise_text(state)}."
    return Observation(ObservedState.OTHER, text, {"backup": state}, in_progress=state == "pending")


def create_backup(access: ConnectionConfig, attempt: AttemptContext, requested_name: str) -> Outcome:
    """Request a backup. Raises NotSentError, ResponseLostError or ProviderError."""
    name = get_step_backup_name(requested_name, attempt)
    path = f"/v2/redis/create-backup/{get_database_id(access)}"
    response = API.mutate(_get_management_access(access), attempt, "POST", path, body={"name": name})
    if not response.ok:
        error_text = API.extract_error_text(access, response)
        if "maintenance mode" in error_text.lower():
            return retry_later_outcome(
                f"Upstash returned “{error_text}”. Nothing was changed. The request will be retried.",
                response,
                default_delay=30.0,
            )
        return classify_error_response(response, "create a backup", error_text)
    if response.json() != "OK":
        return ambiguous_outcome(f"Upstash returned {response.status} but did not confirm the backup.", response)
    return Outcome(OutcomeKind.SUCCEEDED, f"Upstash is creating backup “{name}”.", status=response.status)


def find_latest(access: ConnectionConfig, name_contains: str = "") -> Backup | None:
    """Return the latest matching completed backup, or None. Raises ProviderError."""
    backups = []
    for row in _list_backups(access):
        created_at = parse_timestamp(dig(row, "creation_time"), allow_epoch=True)
        if not created_at or dig(row, "state") != "completed":
            continue
        name = dig(row, "name")
        if name_contains in str(name):
            label = name or dig(row, "backup_id")
            backups.append(Backup(str(label), created_at))
    return max(backups, key=lambda backup: backup.created_at, default=None)


def check_run_backup(access: ConnectionConfig, attempt: AttemptContext) -> str:
    """Return an error message if this run has no recent backup, or an empty string. Raises ProviderError."""
    run_tag = _get_run_tag(attempt) if attempt.run else ""
    latest = find_latest(access, name_contains=run_tag)
    if latest and datetime.now(UTC) - latest.created_at <= MAX_BACKUP_AGE:
        return ""
    minutes = MAX_BACKUP_AGE.total_seconds() / 60
    return f"This run has not taken a backup in the last {minutes:g} minutes. Run “backup” first."


def describe_safety_copy(access: ConnectionConfig) -> str:
    """Describe the backup situation for the preview of a flush. Raises ProviderError."""
    if not is_configured(access):
        return (
            "None: backups require a management API key. If you need one, create a backup in the Upstash console first."
        )
    latest = find_latest(access)
    latest_text = "no backups yet"
    if latest:
        latest_text = f"latest: “{sanitise_text(latest.name)}”, {latest.created_at:%Y-%m-%d %H:%M} UTC"
    return f"A backup taken by an earlier step in this run ({latest_text}). The flush does not start without one."


def get_database_id(access: ConnectionConfig) -> str:
    """Return the configured database ID, or look it up by token or hostname. Raises ProviderError."""
    if configured_id := access.settings.get("database_id", ""):
        return quote_path_segment(configured_id, "a database ID")
    host = (urlsplit(access.base_url).hostname or "").lower()
    token = access.credentials.get("rest_token")
    for database in _fetch_list(access, "/v2/redis/databases", "The database list"):
        endpoint = dig(database, "endpoint")  # either a hostname or only its subdomain
        matches_host = host in (str(endpoint or ""), f"{endpoint}.upstash.io")
        matches_token = bool(token) and dig(database, "rest_token") == token
        if matches_token or matches_host:
            return quote_path_segment(dig(database, "database_id"), "a database ID")
    raise ProviderError(
        "No database with this URL found in the Upstash account. Add the database ID to the connection."
    )


def fetch_database(access: ConnectionConfig) -> dict[str, object]:
    """Return the database's details without its credentials. Raises ProviderError."""
    path = f"/v2/redis/database/{get_database_id(access)}"
    response = API.read(_get_management_access(access), path, {"credentials": "hide"})
    payload = response.json() if response.ok else None
    if not isinstance(payload, dict):
        raise API.build_read_error(access, response, "The database")
    return payload


def _get_run_tag(attempt: AttemptContext) -> str:
    return f"-{attempt.run}-"


def _list_backups(access: ConnectionConfig) -> list[object]:
    return _fetch_list(access, f"/v2/redis/list-backup/{get_database_id(access)}", "The backup list")


def _fetch_list(access: ConnectionConfig, path: str, subject: str) -> list[object]:
    response = API.read(_get_management_access(access), path)
    rows = response.json() if response.ok else None
    if not isinstance(rows, list):
        raise API.build_read_error(access, response, subject)
    return rows

"""Restore point validation against Neon's history retention and branch restrictions."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from rollback_portal.adapters.neon import client
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.durations import format_duration
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.timestamps import parse_timestamp

LSN_RE = re.compile(r"[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}")


RESET_TIME_TOLERANCE = timedelta(seconds=60)
ROOT_ONLY_ACTIONS = ("restore", "restore_snapshot")
SNAPSHOT_BRANCH_MESSAGE = (
    "This branch was created from a snapshot, so Neon may refuse to restore it to a point in time. If it does, use "
    "“restore_snapshot”."
)


@dataclass(frozen=True)
class RestorePoint:
    """A point in a branch's history: a UTC timestamp or a log sequence number (LSN)."""

    time: datetime | None
    lsn: str = ""

    @property
    def label(self) -> str:
        """The restore point formatted for display."""
        return format_timestamp(self.time) if self.time else f"LSN {self.lsn}"

    @property
    def annotation(self) -> str:
        """The value that identifies this point in a branch annotation."""
        return f"{self.time:%Y-%m-%dT%H:%M:%SZ}" if self.time else self.lsn.upper()

    def as_request_field(self, prefix: str) -> dict[str, str]:
        """Return the request body field for this point, such as `source_timestamp`."""
        if self.time:
            return {f"{prefix}_timestamp": self.time.isoformat().replace("+00:00", "Z")}
        return {f"{prefix}_lsn": self.lsn}


def parse_restore_point(parameters: Mapping[str, object]) -> RestorePoint:
    """Build the restore point from parameters that have passed `get_restore_point_error`."""
    timestamp = parse_timestamp(parameters["time"]) if parameters.get("time") else None
    return RestorePoint(timestamp.astimezone(UTC) if timestamp else None, str(parameters.get("lsn") or "").strip())


def has_restore_point(parameters: Mapping[str, object]) -> bool:
    return bool(parameters.get("time") or parameters.get("lsn"))


def get_restore_point_error(parameters: Mapping[str, object]) -> str:
    """Return an error message unless exactly one of `time` and a valid `lsn` is given, otherwise ""."""
    lsn = str(parameters.get("lsn") or "").strip()
    has_time = bool(parameters.get("time"))
    if has_time == bool(lsn):  # both or neither
        return "Specify exactly one of “time” or “lsn” as the restore point."
    if lsn and not LSN_RE.fullmatch(lsn):
        return f"Invalid LSN “{sanitise_text(lsn)}”: expected a value such as 0/1DE2850."
    return ""


def format_timestamp(timestamp: datetime) -> str:
    return timestamp.strftime("%Y-%m-%d %H:%M:%S UTC")


def get_earliest_restore_time(project: Mapping[str, object], branch: Mapping[str, object], now: datetime) -> datetime:
    """Return the earliest time that the branch can be restored to. Raises ProviderError."""
    retention_seconds = dig(project, "history_retention_seconds")
    if isinstance(retention_seconds, bool) or not isinstance(retention_seconds, int | float):
        raise ProviderError("Neon did not return the project's history retention period.")
    retention_start = now - timedelta(seconds=retention_seconds)

    created_at = parse_timestamp(dig(branch, "created_at"))
    if created_at is None:
        return retention_start
    reset_at = parse_timestamp(dig(branch, "last_reset_at"))
    created_by_restore = reset_at is not None and abs(created_at - reset_at) < RESET_TIME_TOLERANCE
    if created_by_restore:  # it may have inherited older history; Neon does not document this
        return retention_start
    return max(retention_start, created_at)  # any other branch has no history from before its creation


def list_retention_errors(
    access: ConnectionConfig, branch: Mapping[str, object], point: RestorePoint, now: datetime
) -> list[str]:
    """Return errors if the point is outside the retention window. Only Neon can validate an LSN."""
    if point.time is None:
        return []
    if point.time > now:
        return [f"{point.label} is in the future."]
    project = client.fetch_project(access)
    earliest_time = get_earliest_restore_time(project, branch, now)
    if point.time >= earliest_time:
        return []
    retention_text = format_duration(float(project["history_retention_seconds"]))
    return [
        f"{point.label} is outside the restore window. The project retains {retention_text} of history, so "
        f"{branch['name']} can be restored to {format_timestamp(earliest_time)} or later. To go back further, "
        "use “restore_preserved” with a time on a branch preserved by an earlier restore."
    ]


def list_restrictions(branch: Mapping[str, object]) -> list[str]:
    """Return Neon's reasons, if any, for prohibiting a restore of this branch."""
    rules = dig(branch, "restricted_actions")
    if not isinstance(rules, list):
        return []
    restore_rules = [rule for rule in rules if dig(rule, "name") == "restore"]
    reasons = [sanitise_text(dig(rule, "reason")) or "no reason given" for rule in restore_rules]
    return [f"Neon does not allow restoring {branch['name']}: “{reason}”." for reason in reasons]


def list_child_branch_errors(branch: Mapping[str, object]) -> list[str]:
    """Return an error for a child branch, which Neon cannot restore to an earlier state."""
    if not branch.get("parent_id"):
        return []
    return [
        f"{branch['name']} is a child branch, and Neon restores only root branches. If the application uses a root "
        "branch, enter it in the connection's settings. Otherwise, recover from a dump in a manual step, and move "
        "the database to the root branch of its own project to allow future restores."
    ]

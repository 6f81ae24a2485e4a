"""What the portal and a Compose target exchange to restore a database, or to start or restart a service."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from rollback_portal.runner.protocol import INSTALL_COMMAND, STANDARD_INSTALLATION

RESTORE_POINTS_KEY = "restore_points"  # the consent in a table; `RestorePointSupport`; `RestorePointReport` in a status
ALLOW_RESTART_KEY = "allow_restart"  # the consent, in a table and its description
RESTARTABLE_SERVICES_KEY = "restartable_services"  # a list of `RestartableService` in a status, given that consent
ENABLE_RESTORE_POINTS_COMMAND = f"{INSTALL_COMMAND} --restore-points"
ALLOW_RESTART_COMMAND = f"{INSTALL_COMMAND} --allow-restart"
TAKE_RESTORE_POINT_COMMAND = f"sudo python3 {STANDARD_INSTALLATION.program} restore-point"
DELETE_SAFETY_COPY_COMMAND = f"sudo python3 {STANDARD_INSTALLATION.program} delete-safety-copy"


class RecoveryOperation(StrEnum):
    """The operations, with their arguments. A `preflight` with a `point` checks a restore."""

    TAKE_POINT = "take_restore_point"  # no arguments; its data has the new `point`'s ID
    KEEP_POINTS = "keep_restore_points"  # read-only; `good_release` and `points` replace the earlier values
    READ_POINT_CATALOGUE = "restore_point_catalogue"  # read-only; `point`; the same result as a `catalogue` job
    RESTORE = "restore"  # those of `rollback`, and `point`, `checksum` and the approved `live_release`
    START = "start_service"  # `service`
    RESTART = "restart_service"  # `service`


@dataclass(frozen=True)
class RestorePointSupport:
    """Part of a target's description. `database` is an ID such as `db:shop`."""

    database: str
    timeout_seconds: float  # for taking or restoring a point


@dataclass(frozen=True)
class DatabasePoint:
    """A state of the database that can be restored: a dump, or a database that a restore has displaced.

    Times are in RFC 3339. A dump has every write from before `taken_at`, and a safety copy has every write that was
    made to it. `release` is the reference of the release that used the database then, or "" if that is unknown.
    Points with the same `schema_digest` have the same catalogue.
    """

    id: str
    taken_at: str
    release: str
    checksum: str
    schema_digest: str
    size_bytes: int
    expires_at: str = ""  # a safety copy never expires
    safety_copy_name: str = ""  # its name on the database server


@dataclass(frozen=True)
class RestoreProgress:
    """The latest restore. `safety_copy` is the ID of the displaced database, and is set once the names are swapped.

    A restore is finished once its release has been started and found healthy.
    """

    point: str
    release: str
    replaced_release: str
    stopped_at: str  # when the application was stopped, or ""
    safety_copy: str
    is_finished: bool


@dataclass(frozen=True)
class RestorePointReport:
    """The points, newest first, and what the last `KEEP_POINTS` job asked to keep."""

    points: list[DatabasePoint]
    last_restore: RestoreProgress | None
    good_release: str
    kept_points: list[str]


@dataclass(frozen=True)
class RestartableService:
    """An application, data store or proxy service that has containers. It is running if all of them are."""

    name: str
    role: str
    is_running: bool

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
    # Those of `rollback`, the approved `point`, `checksum`, `live_release` and `previous_restore`, and a `request_id`.
    RESTORE = "restore"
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
    """A restore. `safety_copy` is the ID of the displaced database, and is set once the names are swapped.

    It is finished once a release has been found healthy on the restored database. `previous_restore` is the safety copy
    of the swap before it. A job swaps only if it names the latest one, so each plan swaps at most once.
    """

    point: str
    release: str
    replaced_release: str
    stopped_at: str  # when the application was stopped, or ""
    safety_copy: str
    is_finished: bool
    previous_restore: str = ""
    request_id: str = ""  # that of the job that began it

    def awaits_start(self, live_release: str) -> bool:
        """Return whether only the start of its release remains, and no other release has been deployed since."""
        return bool(self.safety_copy) and not self.is_finished and live_release in ("", self.release)

    def select_previous_restore(self, point: str, release: str, live_release: str) -> str:
        """Return the `previous_restore` of a plan that is made after this swap, and either continues or follows it."""
        is_continued = (point, release) == (self.point, self.release) and self.awaits_start(live_release)
        return self.previous_restore if is_continued else self.safety_copy


@dataclass(frozen=True)
class RestorePointReport:
    """The points, newest first, and what the last `KEEP_POINTS` job asked to keep.

    `last_restore` is the latest attempt, and `last_swap` the latest that swapped.
    """

    points: list[DatabasePoint]
    last_restore: RestoreProgress | None
    good_release: str
    kept_points: list[str]
    last_swap: RestoreProgress | None = None


@dataclass(frozen=True)
class RestartableService:
    """An application, data store or proxy service that has containers. It is running if all of them are."""

    name: str
    role: str
    is_running: bool

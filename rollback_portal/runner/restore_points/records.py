"""What the runner stores about a target's points and restores."""

from __future__ import annotations

import json
import secrets
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime
from typing import Any

from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.protocol import STANDARD_INSTALLATION, DatabaseEngine
from rollback_portal.runner.recovery_protocol import DatabasePoint, RestorePointReport, RestoreProgress
from rollback_portal.stored_json import parse_stored


@dataclass(frozen=True, kw_only=True)
class StoredPoint(DatabasePoint):
    database: Database
    server: str  # see `DatabaseFacts.server`
    oid: int  # of the database that was dumped or displaced
    database_bytes: int
    live_seconds: float = 0  # how long the release had been running

    @property
    def has_expired(self) -> bool:
        return bool(self.expires_at) and datetime.fromisoformat(self.expires_at) <= datetime.now(UTC)


@dataclass(frozen=True)
class FileEdit:
    """A project file's text before a restore, and the texts that the restore gives it. None is a missing file."""

    path: str
    original: str | None = field(repr=False)
    edited: list[str | None] = field(repr=False)


@dataclass(frozen=True)
class Cutover:
    """The project just before its application is stopped, which is what recovery needs to return to it or leave it."""

    stopped_at: str
    incoming_oid: int
    container_ids: dict[str, list[str]]  # of the application and its jobs, by service
    services: list[str]  # the application's
    running_ids: list[str]  # the application's
    outdated_job_ids: list[str]  # their images are no longer the project's after the edits
    files: list[FileEdit]
    tags: dict[str, str]  # the earlier image ID of each name that is moved


@dataclass(frozen=True)
class RestoreRecord:
    """The journal of a restore. Until it is settled, databases may be closed, and only the server knows of the swap."""

    project_name: str
    point: StoredPoint
    release: str
    safety_copy: StoredPoint  # what the live database becomes
    staging_name: str  # "" if the point is a safety copy
    cutover: Cutover | None = None
    is_swapped: bool = False
    is_settled: bool = False
    is_finished: bool = False
    previous_restore: str = ""
    request_id: str = ""

    @property
    def progress(self) -> RestoreProgress:
        return RestoreProgress(
            point=self.point.id,
            release=self.release,
            replaced_release=self.safety_copy.release,
            stopped_at=self.cutover.stopped_at if self.cutover else "",
            safety_copy=self.safety_copy.id if self.is_swapped else "",
            is_finished=self.is_finished,
            previous_restore=self.previous_restore,
            request_id=self.request_id,
        )

    def has_displaced(self, release: str, live_at: str) -> bool:
        """Return whether a release's database is now the safety copy. `live_at` is when it last went live, or ""."""
        if release in (self.release, self.point.release):
            return False
        start, end = (datetime.fromisoformat(point.taken_at) for point in (self.point, self.safety_copy))
        return release == self.safety_copy.release or (bool(live_at) and start < datetime.fromisoformat(live_at) < end)


@dataclass
class PointIndex:
    """The points, oldest first. `last_restore` is the latest attempt, and `last_swap` the latest that swapped."""

    points: list[StoredPoint] = field(default_factory=list)
    good_release: str = ""
    kept_points: list[str] = field(default_factory=list)
    last_restore: RestoreRecord | None = None
    last_swap: RestoreRecord | None = None

    @classmethod
    def parse(cls, text: str | bytes) -> PointIndex:
        """Raises ValueError, KeyError or TypeError if the text is damaged."""
        values = json.loads(text)
        restores = {key: values[key] and _parse_restore(values[key]) for key in ("last_restore", "last_swap")}
        return parse_stored(cls, values, points=[_parse_point(point) for point in values["points"]], **restores)

    @property
    def unsettled_restore(self) -> RestoreRecord | None:
        return self.last_restore if self.last_restore and not self.last_restore.is_settled else None

    @property
    def unfinished_swap(self) -> RestoreRecord | None:
        return self.last_swap if self.last_swap and not self.last_swap.is_finished else None

    @property
    def last_swap_id(self) -> str:
        return self.last_swap.safety_copy.id if self.last_swap else ""

    def list_points(self, database: Database) -> list[StoredPoint]:
        """Return the points that can be restored, newest first."""
        return [point for point in reversed(self.points) if point.database == database and not point.has_expired]

    def record(self, restore: RestoreRecord) -> None:
        """Make this the latest restore. A swap adds a safety copy, and uses up the one that it renamed back."""
        self.last_restore = restore
        if restore.is_swapped:
            self.last_swap = restore
        if restore.is_swapped and not restore.is_finished:
            replaced_ids = (restore.safety_copy.id, restore.point.id if restore.point.safety_copy_name else "")
            self.points = [*(point for point in self.points if point.id not in replaced_ids), restore.safety_copy]

    def finish_swap(self, swap: RestoreRecord) -> None:
        """Mark a swap as finished, without replacing the record of any restore that has begun since."""
        if self.last_swap == swap:
            self.last_swap = replace(swap, is_finished=True)
        if self.last_restore == swap:
            self.last_restore = replace(swap, is_finished=True)

    def set_schema_digest(self, point_id: str, digest: str) -> None:
        self.points = [replace(point, schema_digest=digest) if point.id == point_id else point for point in self.points]

    def build_report(self, database: Database) -> RestorePointReport:
        points = [parse_stored(DatabasePoint, asdict(point)) for point in self.list_points(database)]
        last_restore, last_swap = (
            record.progress if record else None for record in (self.last_restore, self.last_swap)
        )
        return RestorePointReport(points, last_restore, self.good_release, self.kept_points, last_swap)


def generate_point_id(now: datetime) -> str:
    return f"{now:%Y%m%d-%H%M%S}-{secrets.token_hex(2)}"


def format_time(timestamp: str) -> str:
    return f"{datetime.fromisoformat(timestamp):%Y-%m-%d %H:%M:%S %Z}"


def format_restore_command(release: str, point_id: str) -> str:
    return f"sudo python3 {STANDARD_INSTALLATION.program} rollback {release or 'RELEASE'} --point {point_id}"


def _parse_point(values: dict[str, Any]) -> StoredPoint:
    database = parse_stored(Database, values["database"], engine=DatabaseEngine.POSTGRES)
    return parse_stored(StoredPoint, values, database=database)


def _parse_restore(values: dict[str, Any]) -> RestoreRecord:
    if cutover := values["cutover"]:
        cutover = parse_stored(Cutover, cutover, files=[parse_stored(FileEdit, edit) for edit in cutover["files"]])
    points = {key: _parse_point(values[key]) for key in ("point", "safety_copy")}
    return parse_stored(RestoreRecord, values, cutover=cutover, **points)

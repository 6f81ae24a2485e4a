"""The demo's runner: the real one, except that its Compose projects are simulated and need no Docker."""

from __future__ import annotations

import base64
import fcntl
import json
import secrets
import sys
import zlib
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any

from rollback_portal.runner import command_line
from rollback_portal.runner.catalogue.records import build_engine_record, build_record, digest
from rollback_portal.runner.config.loading import TARGET_PARSERS
from rollback_portal.runner.protocol import DatabaseEngine, Job, JobKind, JobResult, JobStatus
from rollback_portal.runner.recovery_protocol import (
    RESTORE_POINTS_KEY,
    DatabasePoint,
    RecoveryOperation,
    RestorePointSupport,
    RestoreProgress,
)
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob
from rollback_portal.sdk.shared.catalogue.reader import QUERY_VERSION
from rollback_portal.stored_json import parse_stored

STATE_FILE = "project.json"
TIMEOUT_SECONDS = 60
POINT_LIFETIME = timedelta(days=7)
POINT_BYTES = 48_000_000
CHANGING_OPERATIONS = ("rollback", RecoveryOperation.RESTORE, RecoveryOperation.TAKE_POINT)


@dataclass
class SimulatedProject:
    """A project's state, as JSON. A release is healthy unless it is broken or the database lacks a table of its own."""

    current: str = ""
    tables: list[str] = field(default_factory=list)
    releases: dict[str, dict[str, Any]] = field(default_factory=dict)  # by version, oldest first
    points: list[dict[str, Any]] = field(default_factory=list)  # newest first
    tables_by_point: dict[str, list[str]] = field(default_factory=dict)
    last_swap: dict[str, Any] | None = None  # a simulated restore never fails, so it is also the latest attempt
    good_release: str = ""
    kept_points: list[str] = field(default_factory=list)

    def deploy(self, tables: list[str], *, is_broken: bool) -> None:
        """Start a new release that migrates the database to these tables."""
        self.current, self.tables = f"v2.{len(self.releases)}.0", tables
        self.releases[self.current] = {
            "created_at": datetime.now(UTC).isoformat(),
            "tables": tables,
            "is_broken": is_broken,
        }

    def take_point(self, *, is_safety_copy: bool = False) -> DatabasePoint:
        point_id, now = secrets.token_hex(4), datetime.now(UTC)
        point = DatabasePoint(
            point_id, now.isoformat(), self.current, digest(point_id), digest(str(self.tables)), POINT_BYTES
        )
        if is_safety_copy:
            point = replace(point, safety_copy_name=f"app_before_{point_id}")
        else:
            point = replace(point, expires_at=(now + POINT_LIFETIME).isoformat())
        self.points.insert(0, asdict(point))
        self.tables_by_point[point_id] = self.tables
        return point

    def restore(self, point_id: str, version: str, previous_restore: str, request_id: str) -> None:
        """Swap at most once for each plan. Raises JobRejectedError."""
        swap = parse_stored(RestoreProgress, self.last_swap) if self.last_swap else None
        if swap and (swap.point, swap.release, swap.previous_restore) == (point_id, version, previous_restore):
            return
        if previous_restore != (swap.safety_copy if swap else ""):
            raise JobRejectedError("Another restore has replaced the database since this was planned. Plan it again.")
        copy = self.take_point(is_safety_copy=True)
        self.last_swap = asdict(
            RestoreProgress(point_id, version, self.current, copy.taken_at, copy.id, True, previous_restore, request_id)
        )
        self.current, self.tables = version, self.tables_by_point[point_id]
        self.points = [point for point in self.points if point["id"] != point_id or not point["safety_copy_name"]]

    def build_status(self) -> dict[str, object]:
        live = self.releases.get(self.current)
        is_failing = live is not None and (live["is_broken"] or not set(live["tables"]) <= set(self.tables))
        report = ("points", "last_swap", "good_release", "kept_points")
        return {
            "current": self.current,
            "detail": f"web runs {self.current}." if live else "",
            "problem": "Service web is unhealthy." if is_failing else "",
            "processes": [],
            "releases": [
                {"reference": version, "version": version, "available": True, "created_at": release["created_at"]}
                for version, release in reversed(self.releases.items())
            ],
            RESTORE_POINTS_KEY: {"last_restore": self.last_swap, **{name: getattr(self, name) for name in report}},
        }


@contextmanager
def edit_project(directory: Path) -> Iterator[SimulatedProject]:
    """Lock the project, which the demo's scenario and the runner both change, and save it if it has changed."""
    path = directory / STATE_FILE
    with path.with_suffix(".lock").open("w") as lock_file:
        fcntl.flock(lock_file, fcntl.LOCK_EX)
        project = parse_stored(SimulatedProject, json.loads(path.read_text())) if path.exists() else SimulatedProject()
        before = asdict(project)
        yield project
        if asdict(project) != before:
            path.with_suffix(".new").write_text(json.dumps(asdict(project)))
            path.with_suffix(".new").replace(path)


class SimulatedTarget:
    """Answers the jobs of a `[compose.NAME]` table."""

    secrets: tuple[str, ...] = ()

    def __init__(self, name: str, table: Mapping[str, object]) -> None:
        self.name = name

    def describe(self) -> dict[str, object]:
        database = f"db:{self.name}"
        return {
            "title": self.name,
            "url": "",
            "timeout_seconds": TIMEOUT_SECONDS,
            "databases": {database: {"engine": DatabaseEngine.POSTGRES.value}},
            RESTORE_POINTS_KEY: asdict(RestorePointSupport(database, TIMEOUT_SECONDS)),
        }

    def prepare(self, job: Job) -> PreparedJob:
        return PreparedJob(partial(_run, job), job.operation not in CHANGING_OPERATIONS, TIMEOUT_SECONDS)


def _run(job: Job, context: JobContext) -> JobResult:
    with edit_project(context.state_directory) as project:
        return JobResult(JobStatus.FINISHED, exit_code=0, data=_answer(job, project))


def _answer(job: Job, project: SimulatedProject) -> dict[str, object]:
    arguments: Mapping[str, Any] = job.arguments
    if "point" in arguments and arguments["point"] not in project.tables_by_point:
        raise JobRejectedError("The restore point no longer exists. Start the scenario again.")
    data: dict[str, object] = {}
    match job.operation:
        case "status":
            data = project.build_status()
        case "catalogue":
            data = _build_catalogue(project.tables)
        case RecoveryOperation.READ_POINT_CATALOGUE:
            data = _build_catalogue(project.tables_by_point[arguments["point"]])
        case RecoveryOperation.KEEP_POINTS:
            project.good_release, project.kept_points = arguments["good_release"], arguments["points"]
        case "preflight":  # every release can be started
            pass
        case RecoveryOperation.TAKE_POINT:
            data = {"point": project.take_point().id}
        case RecoveryOperation.RESTORE:
            project.restore(*(arguments[name] for name in ("point", "release", "previous_restore", "request_id")))
            data = {"restore": project.last_swap}
        case "rollback":
            project.current = arguments["release"]
        case _:
            raise JobRejectedError("The demo's simulated project does not support this operation.")
    return data


def _build_catalogue(tables: list[str]) -> dict[str, object]:
    records = [build_engine_record(DatabaseEngine.SQLITE), *(build_record("table", name) for name in tables)]
    return {
        "query_version": QUERY_VERSION,
        "records": base64.b64encode(zlib.compress("\n".join(records).encode())).decode(),
    }


if __name__ == "__main__":
    TARGET_PARSERS[JobKind.COMPOSE] = SimulatedTarget
    sys.exit(command_line.main(sys.argv[1:]))

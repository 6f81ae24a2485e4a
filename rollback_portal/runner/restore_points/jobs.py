"""The `restore_points` key of a Compose table, and the jobs that it allows."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial

from rollback_portal.runner.compose.project import Project
from rollback_portal.runner.compose.switch_request import SwitchRequest
from rollback_portal.runner.compose.switching import Switcher
from rollback_portal.runner.config.tables import Table
from rollback_portal.runner.databases.reading import read_catalogue
from rollback_portal.runner.databases.settings import REDISCOVERY_ADVICE, Database
from rollback_portal.runner.postgres.catalogue_query import READ_TIMEOUT_SECONDS
from rollback_portal.runner.protocol import MAX_JOB_SECONDS, DatabaseEngine, Job, JobResult, JobStatus
from rollback_portal.runner.recovery_protocol import RESTORE_POINTS_KEY, RecoveryOperation, RestorePointSupport
from rollback_portal.runner.restore_points.capture import take_point
from rollback_portal.runner.restore_points.records import StoredPoint
from rollback_portal.runner.restore_points.recovery import require_recovery
from rollback_portal.runner.restore_points.restore import Restore, RestoreRequest, find_point
from rollback_portal.runner.restore_points.server import PostgresServer
from rollback_portal.runner.restore_points.store import PointStore
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob

POINT_OPERATIONS = frozenset(RecoveryOperation) - {RecoveryOperation.START, RecoveryOperation.RESTART}
APPROVED_ARGUMENTS = ("checksum", "live_release", "previous_restore")
RESTORE_ARGUMENTS = {"point", "request_id", *APPROVED_ARGUMENTS}  # besides those of a switch
DEFAULT_MAX_MEGABYTES, DEFAULT_TIMEOUT_SECONDS = 2048, 900.0


@dataclass(frozen=True)
class RestorePoints:
    """`timeout_seconds` limits a dump or its restore. The switch has its own time after that."""

    database: Database
    max_megabytes: int
    timeout_seconds: float
    switch_timeout_seconds: float
    allows_catalogue: bool

    @property
    def support(self) -> RestorePointSupport:
        timeout_seconds = min(self.timeout_seconds + self.switch_timeout_seconds, MAX_JOB_SECONDS)
        return RestorePointSupport(self.database.id, timeout_seconds)

    def prepare(self, job: Job, switcher: Switcher) -> PreparedJob:
        """Accept POINT_OPERATIONS, and a `preflight` with a point. Raises JobRejectedError."""
        read = partial(PreparedJob, read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS)
        arguments, point = job.arguments, job.arguments.get("point")
        if job.operation == RecoveryOperation.TAKE_POINT and not arguments:
            return PreparedJob(partial(self._take, switcher), read_only=False, timeout_seconds=self.timeout_seconds)
        if job.operation == RecoveryOperation.KEEP_POINTS and set(arguments) == {"good_release", "points"}:
            if isinstance(arguments["good_release"], str) and isinstance(arguments["points"], list):
                return read(partial(_keep_points, arguments["good_release"], list(map(str, arguments["points"]))))
        elif job.operation == RecoveryOperation.READ_POINT_CATALOGUE and set(arguments) == {"point"}:
            return read(partial(self._read_catalogue, switcher, str(point)))
        elif isinstance(point, str) and (
            switch := SwitchRequest.parse({key: arguments[key] for key in arguments.keys() - RESTORE_ARGUMENTS})
        ):
            restore = partial(Restore, switcher, self.database, self.timeout_seconds)
            if job.operation == "preflight":
                return read(lambda context: restore(RestoreRequest(switch, point), context).run_preflight())
            is_bound = all(isinstance(arguments.get(name), str) for name in APPROVED_ARGUMENTS)
            if job.operation == RecoveryOperation.RESTORE and is_bound:
                approved = {name: str(arguments[name]) for name in APPROVED_ARGUMENTS}
                request = RestoreRequest(switch, point, **approved, request_id=str(arguments.get("request_id", "")))
                seconds = self.support.timeout_seconds
                return PreparedJob(
                    lambda context: restore(request, context).execute(), read_only=False, timeout_seconds=seconds
                )
        raise JobRejectedError(f"“{switcher.title}” does not support this operation or its arguments.")

    def _take(self, switcher: Switcher, context: JobContext) -> JobResult:
        project = Project(switcher.settings, context)
        return take_point(project, self.database, self.max_megabytes, switcher.keep_releases)

    def _read_catalogue(self, switcher: Switcher, point_id: str, context: JobContext) -> JobResult:
        if not self.allows_catalogue:
            raise JobRejectedError(
                f"“{switcher.title}” does not allow reading the structure of {self.database.id}. {REDISCOVERY_ADVICE}"
            )
        store = PointStore(context.state_directory)
        point = find_point(store, self.database, point_id)
        if not point.safety_copy_name:
            return store.read_catalogue(point)
        return read_catalogue(Project(switcher.settings, context), replace(self.database, name=point.safety_copy_name))


def _keep_points(good_release: str, point_ids: list[str], context: JobContext) -> JobResult:
    with PointStore(context.state_directory).edit() as index:
        index.good_release, index.kept_points = good_release, point_ids
    return JobResult(JobStatus.FINISHED, exit_code=0)


def find_safety_copy(project: Project, name: str) -> StoredPoint:
    """Return the safety copy with this ID or name. Raises JobRejectedError."""
    require_recovery(project, waits=True)
    for point in PointStore(project.context.state_directory).read().points:
        if point.safety_copy_name and name in (point.id, point.safety_copy_name):
            return point
    raise JobRejectedError(f"There is no safety copy “{name}”. Use an ID or a name from “releases”.")


def delete_safety_copy(project: Project, name: str) -> None:
    """Drop a safety copy. The portal has no job for this. The caller holds the target's lock."""
    point = find_safety_copy(project, name)
    server = PostgresServer(project, project.settings.name or project.read_config().name, point.database)
    server.drop(point.safety_copy_name, ends_sessions=False)
    with PointStore(project.context.state_directory).edit() as index:
        index.points = [other for other in index.points if other.id != point.id]


def parse_restore_points(
    table: Table, databases: Mapping[str, Database], switch_timeout_seconds: float
) -> RestorePoints | None:
    """Return None without consent. `databases` are those whose structure may be read. Raises ConfigurationError."""
    entry = table.values.get(RESTORE_POINTS_KEY, False)
    if entry is False:
        return None
    if not isinstance(entry, Mapping):
        raise table.build_error(RESTORE_POINTS_KEY, 'false, or a table such as { service = "db", name = "shop" }')
    values = Table(
        f"{table.label}.{RESTORE_POINTS_KEY}", entry, ("service", "name", "max_megabytes", "timeout_seconds")
    )
    database = Database(DatabaseEngine.POSTGRES, values.get_text("service"), values.get_text("name"))
    if not database.name or "://" in database.name:  # the portal sees the name, and a URL may have a password
        raise values.build_error("name", "a database name, not a URL")
    max_megabytes = entry.get("max_megabytes", DEFAULT_MAX_MEGABYTES)
    if type(max_megabytes) is not int or max_megabytes < 1:
        raise values.build_error("max_megabytes", "a whole number above 0")
    timeout_seconds = values.get_seconds("timeout_seconds", DEFAULT_TIMEOUT_SECONDS)
    return RestorePoints(database, max_megabytes, timeout_seconds, switch_timeout_seconds, database.id in databases)

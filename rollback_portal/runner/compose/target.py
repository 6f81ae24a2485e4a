"""Docker Compose hosting: reports a project's releases, and switches its services between their images."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from functools import partial
from pathlib import Path

from rollback_portal.runner.compose import access, logs
from rollback_portal.runner.compose.after_switch import AFTER_SWITCH_KEYS, AfterSwitchCommand, parse_after_switch
from rollback_portal.runner.compose.after_switch_run import (
    read_unfinished_release,
)
from rollback_portal.runner.compose.history import MAX_RELEASES
from rollback_portal.runner.compose.project import Project, ProjectSettings, Role
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.service_start import list_restartable_services, start_service
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.compose.status import read_status
from rollback_portal.runner.compose.status_cache import CachedProject, StatusCache
from rollback_portal.runner.compose.switch_request import SwitchRequest
from rollback_portal.runner.compose.switching import Switcher, run_preflight
from rollback_portal.runner.config.tables import ENVIRONMENT_KEYS, Table
from rollback_portal.runner.databases.reading import read_catalogue
from rollback_portal.runner.databases.settings import REDISCOVERY_ADVICE, Database, parse_databases
from rollback_portal.runner.postgres import catalogue_query
from rollback_portal.runner.protocol import LOGS_OPERATION, READ_LOGS_KEY, Job, JobResult, JobStatus
from rollback_portal.runner.recovery_protocol import (
    ALLOW_RESTART_COMMAND,
    ALLOW_RESTART_KEY,
    ENABLE_RESTORE_POINTS_COMMAND,
    RESTARTABLE_SERVICES_KEY,
    RESTORE_POINTS_KEY,
    RecoveryOperation,
)
from rollback_portal.runner.restore_points import recovery
from rollback_portal.runner.restore_points.jobs import POINT_OPERATIONS, RestorePoints, parse_restore_points
from rollback_portal.runner.restore_points.store import PointStore
from rollback_portal.runner.targets.access import AccessKind, AccessProblem
from rollback_portal.runner.targets.base import JobContext, JobRejectedError, PreparedJob

KEYS = (
    *("title", "url", "directory", "project", "files", "env_file", "services", "roles", "compose_command"),
    *("keep_releases", "health_timeout_seconds", "timeout_seconds", "databases", READ_LOGS_KEY, *AFTER_SWITCH_KEYS),
    *(RESTORE_POINTS_KEY, ALLOW_RESTART_KEY),
)
DEFAULT_TIMEOUT_SECONDS, DEFAULT_HEALTH_TIMEOUT_SECONDS, READ_TIMEOUT_SECONDS = 300.0, 120.0, 20.0
DEFAULT_KEEP_RELEASES = 5


@dataclass(frozen=True)
class ComposeTarget:
    """A `[compose.NAME]` table."""

    title: str
    url: str
    settings: ProjectSettings
    keep_releases: int
    health_timeout_seconds: float
    timeout_seconds: float
    secrets: tuple[str, ...]
    databases: Mapping[str, Database]
    after_switch: AfterSwitchCommand | None = None
    allows_logs: bool = False
    allows_restart: bool = False
    restore_points: RestorePoints | None = None
    status_cache: StatusCache = field(default_factory=StatusCache, compare=False, repr=False)

    @property
    def switcher(self) -> Switcher:
        return Switcher(self.title, self.settings, self.keep_releases, self.health_timeout_seconds, self.after_switch)

    def describe(self) -> dict[str, object]:
        """Return the title, the URL, the directory, the time limit of a rollback and the databases."""
        return {
            "title": self.title,
            "url": self.url,
            "timeout_seconds": self.timeout_seconds,
            "directory": str(self.settings.directory),
            "databases": {database.id: {"engine": database.engine.value} for database in self.databases.values()},
            "after_switch": asdict(self.after_switch.summarise()) if self.after_switch else None,
            READ_LOGS_KEY: self.allows_logs,
            RESTORE_POINTS_KEY: asdict(self.restore_points.support) if self.restore_points else None,
            ALLOW_RESTART_KEY: self.allows_restart,
        }

    def prepare(self, job: Job) -> PreparedJob:
        """Accept `status`, `logs`, `catalogue` with a database, and `preflight` and `rollback` with a release.

        `SwitchRequest` has the other arguments of those two, and `RecoveryOperation` the other operations.
        """
        if job.operation == "status" and not job.arguments:
            return PreparedJob(self._report_status, read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS)
        if job.operation == LOGS_OPERATION and not job.arguments:
            if not self.allows_logs:
                raise JobRejectedError(f"“{self.title}” does not allow reading logs. {logs.CONSENT_ADVICE}")
            return PreparedJob(
                lambda context: logs.read_logs(CachedProject(self.settings, context, self.status_cache)),
                read_only=True,
                timeout_seconds=READ_TIMEOUT_SECONDS,
            )
        if job.operation == "catalogue" and set(job.arguments) == {"database"}:
            database = self.databases.get(str(job.arguments["database"]))
            if database is None:
                raise JobRejectedError(f"“{self.title}” does not allow reading this database. {REDISCOVERY_ADVICE}")
            return PreparedJob(
                lambda context: read_catalogue(Project(self.settings, context), database),
                read_only=True,
                timeout_seconds=catalogue_query.READ_TIMEOUT_SECONDS,
            )
        if job.operation in POINT_OPERATIONS or (job.operation == "preflight" and "point" in job.arguments):
            if self.restore_points is None:
                raise JobRejectedError(
                    f"“{self.title}” does not allow restore points. To allow them, run "
                    f"“{ENABLE_RESTORE_POINTS_COMMAND}” on the server."
                )
            return self.restore_points.prepare(job, self.switcher)
        if job.operation in (RecoveryOperation.START, RecoveryOperation.RESTART) and set(job.arguments) == {"service"}:
            if not self.allows_restart:
                raise JobRejectedError(
                    f"“{self.title}” does not allow starting or restarting services. To allow it, run "
                    f"“{ALLOW_RESTART_COMMAND}” on the server."
                )
            return PreparedJob(partial(self._start_service, job), read_only=False, timeout_seconds=self.timeout_seconds)
        request = SwitchRequest.parse(job.arguments)
        if job.operation not in ("preflight", "rollback") or request is None:
            raise JobRejectedError(f"“{self.title}” does not support this operation or its arguments.")
        if job.operation == "preflight":
            return PreparedJob(
                partial(self._run_preflight, request), read_only=True, timeout_seconds=READ_TIMEOUT_SECONDS
            )
        return PreparedJob(partial(self._roll_back, request), read_only=False, timeout_seconds=self.timeout_seconds)

    def list_access_problems(self, context: JobContext) -> list[AccessProblem]:
        """Test Docker, the project's configuration and the files that a rollback would edit."""
        problems = access.list_problems(Project(self.settings, context))
        if self.after_switch and (message := self.after_switch.get_start_problem()):
            problems.append(AccessProblem(AccessKind.EXECUTABLE, message))
        return problems

    def propose_roles(self, context: JobContext) -> dict[str, object]:
        """Return the classification of each service whose role is unconfirmed. Raises JobRejectedError."""
        state = ProjectState.read(Project(self.settings, context))
        if not any(state.all_containers.values()):  # the images' ports and volumes are unknown
            return {}
        return {service: asdict(entry) for service, entry in state.classifications.items() if not entry.is_confirmed}

    def _report_status(self, context: JobContext) -> JobResult:
        """Report the status. The service runs this when it starts and at every poll, so it also recovers a restore."""
        recovery_error = recovery.try_recovery(Project(self.settings, context), waits=False)
        project = CachedProject(self.settings, context, self.status_cache)
        store = PointStore(context.state_directory)
        swap = store.read_if_intact().unfinished_swap  # read first, so that the health below is from after the swap
        state, data = read_status(project, self.keep_releases, may_record=not recovery_error)
        data["unfinished_release"] = read_unfinished_release(context.state_directory) if self.after_switch else ""
        if recovery_error and not data["is_switching"]:
            data["problem"] = context.mask(recovery_error)
        if swap and data["current"] and not data["problem"] and data["unfinished_release"] != data["current"]:
            try:
                with store.edit() as index:
                    index.finish_swap(swap)
            except (JobRejectedError, OSError) as error:
                data["warnings"].append(f"The last restore is not recorded as finished. {error}")
        try:
            store.delete_expired()  # also once the consent is withdrawn
        except (JobRejectedError, OSError) as error:
            data["warnings"].append(f"Expired restore points are not deleted. {error}")
        if self.restore_points:
            data[RESTORE_POINTS_KEY] = asdict(store.read_if_intact().build_report(self.restore_points.database))
        if self.allows_restart:
            data[RESTARTABLE_SERVICES_KEY] = [asdict(entry) for entry in list_restartable_services(project, state)]
        return JobResult(JobStatus.FINISHED, exit_code=0, data=data)

    def _start_service(self, job: Job, context: JobContext) -> JobResult:
        return start_service(
            Project(self.settings, context),
            str(job.arguments["service"]),
            self.health_timeout_seconds,
            is_restart=job.operation == RecoveryOperation.RESTART,
        )

    def _run_preflight(self, request: SwitchRequest, context: JobContext) -> JobResult:
        return run_preflight(partial(self._plan_rollback, request, context), context)

    def _roll_back(self, request: SwitchRequest, context: JobContext) -> JobResult:
        return self.switcher.execute(self._plan_rollback(request, context), request)

    def _plan_rollback(self, request: SwitchRequest, context: JobContext) -> Rollback:
        recovery.require_recovery(Project(self.settings, context), waits=False)
        rollback = self.switcher.plan(request, context)
        recovery.require_own_database(rollback)
        return rollback


def parse_target(name: str, table: Mapping[str, object]) -> ComposeTarget:
    """Build the target from its table. Raises ConfigurationError."""
    values = Table(f"compose.{name}", table, (*KEYS, *ENVIRONMENT_KEYS))
    keep_releases = table.get("keep_releases", DEFAULT_KEEP_RELEASES)
    if type(keep_releases) is not int or not 0 <= keep_releases <= MAX_RELEASES:
        raise values.build_error("keep_releases", f"a whole number from 0 to {MAX_RELEASES}")
    timeout_seconds = values.get_seconds("timeout_seconds", DEFAULT_TIMEOUT_SECONDS)
    default_health_seconds = min(DEFAULT_HEALTH_TIMEOUT_SECONDS, timeout_seconds / 2)
    health_seconds = values.get_seconds("health_timeout_seconds", default_health_seconds)
    if health_seconds >= timeout_seconds:
        raise values.build_error("health_timeout_seconds", "less than “timeout_seconds”")
    try:
        roles = {service: Role(role) for service, role in values.get_mapping("roles").items()}
    except ValueError:
        raise values.build_error("roles", f"a table whose values are one of: {', '.join(Role)}") from None
    environment = values.get_environment()
    settings = ProjectSettings(
        directory=Path(values.get_path("directory")),
        name=values.get_text("project", ""),
        files=values.get_list("files"),
        env_file=values.get_text("env_file", ""),
        services=values.get_list("services"),
        compose_command=values.get_argv("compose_command") if "compose_command" in table else ("docker", "compose"),
        variables=environment.variables,
        roles=roles,
    )
    databases = parse_databases(values)
    return ComposeTarget(
        title=values.get_text("title", name),
        url=values.get_text("url", ""),
        settings=settings,
        keep_releases=keep_releases,
        health_timeout_seconds=health_seconds,
        timeout_seconds=timeout_seconds,
        secrets=environment.secrets,
        databases=databases,
        after_switch=parse_after_switch(values, environment.secrets),
        allows_logs=values.get_boolean(READ_LOGS_KEY, False),
        allows_restart=values.get_boolean(ALLOW_RESTART_KEY, False),
        restore_points=parse_restore_points(values, databases, timeout_seconds),
    )

"""The `catalogue` job of a Compose target."""

from __future__ import annotations

import os
from functools import partial
from pathlib import PurePosixPath

from rollback_portal.runner.compose.project import Project, Role
from rollback_portal.runner.databases.clients import UNPATCHED_POSTGRES_ERROR, Client
from rollback_portal.runner.databases.containers import ServiceContainer, get_containers
from rollback_portal.runner.databases.settings import REDISCOVERY_ADVICE, Database
from rollback_portal.runner.mysql import reader as mysql_reader
from rollback_portal.runner.postgres.catalogue_query import CONNECTION_FAILED_EXIT_CODE
from rollback_portal.runner.protocol import DatabaseEngine, JobResult, JobStatus
from rollback_portal.runner.sqlite import catalogue as sqlite_reader
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.postgres import CATALOGUE_SCRIPT, build_catalogue_result

# The role is usually a superuser, so it must not run a view that replaces a history table during the query.
# A server without that setting is read only if no role could gain anything.
RESTRICT_VIEWS_SCRIPT = rf"""
DO $$ BEGIN
    IF NOT EXISTS (SELECT FROM pg_settings WHERE name = 'restrict_nonsystem_relation_kind')
        AND current_setting('is_superuser') = 'on' AND EXISTS (SELECT FROM pg_roles WHERE rolcanlogin AND NOT rolsuper)
    THEN RAISE SQLSTATE '{UNPATCHED_POSTGRES_ERROR}'; END IF;
END $$;
SELECT set_config(name, 'view, foreign-table', false) FROM pg_settings
WHERE name = 'restrict_nonsystem_relation_kind' \g /dev/null
"""  # noqa: S608  # interpolates only a constant


def read_catalogue(project: Project, database: Database) -> JobResult:
    """Read a database's structure and migration histories. Raises JobRejectedError."""
    service = database.service
    container = get_containers(project, project.settings.name or project.read_config().name).get(service)
    if container is None:
        raise JobRejectedError(f"Service {service} has no container. Start the project. {REDISCOVERY_ADVICE}")
    if database.engine is DatabaseEngine.SQLITE:
        records = "\n".join(_read_file(container, database))
    elif not container.is_running:
        # The portal takes an unreachable database as a reason not to blame the release. That would be wrong for a
        # server in the application's own container.
        if project.settings.roles.get(service) is not Role.DATA_STORE:
            raise JobRejectedError(container.stopped_message)
        return JobResult(JobStatus.FINISHED, container.stopped_message, exit_code=CONNECTION_FAILED_EXIT_CODE)
    else:
        run_sql = partial(Client(project, container, database.engine).run_sql, database.name)
        if database.engine is DatabaseEngine.POSTGRES:
            records = run_sql(RESTRICT_VIEWS_SCRIPT + CATALOGUE_SCRIPT)
        else:
            records = "\n".join(mysql_reader.read_records(run_sql))
    return build_catalogue_result(records.encode())


def _read_file(container: ServiceContainer, database: Database) -> list[str]:
    container_path = PurePosixPath(database.name)
    mount, path = container.find_mount(container_path), container.find_host_path(container_path)
    if mount is None or path is None:
        raise JobRejectedError(
            f"{database.id} is not in a volume or a bind mount. Mount its directory. {REDISCOVERY_ADVICE}"
        )
    try:
        path.stat()
    except OSError as error:
        if isinstance(error, (FileNotFoundError, NotADirectoryError)) and os.path.exists(mount.source):
            raise JobRejectedError(f"{database.id} does not exist at {path}. {REDISCOVERY_ADVICE}") from None
        raise JobRejectedError(container.describe_unseen_mount(mount, error)) from None
    is_file_mount = any(other.source == path for other in container.mounts)
    return sqlite_reader.read_records(path, is_file_mount=is_file_mount)

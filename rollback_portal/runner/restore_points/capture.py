"""Takes a restore point while the application runs."""

from __future__ import annotations

import os
import shutil
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, BinaryIO

from rollback_portal.runner.compose.project import Project, Role
from rollback_portal.runner.compose.recording import refresh_history
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.databases.settings import Database
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.restore_points.records import StoredPoint, generate_point_id
from rollback_portal.runner.restore_points.recovery import create_cleanup_project, require_recovery
from rollback_portal.runner.restore_points.server import MissingDatabaseError, PostgresServer, compute_schema_digest
from rollback_portal.runner.restore_points.store import PointStore, compute_checksum
from rollback_portal.runner.targets.base import JobRejectedError

LIFETIME = timedelta(days=7)
MAX_DUMP_ATTEMPTS = 3
FREE_SPACE_FACTOR = 2
MEGABYTE = 1024**2
OVERRIDE_VARIABLE = "ALLOW_NO_RESTORE_POINT"  # the line in the deploy script reads it
FIRST_DEPLOYMENT_KEY = "is_first_deployment"  # in a rejection's data: there is no database to lose yet


def take_point(project: Project, database: Database, max_megabytes: int, keep_releases: int) -> JobResult:
    """Dump the database, and prune the older dumps. Raises JobRejectedError, and then leaves those as they are."""
    require_recovery(project, waits=True)
    state, history, reference = refresh_history(project, keep_releases)
    try:
        server = PostgresServer(project, state.config.name, database)
        facts = server.inspect()
    except MissingDatabaseError:
        has_server = bool(state.all_containers.get(database.service))
        definition = state.config.services.get(database.service)
        if history.releases or definition is None or (not has_server and _has_storage(project, state, definition)):
            raise
        message = f"No restore point was taken, because the project has never run and {database.id} does not exist yet."
        return JobResult(JobStatus.REJECTED, message, data={FIRST_DEPLOYMENT_KEY: True})
    require_data_store(state, database)
    server.require_supported_extensions()
    if facts.size_bytes > max_megabytes * MEGABYTE:
        raise JobRejectedError(
            f"{database.id} has {format_size(facts.size_bytes)}, and the limit is {max_megabytes} MB. Raise "
            "“max_megabytes” under “restore_points” in the runner's configuration."
        )
    store = PointStore(project.context.state_directory)
    try:
        with store.create_dump() as (path, file):
            require_space(str(store.directory), shutil.disk_usage(store.directory).free, facts.size_bytes)
            try:
                started_at, catalogue = _dump(server, file)
            except JobRejectedError:
                # pg_dump may still hold locks for which the deployment's migration would wait.
                PostgresServer(create_cleanup_project(project), state.config.name, database).fence()
                raise
            live_at = history.releases[reference].live_at if reference else ""
            point = StoredPoint(
                id=generate_point_id(started_at),
                taken_at=started_at.isoformat(),
                release=reference,
                checksum=compute_checksum(file),
                schema_digest=compute_schema_digest(catalogue),
                size_bytes=os.fstat(file.fileno()).st_size,
                expires_at=(started_at + LIFETIME).isoformat(),
                database=database,
                server=facts.server,
                oid=facts.oid,
                database_bytes=facts.size_bytes,
                live_seconds=(started_at - datetime.fromisoformat(live_at)).total_seconds() if live_at else 0,
            )
            store.add_dump(point, path, catalogue)
    except OSError as error:
        raise JobRejectedError(f"Could not write to {store.directory} ({error.strerror}). Fix that first.") from None
    message = f"Took restore point {point.id} of {database.id} ({format_size(point.size_bytes)})."
    return JobResult(JobStatus.FINISHED, message, exit_code=0, data={"point": point.id})


def _dump(server: PostgresServer, file: BinaryIO) -> tuple[datetime, JobResult]:
    """Return when the dump began, and its catalogue. One that overlaps a migration can have either schema."""
    server.fence()  # ends the pg_dump of a capture that was killed
    catalogue = server.read_catalogue(server.database.name)
    for _ in range(MAX_DUMP_ATTEMPTS):
        started_at, digest = datetime.now(UTC), compute_schema_digest(catalogue)
        server.dump(file)
        catalogue = server.read_catalogue(server.database.name)
        if compute_schema_digest(catalogue) == digest:
            return started_at, catalogue
    raise JobRejectedError(
        f"The schema of {server.database.id} changed during each of {MAX_DUMP_ATTEMPTS} dumps. Try again once no "
        "migration is running."
    )


def _has_storage(project: Project, state: ProjectState, definition: Mapping[str, Any]) -> bool:
    """Return whether a service without a container may have data, as after `docker compose down`."""
    mounts = [mount for mount in definition.get("volumes") or () if mount.get("source") and not mount.get("read_only")]
    volumes = state.config.resources["volumes"]
    names = [volumes[mount["source"]]["name"] for mount in mounts if mount["type"] == "volume"]
    has_directory = any(mount["type"] == "bind" and os.path.isdir(mount["source"]) for mount in mounts)
    return has_directory or bool(project.inspect_resources("volume", names))


def require_data_store(state: ProjectState, database: Database) -> None:
    if database.service not in state.list_services(Role.DATA_STORE):
        raise JobRejectedError(
            f"Restore points need a data store, which {database.service} is not. If it runs only the database, set "
            f'roles.{database.service} = "data_store" in the runner\'s configuration.'
        )


def require_space(location: str, free_bytes: int, database_bytes: int) -> None:
    if free_bytes < FREE_SPACE_FACTOR * database_bytes:
        raise JobRejectedError(
            f"{location} has {format_size(free_bytes)} free, and needs "
            f"{format_size(FREE_SPACE_FACTOR * database_bytes)}. Free some space, and try again."
        )


def format_size(size_bytes: int) -> str:
    return f"{size_bytes / 1024:.0f} kB" if size_bytes < MEGABYTE else f"{size_bytes / MEGABYTE:.1f} MB"

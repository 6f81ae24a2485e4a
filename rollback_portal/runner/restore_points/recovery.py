"""Settles a restore that failed or was killed: makes the project match its database, and only then opens that.

Before the swap, it puts back the files, the tags and the running containers. After it, it leaves only the target's
containers, and starts none. It never swaps. Until it has run, the closed database keeps both releases out.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.files import read_file, write_file
from rollback_portal.runner.compose.project import Project, ProjectConfig, describe_failure, has_succeeded
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.restore_points.records import Cutover, RestoreRecord, format_restore_command
from rollback_portal.runner.restore_points.server import PostgresServer, compute_schema_digest
from rollback_portal.runner.restore_points.store import PointStore
from rollback_portal.runner.system.locks import hold_lock, try_lock
from rollback_portal.runner.targets.base import JobRejectedError

RESTORE_LOCK = "restore.lock"  # held during a restore, and during its recovery
RECOVERY_TIMEOUT_SECONDS = 180.0
IN_PROGRESS_MESSAGE = "A restore is in progress on the server. Wait for it to end."


def try_recovery(project: Project, *, waits: bool) -> str:
    """Settle any interrupted restore. Return why the database may still be closed, or "".

    Only a caller that holds the target's lock waits, because it can then only wait for another recovery.
    """
    if not (restore := PointStore(project.context.state_directory).read_if_intact().unsettled_restore):
        return ""
    lock = project.context.state_directory / RESTORE_LOCK
    with hold_lock(lock) if waits else try_lock(lock) as is_acquired:
        if not waits and not is_acquired:
            return IN_PROGRESS_MESSAGE if restore.cutover else ""
        try:
            settle(project)
        except JobRejectedError as error:
            project.context.log(str(error))
            return str(error) if restore.cutover else ""  # a leftover staging database must not block a rollback
    return ""


def require_recovery(project: Project, *, waits: bool) -> None:
    if error := try_recovery(project, waits=waits):
        raise JobRejectedError(error)


def require_own_database(rollback: Rollback) -> None:
    """Reject a plain switch to a release whose database an unfinished restore has moved to a safety copy."""
    index = PointStore(rollback.project.context.state_directory).read_if_intact()
    restore, release = index.unfinished_swap, rollback.release
    if not restore or not rollback.project_state.problem:
        return
    has_copy = any(point.id == restore.safety_copy.id for point in index.points)
    if has_copy and restore.has_displaced(release.reference, release.live_at):
        command = format_restore_command(release.reference, restore.safety_copy.id)
        raise JobRejectedError(
            f"An unfinished restore has moved the database of {release.version} to "
            f"{restore.safety_copy.safety_copy_name}. To get that database back, undo the restore, or run “{command}”. "
            "To keep the restored one, select an older release or deploy a fix."
        )


def settle(project: Project) -> None:
    """Settle the latest restore if necessary. The caller holds RESTORE_LOCK. Raises JobRejectedError."""
    store = PointStore(project.context.state_directory)
    if not (restore := store.read().unsettled_restore):
        return
    project, database, cutover = create_cleanup_project(project), restore.point.database, restore.cutover
    try:
        server = PostgresServer(project, restore.project_name, database)
        oids = (restore.safety_copy.oid, cutover.incoming_oid) if cutover else ()
        live = server.fence(*oids)
        if cutover:
            restore = replace(restore, is_swapped=live.oid == cutover.incoming_oid)
            if not live.is_open:  # else nothing was edited yet, this step is done, or an administrator has taken over
                if not restore.is_swapped:
                    _revert_edits(project, cutover)
                _replace_mismatched_containers(project, restore, cutover)
                server.open(*oids)
            # A container that cannot start shows in the status, and must not block a rollback.
            if not restore.is_swapped and (failure := _run_on_existing(project, restore, "start", cutover.running_ids)):
                project.context.log(failure)
        if restore.staging_name and not restore.is_swapped:
            server.drop(restore.staging_name, ends_sessions=True)
        store.record(replace(restore, is_settled=True))
    except (JobRejectedError, OSError) as error:
        state = f"{database.id} may be closed to connections" if cutover else f"{restore.staging_name} may remain"
        reason = f"The runner cannot write a file ({error.strerror})." if isinstance(error, OSError) else error
        raise JobRejectedError(f"A restore was interrupted, and {state}. The runner keeps retrying. {reason}") from None
    if restore.is_swapped:
        describe_safety_copy(project, server, restore)


def describe_safety_copy(project: Project, server: PostgresServer, restore: RestoreRecord) -> None:
    """Store the digest of the safety copy's catalogue. Without it, the copy only counts as having its own schema."""
    try:
        digest = compute_schema_digest(server.read_catalogue(restore.safety_copy.safety_copy_name))
        with PointStore(project.context.state_directory).edit() as index:
            index.set_schema_digest(restore.safety_copy.id, digest)
    except (JobRejectedError, OSError) as error:
        project.context.log(f"The safety copy's schema was not recorded. {error}")


def remove_outdated_containers(project: Project, restore: RestoreRecord, container_ids: Iterable[str]) -> None:
    """Remove containers that a reboot or `docker compose start` would run against the other release's database."""
    if failure := _run_on_existing(project, restore, "rm --force", container_ids):
        raise JobRejectedError(failure)


def create_cleanup_project(project: Project) -> Project:
    """Return the project with commands that still run after its job was cancelled or has timed out."""
    return Project(project.settings, project.context.with_time_limit(RECOVERY_TIMEOUT_SECONDS, is_stoppable=False))


def list_containers(project: Project, restore: RestoreRecord) -> dict[str, list[Container]]:
    """List the containers without parsing the project's files, which may be broken."""
    return project.list_containers(ProjectConfig(restore.project_name, {}))


def _revert_edits(project: Project, cutover: Cutover) -> None:
    for edit in cutover.files:
        if read_file(Path(edit.path)) in edit.edited:  # else it is unchanged, or someone has edited it since
            write_file(Path(edit.path), edit.original)
    for name, image_id in cutover.tags.items():
        if not has_succeeded(result := project.run_docker("tag", image_id, name)):
            raise JobRejectedError(describe_failure("docker tag", result))


def _replace_mismatched_containers(project: Project, restore: RestoreRecord, cutover: Cutover) -> None:
    """Recreate, and do not start, the containers from before a swap. Without a swap, those are the only right ones."""
    containers = list_containers(project, restore)
    mismatched = {
        container.id: service
        for service in (cutover.services if restore.is_swapped else cutover.container_ids)
        for container in containers.get(service, ())
        if (container.id in cutover.container_ids[service]) == restore.is_swapped
    }
    if services := sorted(set(mismatched.values())):
        scales = [f"--scale={name}={len({item.number for item in containers[name]})}" for name in services]
        options = ["--no-start", "--force-recreate", "--no-deps", "--no-build", "--pull=never", *scales]
        if not has_succeeded(result := project.run_compose("up", *options, "--", *services)):
            project.context.log(f"{describe_failure('docker compose up', result)} Removing the containers instead")
    remove_outdated_containers(
        project, restore, [*mismatched, *(cutover.outdated_job_ids if restore.is_swapped else ())]
    )


def _run_on_existing(project: Project, restore: RestoreRecord, command: str, container_ids: Iterable[str]) -> str:
    """Run a Docker command on those of the containers that still exist. Return its error, or ""."""
    if remaining_ids := set(container_ids):
        remaining_ids &= {item.id for items in list_containers(project, restore).values() for item in items}
    if not remaining_ids:
        return ""
    result = project.run_docker(*command.split(), *sorted(remaining_ids))
    return "" if has_succeeded(result) else describe_failure(f"docker {command}", result)

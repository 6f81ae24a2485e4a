"""Restores a point beside the live database, and swaps their names in the middle of a switch to a release.

The live database is closed before the project is edited, and the restored one is opened only once the target's
containers exist. A crash in between therefore lets neither release reach the other's database; see `recovery`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from rollback_portal.runner.compose.files import read_file
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.project import Project, Role, describe_failure, has_succeeded
from rollback_portal.runner.compose.replacement import Replacement, UnfinishedCommandError
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.switch_request import SwitchRequest
from rollback_portal.runner.compose.switching import Switcher, require_reviewed, run_preflight
from rollback_portal.runner.databases.settings import SAFETY_COPY_LABEL, STAGING_LABEL, Database
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.restore_points import recovery
from rollback_portal.runner.restore_points.capture import require_data_store, require_space
from rollback_portal.runner.restore_points.records import (
    Cutover,
    FileEdit,
    RestoreRecord,
    StoredPoint,
    format_time,
    generate_point_id,
)
from rollback_portal.runner.restore_points.server import DatabaseFacts, PostgresServer, build_database_name
from rollback_portal.runner.restore_points.store import PointStore
from rollback_portal.runner.system.locks import hold_lock
from rollback_portal.runner.system.state import sync_directory
from rollback_portal.runner.targets.base import JobContext, JobRejectedError
from rollback_portal.text import join_names


@dataclass(frozen=True)
class RestoreRequest:
    """`checksum`, `live_release` and `previous_restore` are what was approved, and are None in a preflight."""

    switch: SwitchRequest
    point: str
    checksum: str | None = None
    live_release: str | None = None
    previous_restore: str | None = None
    request_id: str = ""


class Restore:
    """One `restore` job, or its preflight. `staging_seconds` limits the part during which the application runs."""

    def __init__(
        self,
        switcher: Switcher,
        database: Database,
        staging_seconds: float,
        request: RestoreRequest,
        context: JobContext,
    ) -> None:
        self.switcher = switcher
        self.database = database
        self.staging_seconds = staging_seconds
        self.request = request
        self.context = context
        self.project = Project(switcher.settings, context)
        self.store = PointStore(context.state_directory)

    def run_preflight(self) -> JobResult:
        notes: list[list[str]] = []
        mismatches: list[str] = []

        def plan() -> Rollback:
            recovery.require_recovery(self.project, waits=False)
            rollback = self._plan()
            earlier = self._find_earlier_swap(rollback)
            if earlier and earlier.progress.awaits_start(rollback.live_reference):
                remainder = f"This only starts {rollback.release.version}, and does not restore the point again."
                notes.append(["warning", f"{_describe_swap(earlier)} {remainder}"])
            else:
                self._check(rollback)
                if earlier:
                    notes.append(["warning", f"{_describe_swap(earlier)} This restores the same point again."])
            notes.extend(["warning", warning] for warning in _list_job_warnings(rollback))
            mismatches.extend(
                f"{service} is not part of {rollback.release.version}, and starts on its current image with the "
                f"restored database. To keep it stopped, first run “docker compose rm --stop {service}”."
                for service in sorted(rollback.images.keys() - rollback.release.images.keys())
            )
            return rollback

        result = run_preflight(plan, self.context)
        additions: dict[str, Sequence[object]] = {"notes": notes, "mismatches": mismatches}
        return replace(result, data={**result.data, **{key: [*result.data[key], *additions[key]] for key in additions}})

    def execute(self) -> JobResult:
        """Restore the point and switch to the release. Raises JobRejectedError only if nothing has changed."""
        with hold_lock(self.context.state_directory / recovery.RESTORE_LOCK):
            recovery.settle(self.project)
            rollback = self._plan()
            require_reviewed(rollback, self.request.switch)
            earlier = self._find_earlier_swap(rollback)
            if earlier and earlier.previous_restore == self.request.previous_restore:  # it is this plan's swap
                if earlier.progress.awaits_start(rollback.live_reference):
                    return self._finish(earlier, self.switcher.execute(rollback, self.request.switch))
                if rollback.live_reference != earlier.release or rollback.project_state.problem:
                    raise JobRejectedError(f"{_describe_swap(earlier)} To restore it again, plan a new restore.")
                message = "This restore had already finished, and was not repeated."
                return self._finish(earlier, JobResult(JobStatus.FINISHED, message, exit_code=0))
            restore = self._begin(rollback, *self._check(rollback))
            try:
                self._stage(restore)
                if restore.staging_name:  # that took time, in which someone may have deployed
                    rollback = self._plan()
                    self._require_approved_release(rollback)
                server = PostgresServer(self.project, restore.project_name, self.database)
                cut_over = partial(self._cut_over, server, restore)
                result = self.switcher.execute(rollback, self.request.switch, cut_over)
            except (JobRejectedError, UnfinishedCommandError, OSError) as error:
                return self._abort(restore, error)
            recovery.describe_safety_copy(self.project, server, restore)
            return self._finish(self.store.read().last_restore or restore, result)

    def _plan(self) -> Rollback:
        rollback = self.switcher.plan(self.request.switch, self.context, replaces_all=True)
        state, release = rollback.project_state, rollback.release
        require_data_store(state, self.database)
        replaced_ids = {
            image_id
            for service in release.images.keys() & state.containers.keys()
            for image_id in state.get_image_ids(service).difference(release.images[service].ids)
        }
        for service in rollback.images.keys() - release.images.keys():
            if state.get_image_ids(service) & replaced_ids:
                raise JobRejectedError(
                    f"Service {service} is not part of {release.version}, and would run the replaced image with the "
                    f"restored database. Run “docker compose rm --stop {service}”, and remove it from the Compose file."
                )
        return rollback

    def _find_earlier_swap(self, rollback: Rollback) -> RestoreRecord | None:
        """Return the restore that gave the application its database, if it had this point and this release."""
        restore = self.store.read().last_swap
        is_same = restore and (restore.point.id, restore.release) == (self.request.point, rollback.release.reference)
        return restore if is_same else None

    def _require_approved_release(self, rollback: Rollback) -> None:
        if self.request.live_release not in (None, rollback.live_reference):
            raise JobRejectedError("The live release has changed since the restore was planned. Plan it again.")

    def _check(self, rollback: Rollback) -> tuple[StoredPoint, DatabaseFacts]:
        """Return the point, and the facts about the live database. Raises JobRejectedError."""
        self._require_approved_release(rollback)
        if self.request.previous_restore not in (None, self.store.read().last_swap_id):
            raise JobRejectedError("Another restore has replaced the database since this was planned. Plan it again.")
        point = find_point(self.store, self.database, self.request.point)
        if self.request.checksum not in (None, point.checksum):
            raise JobRejectedError(
                f"Restore point {point.id} is not the one that was approved. Plan the restore again."
            )
        server = PostgresServer(self.project, rollback.config.name, self.database)
        facts = server.inspect()
        if facts.server != point.server:
            raise JobRejectedError(
                f"Restore point {point.id} is from another Postgres server or major version than the one in "
                f"{self.database.service}. Select a newer point."
            )
        if not point.safety_copy_name:
            with self.store.open_dump(point):
                free_bytes = server.measure_free_bytes(facts.directory)
            require_space(f"The disk of {self.database.service}", free_bytes, point.database_bytes)
        elif server.find_oid(point.safety_copy_name) != point.oid:
            raise JobRejectedError(f"The safety copy {point.safety_copy_name} no longer exists. Select another point.")
        return point, facts

    def _begin(self, rollback: Rollback, point: StoredPoint, facts: DatabaseFacts) -> RestoreRecord:
        now = datetime.now(UTC)
        copy_id = generate_point_id(now)
        checksum = hashlib.sha256(f"{facts.server} {facts.oid} {copy_id}".encode()).hexdigest()
        safety_copy = StoredPoint(
            id=copy_id,
            taken_at=now.isoformat(),
            release=rollback.live_reference,
            checksum=checksum,
            schema_digest=checksum,  # until `describe_safety_copy` has read the catalogue
            size_bytes=facts.size_bytes,
            safety_copy_name=build_database_name(self.database, SAFETY_COPY_LABEL, copy_id),
            database=self.database,
            server=facts.server,
            oid=facts.oid,
            database_bytes=facts.size_bytes,
        )
        staging_name = "" if point.safety_copy_name else build_database_name(self.database, STAGING_LABEL, copy_id)
        restore = RestoreRecord(
            project_name=rollback.config.name,
            point=point,
            release=rollback.release.reference,
            safety_copy=safety_copy,
            staging_name=staging_name,
            previous_restore=self.store.read().last_swap_id,
            request_id=self.request.request_id,
        )
        try:
            self.store.record(restore)
        except OSError as error:
            raise JobRejectedError(
                f"Could not write {self.store.index_path} ({error.strerror}). Fix that first."
            ) from None
        return restore

    def _stage(self, restore: RestoreRecord) -> None:
        if restore.staging_name:
            self.context.log(f"Restoring point {restore.point.id} into {restore.staging_name}")
            project = Project(
                self.project.settings, self.context.with_time_limit(self.staging_seconds, is_stoppable=True)
            )
            with self.store.open_dump(restore.point) as file:
                PostgresServer(project, restore.project_name, self.database).stage(restore.staging_name, file)

    def _cut_over(self, server: PostgresServer, restore: RestoreRecord, replacement: Replacement) -> None:
        """Stop the application, swap the databases, and leave the target's containers ready to start."""
        incoming_oid = server.find_oid(restore.staging_name) if restore.staging_name else restore.point.oid
        cutover = _plan_cutover(replacement.rollback, incoming_oid)
        safety_copy = replace(restore.safety_copy, taken_at=cutover.stopped_at)
        restore = replace(restore, cutover=cutover, safety_copy=safety_copy)
        self.store.record(restore)
        self.context.log("Stopping the application and its jobs")
        self._stop_containers(restore, cutover)
        server.close(safety_copy.oid, incoming_oid)
        if failure := replacement.edit_project():
            raise JobRejectedError(failure)
        for edit in cutover.files:  # so that a power failure cannot keep the swap and lose the edits
            sync_directory(Path(edit.path).resolve().parent)
        server.swap(safety_copy.oid, incoming_oid, safety_copy.safety_copy_name)
        self.context.log(_describe_swap(restore))
        if failure := replacement.create_containers():
            raise JobRejectedError(failure)
        recovery.remove_outdated_containers(self.project, restore, cutover.outdated_job_ids)
        server.open(safety_copy.oid, incoming_oid)
        self.store.record(replace(restore, is_swapped=True, is_settled=True))

    def _stop_containers(self, restore: RestoreRecord, cutover: Cutover) -> None:
        def list_active_ids() -> list[str]:
            return [
                container.id
                for service, containers in recovery.list_containers(self.project, restore).items()
                if service in cutover.container_ids or service.startswith("/")  # from `docker compose run`
                for container in containers
                if container.is_active or (container.is_stopped and not container.has_exited)  # or paused
            ]

        if container_ids := list_active_ids():
            result = self.project.run_docker("stop", *container_ids)
            if not has_succeeded(result) and list_active_ids():  # a job may have removed itself
                raise JobRejectedError(describe_failure("docker stop", result))

    def _abort(self, restore: RestoreRecord, error: Exception) -> JobResult:
        """Settle a restore that failed before its release could start, and report what is left."""
        reason = f"The runner could not write a file ({error.strerror})." if isinstance(error, OSError) else str(error)
        try:
            recovery.settle(self.project)
        except JobRejectedError as recovery_error:
            reason = f"{reason} {recovery_error}"
        restore = self.store.read().last_restore or restore
        if restore.is_swapped:
            return self._finish(restore, JobResult(JobStatus.FINISHED, f"The application is stopped. {reason}"))
        if not restore.cutover:
            raise JobRejectedError(f"{reason} The application and its database were not touched.")
        if not restore.is_settled:  # only the server knows whether it has swapped, so there is no progress to report
            return JobResult(JobStatus.FINISHED, reason, 1, data={"changed": True})
        outage = self._describe_stopped_services(restore, restore.cutover)
        message = f"{reason} The data is unchanged. {outage or 'The application was started again.'}"
        data = {"changed": bool(outage), "restore": asdict(restore.progress)}
        return JobResult(JobStatus.FINISHED, message, 1, data=data)

    def _describe_stopped_services(self, restore: RestoreRecord, cutover: Cutover) -> str:
        """Return "" if every service of the application is running."""
        try:
            containers = recovery.list_containers(recovery.create_cleanup_project(self.project), restore)
        except JobRejectedError as error:
            return f"The application's containers could not be checked. {error}"
        stopped = [name for name in cutover.services if not any(item.is_active for item in containers.get(name, ()))]
        if stopped:
            return f"Not running: {join_names(stopped)}. Retry the restore, or run “docker compose up -d”."
        return ""

    def _finish(self, restore: RestoreRecord, switch_result: JobResult) -> JobResult:
        message, data = f"{_describe_swap(restore)} {switch_result.message}", dict(switch_result.data)
        is_healthy = has_succeeded(switch_result)
        if is_healthy:
            restore = replace(restore, is_finished=True)
            self.store.record(restore)
        else:
            message += " Retry to start the release, or undo the restore."
            data["changed"] = True
        data["restore"] = asdict(restore.progress)
        return JobResult(JobStatus.FINISHED, message, exit_code=0 if is_healthy else 1, data=data)


def find_point(store: PointStore, database: Database, point_id: str) -> StoredPoint:
    for point in store.read().list_points(database):
        if point.id == point_id:
            return point
    raise JobRejectedError("The server does not have this restore point, or it has expired. Select another point.")


def _describe_swap(restore: RestoreRecord) -> str:
    return (
        f"{restore.point.database.id} was restored to {format_time(restore.point.taken_at)}. The database that it "
        f"replaced is the safety copy {restore.safety_copy.safety_copy_name}."
    )


def _list_jobs(rollback: Rollback) -> dict[str, str]:
    """Return the jobs that have containers, each with the ID of the image that the project names after the edits."""
    state, image_ids = rollback.project_state, {**rollback.edits.local_images, **rollback.edits.tags}
    names = {job: rollback.config.get_image(job) for job in rollback.config.services}
    return {
        job: image_ids.get(ImageName.parse(names[job]).key, "") if job in names else ""
        for job in sorted({*state.list_services(Role.JOB), *rollback.shared_jobs.services})
        if state.all_containers.get(job)
    }


def _list_job_warnings(rollback: Rollback) -> list[str]:
    containers = rollback.project_state.all_containers
    unchanged = [
        job
        for job, image_id in _list_jobs(rollback).items()
        if job not in rollback.shared_jobs.services and containers[job][0].image_id == image_id
    ]
    if not unchanged:
        return []
    return [
        f"The restore does not change the image of {join_names(unchanged)}. If that applies migrations, use "
        "“docker compose up --no-deps SERVICE” until the fix."
    ]


def _plan_cutover(rollback: Rollback, incoming_oid: int) -> Cutover:
    state, edits, jobs = rollback.project_state, rollback.edits, _list_jobs(rollback)
    containers = {service: state.all_containers.get(service, []) for service in (*state.containers, *jobs)}
    restored_texts = rollback.restore.build_files() if rollback.restore else {}
    texts = {**restored_texts, **edits.build_files(restored_texts)}
    return Cutover(
        stopped_at=datetime.now(UTC).isoformat(),
        incoming_oid=incoming_oid,
        container_ids={service: [item.id for item in items] for service, items in containers.items()},
        services=list(state.containers),
        running_ids=[item.id for items in state.containers.values() for item in items if item.is_active],
        outdated_job_ids=[item.id for job in jobs for item in containers[job] if item.image_id != jobs[job]],
        files=[
            FileEdit(str(path), read_file(path), [text, restored_texts.get(path, text)]) for path, text in texts.items()
        ],
        tags={name: edits.local_images[name] for name in edits.tags if name in edits.local_images},
    )

"""Finds the volumes that a job fills with a release's files, such as collected static files.

A rollback runs no job, so these keep the newer files. A writable mount alone proves nothing: migration jobs often
share all of the application's mounts, including its uploads.
"""

from __future__ import annotations

import hashlib
import json
import posixpath
import re
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

from rollback_portal.runner.compose.container_files import ContainerFile, ContainerFiles
from rollback_portal.runner.compose.containers import Container
from rollback_portal.runner.compose.definitions import has_mount_path
from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError
from rollback_portal.runner.compose.images import ImageName
from rollback_portal.runner.compose.mounts import Mount
from rollback_portal.runner.compose.private_files import read_private_file, write_private_file
from rollback_portal.runner.compose.project import Project, ProjectConfig, Role
from rollback_portal.runner.compose.rollback import Rollback
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.text import join_names

MAX_READ_SECONDS = 4.0  # for all volumes, of a job's 20
MAX_RECORDS = 20
DIGEST_LENGTH = 12
ASSET_SUFFIXES = (".css", ".js", ".mjs", ".html", ".htm", ".php", ".wasm", "manifest.json", "staticfiles.json")
ASSET_TASKS = frozenset(("collectstatic", "assets:precompile", "assets:install"))
COPY_PROGRAMS = frozenset(("cp", "rsync"))
DATABASE_SUFFIXES = ("-wal", "-shm", "-journal")
SQLITE_HEADER = b"SQLite format 3\0"
COMMAND_SEPARATOR_PATTERN = re.compile(r"[;&|\n]")


@dataclass(frozen=True)
class VolumeContent:
    """Digests of the names and contents of a volume's files. `release_files` are those that seem to be a job's."""

    files: frozenset[str] = frozenset()
    release_files: frozenset[str] = frozenset()
    has_assets: bool = False
    has_assets_from_last_run: bool = False
    is_complete: bool = False


@dataclass(frozen=True)
class JobVolume:
    """A volume or directory that `job` fills, and that each of the `readers` mounts at the given path."""

    job: str
    source: str
    readers: Mapping[str, str]
    content: VolumeContent = field(repr=False)

    def describe(self, version: str, *, has_after_switch: bool, is_compared: bool) -> str:
        """Return the plan's text. `is_compared` means that the files are known to differ from the target's."""
        readers = join_names(f"{service} at {path}" for service, path in self.readers.items())
        fact = f"The job {self.job} fills the volume {self.source}, which is mounted in {readers}."
        if has_after_switch:
            return (
                f"{fact} The runner does not run that job, so the after_switch command must refill the volume, and "
                "restart any service that reads it only once."
            )
        return (
            f"{fact} A rollback does not run it, so {version} {'gets' if is_compared else 'may get'} another release's "
            "files, which can break its pages. To refill the volume, set after_switch in the runner's configuration."
        )


class StaleVolume(NamedTuple):
    """A volume that may lack the target's files. With `is_compared`, it is known to."""

    volume: JobVolume
    is_compared: bool


def find_stale_volumes(rollback: Rollback) -> list[StaleVolume]:
    """Return the volumes that the jobs would fill with other files if they ran with the target's image."""
    state = rollback.project_state
    finder, records = JobVolumeFinder(rollback.project, state), JobVolumeRecords(rollback.project)
    stale = []
    for job in finder.list_jobs():
        image_id = _find_target_image(rollback, finder.config, job)
        for volume in finder.iter_volumes(job):
            has_files = records.has_files_of(volume, image_id)
            keeps_images = rollback.expected_image_ids == state.image_ids
            if has_files is False or (has_files is None and not keeps_images):
                stale.append(StaleVolume(volume, is_compared=has_files is False))
    return stale


def _find_target_image(rollback: Rollback, config: ProjectConfig, job: str) -> str:
    """Return the ID of the image that the job had in the target release, or "" if that is unknown."""
    for service in config.list_services_sharing_image(job):
        if service in rollback.images:
            return rollback.images[service].id
    if job not in rollback.config.services:
        return ""
    repository = ImageName.parse(config.get_image(job)).repository
    for image in rollback.images.values():  # an older runner's hold pins only the application's image
        if ImageName.parse(image.name).repository == repository:
            return image.id
    name = rollback.config.get_image(job)
    return rollback.edits.local_images.get(ImageName.parse(name).key, "") if name != config.get_image(job) else ""


class JobVolumeFinder:
    """Judges a job by its command, by who else can write to the volume, and by the files that its last run wrote."""

    def __init__(self, project: Project, state: ProjectState) -> None:
        self.project = project
        self.project_state = state
        self._records = JobVolumeRecords(project)
        self._deadline = time.monotonic() + MAX_READ_SECONDS
        self._readers = [
            (service, mount)
            for service, classification in state.classifications.items()
            if classification.role in (Role.APPLICATION, Role.OTHER) and service not in state.data_stores
            if classification.role is Role.APPLICATION or self._receives_requests(service)
            for mount in _list_mounts(state.config.services[service])
        ]

    def _receives_requests(self, service: str) -> bool:
        """Return False for a tool such as a backup, which reads a volume but serves nothing from it."""
        containers = self.project_state.all_containers[service]
        is_listening = any(container.ports or container.published_ports for container in containers)
        return is_listening or service in self.project.proxies

    @cached_property
    def _engine(self) -> EngineApi | None:
        return EngineApi.discover(self.project)

    @cached_property
    def config(self) -> ProjectConfig:
        """The configuration with every profile, because a job for `docker compose run` is usually behind one."""
        try:
            return self.project.read_config_with_all_profiles()
        except JobRejectedError:  # another profile may need a file that this server lacks
            return self.project_state.config

    def list_jobs(self) -> list[str]:
        """Return the jobs whose image is released with the application."""
        if not self._readers:
            return []
        state = self.project_state
        inactive = [
            name
            for name, definition in self.config.services.items()
            if name not in state.classifications and self.project.settings.roles.get(name, Role.JOB) is Role.JOB
            if not definition.get("ports")
        ]
        return list(filter(self._has_release_image, [*state.list_services(Role.JOB), *inactive]))

    def _has_release_image(self, job: str) -> bool:
        image = ImageName.parse(self.config.get_image(job))
        others = [ImageName.parse(self.config.get_image(service)) for service in self.project_state.containers]
        return self.config.is_built(job) or any(
            image.repository == other.repository or (image.has_version_tag and image.tag == other.tag)
            for other in others
        )

    def iter_volumes(self, job: str) -> Iterator[JobVolume]:
        container = get_last_run(self.project_state, job)
        definition = self.config.services[job]
        commands = _split_commands(definition, container)
        for mount in _list_mounts(definition):
            readers = [(service, other) for service, other in self._readers if _is_part_of(other, mount)]
            if mount.get("read_only") or not readers:
                continue
            is_copied_to = any(_copies_to(command, mount["target"]) for command in commands)
            content = self._read(container, mount, readers, is_copied_to=is_copied_to)
            has_asset_task = any(ASSET_TASKS.intersection(command) for command in commands)
            is_only_writer = all(other.get("read_only") for _service, other in readers)
            # A task such as collectstatic skips unchanged files, and `run --rm` leaves no record of when it ran.
            is_task_output = has_asset_task and (
                any(word in mount["target"] for word in ("static", "assets"))
                or (content.has_assets and (container is None or len(_list_mounts(definition)) == 1))
            )
            has_job_assets = content.has_assets_from_last_run or (content.has_assets and is_only_writer)
            volume = JobVolume(job, mount["source"], {service: other["target"] for service, other in readers}, content)
            if is_copied_to or is_task_output or has_job_assets or self._records.has_record(volume):
                yield volume

    def _read(
        self, last_run: Container | None, mount: Mount, readers: Sequence[tuple[str, Mount]], *, is_copied_to: bool
    ) -> VolumeContent:
        """Read the volume through the job's container or, if `docker compose run --rm` left none, a reader's."""
        containers = self.project_state.all_containers
        views = [(container, other["target"]) for service, other in readers for container in containers[service]]
        if last_run:
            views.insert(0, (last_run, mount["target"]))
        if not views or self._engine is None:
            return VolumeContent()
        container, path = views[0]
        files, release_files = set(), set()
        has_assets = has_assets_from_last_run = is_complete = False
        with suppress(EngineApiError):  # what was read is still evidence, as in a large volume that also has uploads
            for file in ContainerFiles(self._engine, container.id, self._deadline).walk(path):
                if not file.content or file.content.startswith(SQLITE_HEADER) or file.path.endswith(DATABASE_SUFFIXES):
                    continue
                name = posixpath.relpath(file.path, path).encode(errors="surrogateescape")
                digest = hashlib.sha256(name + b"\0" + file.content).hexdigest()[:DIGEST_LENGTH]
                is_asset, is_from_last_run = file.path.endswith(ASSET_SUFFIXES), _was_written_by(last_run, file)
                files.add(digest)
                if is_asset or is_from_last_run or is_copied_to:
                    release_files.add(digest)
                has_assets |= is_asset
                has_assets_from_last_run |= is_asset and is_from_last_run
            is_complete = True
        return VolumeContent(
            frozenset(files), frozenset(release_files), has_assets, has_assets_from_last_run, is_complete
        )


class JobVolumeRecords:
    """The files that each job image left in each volume, to tell whether the target's are still there.

    To call `observe`, hold the history lock.
    """

    def __init__(self, project: Project) -> None:
        self.project = project
        self.path = project.context.state_directory / "job-volumes.json"

    def observe(self, state: ProjectState) -> None:
        """Record the volumes of each job that has completed since the last call. Raises JobRejectedError."""
        last_runs = {job: get_last_run(state, job) for job in state.all_containers if job not in state.containers}
        completed = {job: run for job, run in last_runs.items() if run and run.has_completed and run.mounts}
        if not completed:
            return
        seen_runs, records = self._load()
        runs = {job: f"{run.id} {run.finished_at}" for job, run in completed.items()}
        if runs.items() <= seen_runs.items():
            return
        finder = JobVolumeFinder(self.project, state)
        for job in finder.list_jobs():
            if job in runs and runs[job] != seen_runs.get(job):
                for volume in finder.iter_volumes(job):
                    key = _build_key(volume, completed[job].image_id)
                    records.pop(key, None)  # to move it to the end
                    if volume.content.is_complete and volume.content.release_files:
                        records[key] = sorted(volume.content.release_files)
        newest_records = dict(list(records.items())[-MAX_RECORDS:])
        write_private_file(self.path, json.dumps({"runs": runs, "records": newest_records}))

    def has_record(self, volume: JobVolume) -> bool:
        """Return whether an earlier run of the job was seen to fill the volume."""
        return any(key.startswith(_build_key(volume, "")) for key in self._load()[1])

    def has_files_of(self, volume: JobVolume, image_id: str) -> bool | None:
        """Return whether the volume has every file that the job's image once put there, or None if that is unknown."""
        recorded = self._load()[1].get(_build_key(volume, image_id))
        if recorded is None or not volume.content.is_complete:
            return None
        return volume.content.files.issuperset(recorded)

    def _load(self) -> tuple[dict[str, str], dict[str, list[str]]]:
        with suppress(ValueError, KeyError, TypeError):  # without a record, the plan says that the files may differ
            stored = json.loads(read_private_file(self.path))
            return dict(stored["runs"]), dict(stored["records"])
        return {}, {}


def get_last_run(state: ProjectState, job: str) -> Container | None:
    return max(state.all_containers.get(job, ()), key=lambda container: container.created_at, default=None)


def _build_key(volume: JobVolume, image_id: str) -> str:
    return f"{volume.job} {volume.source} {image_id}"


def _list_mounts(definition: Mapping[str, Any]) -> list[Mount]:
    mounts = definition.get("volumes") or ()
    return [
        mount
        for mount in mounts
        if mount["type"] in ("bind", "volume") and mount.get("source") and has_mount_path(mount)
    ]


def _is_part_of(mount: Mount, whole: Mount) -> bool:
    return bool(mount["type"] == whole["type"] and f"{mount['source']}/".startswith(f"{whole['source']}/"))


def _split_commands(definition: Mapping[str, Any], container: Container | None) -> list[list[str]]:
    """Return the words of each shell command that the job runs, including a command from its image."""
    words = [word for key in ("entrypoint", "command") for word in definition.get(key) or ()]
    commands = COMMAND_SEPARATOR_PATTERN.split(container.command_line if container else " ".join(words))
    return [[word.strip("\"'") for word in command.split()] for command in commands]


def _copies_to(command: Collection[str], path: str) -> bool:
    """Return whether a command copies from elsewhere to the path, unlike a backup within the volume."""
    paths = [f"{word}/" for word in command if not word.startswith("-")]
    is_copy = any(posixpath.basename(word) in COPY_PROGRAMS for word in command)
    return is_copy and len(paths) > 2 and paths[-1].startswith(f"{path}/") and not paths[-2].startswith(f"{path}/")


def _was_written_by(run: Container | None, file: ContainerFile) -> bool:
    if run is None or run.started_at is None:
        return False
    end = run.finished_at.timestamp() if run.finished_at else time.time()
    # A file's time has whole seconds. Docker rounds it down, and Podman to the nearest.
    return run.started_at.timestamp() - 1 < file.modified_at <= end + 0.5

"""Finds the mounts that can hide a restored image's code, from their contents and never from their names."""

from __future__ import annotations

import hashlib
import os
import tarfile
import time
from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from itertools import islice
from stat import S_ISDIR, S_ISREG
from typing import IO, Any

from rollback_portal.runner.compose.definitions import Definition, has_mount_path
from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError
from rollback_portal.runner.compose.history import Release
from rollback_portal.runner.compose.project import Project, ProjectConfig, describe_failure, has_succeeded
from rollback_portal.runner.compose.state import ProjectState
from rollback_portal.runner.targets.access import explain_unseen_path

MAX_COMPARISON_SECONDS = 6.0  # of the preflight's 20
MAX_FILES = 2000
MAX_ARCHIVE_BYTES = 20 * 1024 * 1024

Mount = Mapping[str, Any]  # an entry of a service's `volumes`


@dataclass(frozen=True)
class ImageContent:
    """An image's non-empty files under one path. `is_partial` means that there were too many to read."""

    digests: frozenset[tuple[str, bytes]] = frozenset()
    is_partial: bool = False


class MountInspector:
    """Reads images through containers that are never started. Leaving the context removes them."""

    def __init__(self, project: Project, state: ProjectState, config: ProjectConfig, release: Release) -> None:
        self.project = project
        self.project_state = state
        self.config = config
        self.release = release
        self.version = release.version
        self._containers: dict[str, str] = {}  # by image ID
        self._cleanup = ExitStack()
        self._deadline = time.monotonic() + MAX_COMPARISON_SECONDS

    def __enter__(self) -> MountInspector:
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._cleanup.close()

    def list_notes(
        self, service: str, image_id: str, replaced_ids: Collection[str], target: Definition | None
    ) -> Iterator[tuple[str, str]]:
        """Yield a level and a text for the mounts of a service that is switched to the image."""
        for mount in self._list_mounts(service, target):
            path = mount["target"]
            is_bind = mount["type"] == "bind"
            subject = (
                f"{mount['source']}, mounted at {path} in {service},"
                if is_bind
                else f"The volume at {path} in {service}"
            )
            try:
                hides_code = any(self._has_changed(image_id, replaced_id, path) for replaced_id in replaced_ids)
                # A comparison on Podman misses changed files in a volume that the image declares.
                containers = self.project_state.containers[service]
                if not hides_code and any(item.is_on_podman and path in item.volume_paths for item in containers):
                    raise EngineApiError("Podman does not show the image's files there")
            except (EngineApiError, tarfile.TarError) as error:
                yield "ok", f"{subject} is not rolled back, and could not be compared with the image ({error})."
                hides_code = False  # a bind mount's own changes are found without the engine
            # Without a definition, the target was never seen running here.
            if hides_code and target and self._has_target_files(mount, service, image_id):
                yield "ok", f"{subject} is not rolled back, but still has the files that {self.version} ran with."
            elif hides_code:
                remedy = ""
                if not mount.get("source"):
                    remedy = " If no anonymous volume holds data, deploy again afterwards with --renew-anon-volumes."
                yield (
                    "warning",
                    f"{subject} hides files of {self.version}, so another release's may stay in use.{remedy}",
                )
            elif is_bind and target:
                try:
                    has_changed = self._was_deployed_since(mount, service, target)
                except OSError as error:
                    reason = explain_unseen_path(error.filename, error)
                    yield "ok", f"{subject} is not rolled back, and the runner cannot see if it has changed. {reason}"
                    continue
                if has_changed is not False:
                    # What a container can write to is usually data, such as uploads.
                    level = "ok" if self._is_written_by_containers(mount) else "warning"
                    change = "has changed" if has_changed else "has too many files to check for changes"
                    yield level, f"{subject} {change} since {self.version}, and is not rolled back."

    def _list_mounts(self, service: str, target: Definition | None) -> list[Mount]:
        """Return the service's volumes and bind mounts, including the anonymous volumes that Compose carries over."""
        mounts = {mount["target"]: mount for mount in self.config.services[service].get("volumes") or ()}
        paths = {path for container in self.project_state.containers[service] for path in container.volume_paths}
        for path in sorted(paths.intersection(target.volume_paths) if target else paths):
            mounts.setdefault(os.path.normpath(path), {"type": "volume", "target": os.path.normpath(path)})
        return [mount for mount in mounts.values() if mount["type"] in ("bind", "volume") and has_mount_path(mount)]

    def _has_changed(self, image_id: str, replaced_id: str, path: str) -> bool:
        """Return whether the image has files at the path, which are or may be different in the replaced image."""
        content = self._read(image_id, path)
        return content.is_partial or (bool(content.digests) and content != self._read(replaced_id, path))

    def _has_target_files(self, mount: Mount, service: str, image_id: str) -> bool:
        """Return whether the mount is known to have what the target served from it."""
        containers = self.project_state.containers[service]
        try:
            if mount["type"] == "bind":
                first_run_at = datetime.fromisoformat(self.release.created_at).timestamp()
                times = list(islice(iter_change_times(mount["source"]), MAX_FILES))
                return len(times) < MAX_FILES and max(times, default=0) < first_run_at
            # Docker fills a volume only once, so it can still have the target's files.
            content = self._read(image_id, mount["target"])
            volumes = (self._read_container(container.id, mount["target"]) for container in containers)
            return bool(containers) and not content.is_partial and all(volume == content for volume in volumes)
        except (OSError, EngineApiError, tarfile.TarError):  # the plan then warns
            return False

    def _read(self, image_id: str, path: str) -> ImageContent:
        self._require_engine()
        if image_id not in self._containers:
            self._containers[image_id] = self._cleanup.enter_context(self._create_container(image_id))
        return self._read_container(self._containers[image_id], path)

    def _read_container(self, container_id: str, path: str) -> ImageContent:
        with self._require_engine().open_archive(container_id, path) as archive:
            return _read_archive(archive) if archive else ImageContent()

    def _require_engine(self) -> EngineApi:
        if time.monotonic() > self._deadline:
            raise EngineApiError("it took too long")
        if self._engine is None:
            raise EngineApiError("Docker has no local socket")
        return self._engine

    @cached_property
    def _engine(self) -> EngineApi | None:
        return EngineApi.discover(self.project)

    @contextmanager
    def _create_container(self, image_id: str) -> Iterator[str]:
        # The label replaces one from `docker compose build`, with which Compose could take the container for its own.
        options = ["--network=none", "--entrypoint=none", "--label=com.docker.compose.project="]
        result = self.project.run_docker("create", *options, image_id)
        if not has_succeeded(result):
            raise EngineApiError("Docker cannot open the image")
        container_id = result.data["stdout"].strip()
        try:
            yield container_id
        finally:
            removal = self.project.run_docker("rm", "--volumes", container_id)
            if not has_succeeded(removal):
                self.project.context.log(describe_failure("docker rm", removal))

    def _is_written_by_containers(self, mount: Mount) -> bool:
        others = [other for service in self.config.services.values() for other in service.get("volumes") or ()]
        return any(
            other["type"] == "bind"
            and not other.get("read_only")
            and f"{mount['source']}/".startswith(f"{other['source']}/")
            for other in others
        )

    def _was_deployed_since(self, mount: Mount, service: str, target: Definition) -> bool | None:
        """Return whether a bind mount's files changed since the target's deployment, other than by the live release.

        Return None if it has too many files. Raises OSError if no change was seen, but a part could not be read.
        """
        start = datetime.fromisoformat(target.created_at).timestamp()
        end = float("inf")
        containers = self.project_state.containers[service]
        if containers and self._is_written_by_containers(mount):
            end = max(datetime.fromisoformat(container.created_at).timestamp() for container in containers)
        for count, changed_at in enumerate(iter_change_times(mount["source"]), start=1):
            if start < changed_at < end:
                return True
            if count == MAX_FILES:
                return None
        return False


def _read_archive(stream: IO[bytes]) -> ImageContent:
    digests = set()
    with tarfile.open(fileobj=stream, mode="r|") as archive:
        for count, member in enumerate(archive):
            if count == MAX_FILES or member.offset_data + member.size > MAX_ARCHIVE_BYTES:
                return ImageContent(is_partial=True)
            if member.isfile() and member.size and (file := archive.extractfile(member)):
                digests.add((member.name, hashlib.sha256(file.read()).digest()))
    return ImageContent(frozenset(digests))


def iter_change_times(source: str) -> Iterator[float]:
    """Yield when each file and directory under a path last changed. Then raises OSError if one was unreadable."""
    root = os.path.realpath(source)
    pending = [root]
    failure = None
    while pending:
        path = pending.pop()
        try:
            status = os.lstat(path)
            if S_ISDIR(status.st_mode):
                with os.scandir(path) as entries:
                    pending += [entry.path for entry in islice(entries, MAX_FILES)]
        except OSError as error:
            was_just_deleted = isinstance(error, FileNotFoundError) and path != root
            if not was_just_deleted:
                failure = error
            continue
        if S_ISDIR(status.st_mode) or S_ISREG(status.st_mode):  # not a socket or a device
            yield status.st_ctime
    if failure:
        raise failure

"""Reads files in an existing container, including its mounts, without running anything in it."""

from __future__ import annotations

import posixpath
import tarfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

from rollback_portal.runner.compose.engine_api import EngineApi, EngineApiError

MAX_ARCHIVE_BYTES = 200 * 1024 * 1024
MAX_FILE_BYTES = 32 * 1024 * 1024


class ContainerFile(NamedTuple):
    """A file, directory or symbolic link. `modified_at` is in whole seconds, and only a file has `content`."""

    path: str
    modified_at: float
    content: bytes
    is_directory: bool
    link_target: str


@dataclass(frozen=True)
class ContainerFiles:
    """The files of one container. `deadline` is on the monotonic clock."""

    engine: EngineApi
    container_id: str
    deadline: float

    def walk(self, path: str) -> Iterator[ContainerFile]:
        """Yield the path and everything under it. Raises EngineApiError, also once there is too much to read."""
        try:
            with self.engine.open_archive(self.container_id, path) as stream:
                if stream is None:
                    return
                with tarfile.open(fileobj=stream, mode="r|") as archive:
                    for member in archive:
                        if time.monotonic() > self.deadline:
                            raise EngineApiError("it took too long")
                        if member.size > MAX_FILE_BYTES or member.offset_data > MAX_ARCHIVE_BYTES:
                            raise EngineApiError("it is too large")
                        member_path = posixpath.normpath(posixpath.join(posixpath.dirname(path), member.name))
                        file = archive.extractfile(member) if member.isfile() else None
                        yield ContainerFile(
                            path=member_path,
                            modified_at=int(member.mtime),
                            content=file.read() if file else b"",
                            is_directory=member.isdir(),
                            link_target=member.linkname if member.issym() else "",
                        )
        except tarfile.TarError as error:
            raise EngineApiError(str(error)) from error

"""The index and the dumps in a target's state directory. They are private files, which only Compose jobs can use."""

from __future__ import annotations

import hashlib
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from pathlib import Path
from typing import BinaryIO

from rollback_portal.runner.compose.private_files import open_private_file, read_private_file, write_private_file
from rollback_portal.runner.protocol import JobResult, JobStatus
from rollback_portal.runner.restore_points.records import PointIndex, RestoreRecord, StoredPoint
from rollback_portal.runner.restore_points.retention import select_retained
from rollback_portal.runner.system.locks import hold_lock
from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.runner.system.state import sync_directory
from rollback_portal.runner.targets.base import JobRejectedError

INDEX_FILE, INDEX_LOCK, DUMP_DIRECTORY = "restore-points.json", "restore-points.lock", "restore-points"


class PointStore:
    """Methods raise JobRejectedError or OSError."""

    def __init__(self, state_directory: Path) -> None:
        self.index_path = state_directory / INDEX_FILE
        self.directory = state_directory / DUMP_DIRECTORY

    def read(self) -> PointIndex:
        text = read_private_file(self.index_path)
        try:
            return PointIndex.parse(text) if text else PointIndex()
        except (ValueError, KeyError, TypeError):
            raise JobRejectedError(
                f"{self.index_path} is damaged. Restore it, or delete it to give up the restore points."
            ) from None

    def read_if_intact(self) -> PointIndex:
        """Return an empty index for a damaged one, which the status reports, so that it cannot prevent a rollback."""
        try:
            return self.read()
        except JobRejectedError:
            return PointIndex()

    @contextmanager
    def edit(self) -> Iterator[PointIndex]:
        """Yield the index under its lock, and then store it durably."""
        with hold_lock(self.index_path.with_name(INDEX_LOCK)):
            index = self.read()
            yield index
            write_private_file(self.index_path, json.dumps(asdict(index)))
            sync_directory(self.index_path.parent)

    def record(self, restore: RestoreRecord) -> None:
        with self.edit() as index:
            index.record(restore)

    @contextmanager
    def create_dump(self) -> Iterator[tuple[Path, BinaryIO]]:
        """Yield a temporary file, after deleting what a killed capture has left. The caller holds the target's lock."""
        point_ids = {point.id for point in self.read().points}
        with suspend_file_access():
            self.directory.mkdir(mode=0o700, exist_ok=True)
            for path in self.directory.iterdir():
                if path.stem not in point_ids:
                    path.unlink(missing_ok=True)
        with open_private_file(self.directory, "partial-") as dump:
            yield dump

    def add_dump(self, point: StoredPoint, dump_path: Path, catalogue: JobResult) -> None:
        """Keep a file from `create_dump`, and delete the dumps that are no longer retained."""
        write_private_file(self.directory / f"{point.id}.catalogue", json.dumps(catalogue.data))
        with suspend_file_access():
            dump_path.replace(self._get_dump_path(point))
        sync_directory(self.directory)
        with self.edit() as index:
            index.points.append(point)
            dumps = [entry for entry in index.points if not entry.safety_copy_name]
            usable = [dump for dump in dumps if self._get_dump_path(dump).exists() and not dump.has_expired]
            retained_ids = select_retained(usable, index.good_release, index.kept_points)
            self._delete(index, [dump for dump in dumps if dump.id not in retained_ids])

    def delete_expired(self) -> None:
        if any(point.has_expired for point in self.read().points):
            with self.edit() as index:
                self._delete(index, [point for point in index.points if point.has_expired])

    @contextmanager
    def open_dump(self, point: StoredPoint) -> Iterator[BinaryIO]:
        """Yield the dump, once its checksum has been verified."""
        try:
            descriptor = os.open(self._get_dump_path(point), os.O_RDONLY | os.O_NOFOLLOW)
        except OSError as error:
            raise JobRejectedError(
                f"The dump of restore point {point.id} cannot be read ({error.strerror}). Select another point."
            ) from None
        with open(descriptor, "rb") as file:
            if compute_checksum(file) != point.checksum:
                raise JobRejectedError(f"The dump of restore point {point.id} is damaged. Select another point.")
            yield file

    def read_catalogue(self, point: StoredPoint) -> JobResult:
        if not (text := read_private_file(self.directory / f"{point.id}.catalogue")):
            raise JobRejectedError(f"The catalogue of restore point {point.id} is missing. Select another point.")
        return JobResult(JobStatus.FINISHED, exit_code=0, data=json.loads(text))

    def _get_dump_path(self, point: StoredPoint) -> Path:
        return self.directory / f"{point.id}.dump"

    @suspend_file_access()
    def _delete(self, index: PointIndex, dumps: list[StoredPoint]) -> None:
        for dump in dumps:
            index.points.remove(dump)
            for path in self.directory.glob(f"{dump.id}.*"):
                path.unlink(missing_ok=True)


def compute_checksum(file: BinaryIO) -> str:
    file.seek(0)
    return hashlib.file_digest(file, "sha256").hexdigest()  # type: ignore[call-overload]  # BinaryIO omits readinto()

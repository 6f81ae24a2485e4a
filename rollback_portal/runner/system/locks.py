"""File locks that the service shares with local commands. They also exclude threads, and end with their process."""

from __future__ import annotations

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TextIO

from rollback_portal.runner.system.service_user import suspend_file_access
from rollback_portal.runner.targets.base import JobRejectedError


@contextmanager
def hold_lock(path: Path) -> Iterator[None]:
    """Wait for an exclusive lock, and hold it."""
    with _open_lock_file(path) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


def is_locked(path: Path) -> bool:
    """Return whether any thread or process is inside `hold_lock` for this path."""
    try:
        with path.open() as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        return False
    except BlockingIOError:
        return True
    return False


@contextmanager
def try_lock(path: Path) -> Iterator[bool]:
    """Hold an exclusive lock if it is free, and yield whether it was."""
    with _open_lock_file(path) as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            is_acquired = True
        except BlockingIOError:
            is_acquired = False
        yield is_acquired


@contextmanager
def lock_target(target_directory: Path) -> Iterator[None]:
    """Hold the exclusive right to change a target. Raises JobRejectedError if another process has it."""
    with try_lock(target_directory / "change.lock") as is_acquired:
        if not is_acquired:
            raise JobRejectedError(
                f"Another rollback of “{target_directory.name}” is running on the server, or a restore point is being "
                "taken. Wait for it to end."
            )
        yield


@suspend_file_access()
def _open_lock_file(path: Path) -> TextIO:
    return path.open("a")

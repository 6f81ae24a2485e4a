"""Files in a target's state directory that can hold secrets."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO

from rollback_portal.runner.system.service_user import has_only_file_capabilities, suspend_file_access
from rollback_portal.runner.targets.base import JobRejectedError


@contextmanager
def open_private_file(directory: Path, prefix: str) -> Iterator[tuple[Path, BinaryIO]]:
    """Yield an empty temporary file with mode 0600.

    Under the installed service it belongs to root, so that only Compose jobs, which have the capabilities, can use it.
    """
    with suspend_file_access():
        descriptor, name = tempfile.mkstemp(dir=directory, prefix=prefix)
    try:
        with open(descriptor, "w+b") as file:
            if has_only_file_capabilities():
                os.fchown(descriptor, 0, 0)
            yield Path(name), file
    finally:
        with suspend_file_access():
            Path(name).unlink(missing_ok=True)


@contextmanager
def create_private_file(directory: Path, text: str) -> Iterator[Path]:
    """Yield a temporary private file that has the text."""
    with open_private_file(directory, "configuration-") as (path, file):
        file.write(text.encode(errors="surrogateescape"))
        file.flush()
        os.fsync(file.fileno())
        yield path


def read_private_file(path: Path) -> str:
    """Return the text, or "" if the file is missing, unreadable or another job's. Raises JobRejectedError."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW)) as file:
            is_replaced = has_only_file_capabilities() and os.fstat(file.fileno()).st_uid != 0
            return "" if is_replaced else file.read().decode(errors="replace")
    except (FileNotFoundError, PermissionError):  # a runner without the capabilities starts again
        return ""
    except OSError as error:
        raise JobRejectedError(f"The runner cannot read {path} ({error.strerror}).") from None


def write_private_file(path: Path, text: str) -> None:
    """Replace the file atomically."""
    with create_private_file(path.parent, text) as staged_path, suspend_file_access():
        staged_path.replace(path)

"""Locking and atomic replacement of the files in the anchor folder, which all workers share."""

import fcntl
import json
import os
from collections.abc import Mapping
from pathlib import Path


def try_lock(fd: int) -> bool:
    """Lock a file exclusively until it is closed. Return False if another process holds the lock."""
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def replace_json(path: Path, content: Mapping[str, object]) -> None:
    temp_path = path.with_suffix(".part")
    with temp_path.open("w") as file:
        json.dump(content, file)
        file.flush()
        os.fsync(file.fileno())
    temp_path.replace(path)

"""Campaign directories: removes those left by killed campaigns and copies evidence on request."""

from __future__ import annotations

import contextlib
import fcntl
import shutil
import tempfile
from pathlib import Path

PREFIX = "rollback-portal-faults-"
LOCK, SOCKETS = "lock", "sockets"
EVIDENCE_DIRS = ("log", "history", "witness", "simulators", "data/anchors")


def remove_stale_folders() -> None:
    """Remove directories of killed campaigns, whose processes and file locks the kernel has released."""
    for folder in Path(tempfile.gettempdir()).glob(f"{PREFIX}*"):
        with contextlib.suppress(OSError), (folder / LOCK).open("r+") as lock:  # skip if in use or not ours
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            sockets_file = folder / SOCKETS
            if sockets_file.exists():
                shutil.rmtree(sockets_file.read_text(), ignore_errors=True)
            shutil.rmtree(folder, ignore_errors=True)


def keep_evidence(folder: Path, keep: Path) -> None:
    """Copy the evidence in a campaign's folder to another one."""
    keep.mkdir(parents=True, exist_ok=True)
    for name in EVIDENCE_DIRS:
        if (folder / name).exists():
            shutil.copytree(folder / name, keep / name, dirs_exist_ok=True)

"""Stops a start that would replace lost data with new, empty files. `keys.py` does the same for the secrets."""

import os
from pathlib import Path

from rollback_portal.distribution import format_command
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.terminal import LauncherError, print_message


def require_database(data_dir: DataDir) -> None:
    """Raise LauncherError if a directory that has been in use would get a new embedded database."""
    cluster = data_dir.databases / "postgres"
    if os.environ.get("DATABASE_URL") or cluster.exists():
        return
    if data_dir.prepared.exists() or data_dir.was_set_up.exists() or data_dir.anchor_key.exists():
        raise LauncherError(
            f"{cluster.resolve()} is missing, but this data directory has been in use. Nothing was started. "
            f"Mount it, set DATABASE_URL for an external database, or run `{format_command('portal restore FILE')}`. "
            "To start with an empty database, use a new --data-dir."
        )


def require_demo_files(data_dir: DataDir) -> None:
    """Raise LauncherError if a seeded demo has lost its password or the state of its simulated providers."""
    if not data_dir.sign_ins.exists():
        return
    for path in (data_dir.demo_password, data_dir.simulators / "simulators.sqlite3"):
        if not _has_content(path) or (path == data_dir.demo_password and b"\0" in path.read_bytes()):
            raise LauncherError(
                f"{path} is missing or damaged. Nothing was started. Restore a copy, or delete the demo's data and "
                f"start again with `{format_command('demo --fresh')}`."
            )


def warn_of_lost_anchors(data_dir: DataDir) -> None:
    """Warn that a new anchor file will be started. This is no error: operators archive the file after a restore."""
    if os.environ.get("ANCHOR_FILE") or _has_content(data_dir.anchors):
        return
    # The file is created together with the key, and stays empty until there is an organisation.
    if data_dir.was_set_up.exists() or (data_dir.anchor_key.exists() and not data_dir.anchors.exists()):
        print_message(
            f"Warning: {data_dir.anchors} is missing or empty, so earlier changes to the audit log cannot be detected. "
            "A new file will be started. Unless you archived the old one, replace it with `anchors` from a backup."
        )


def _has_content(path: Path) -> bool:
    return path.exists() and path.stat().st_size > 0

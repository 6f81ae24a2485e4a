"""Determines whether the files in `run/` belong to this data directory or to one that it was copied from."""

from pathlib import Path

from rollback_portal.instance.data_dir import DataDir


def get_directory_id(run_dir: Path) -> str:
    """Return the directory's device and inode, which survive a move but differ in a copy."""
    stat = run_dir.stat()
    return f"{stat.st_dev}:{stat.st_ino}"


def was_written_here(run_dir: Path, directory_id: str | None) -> bool:
    """Return True if a file in `run_dir` that carries `directory_id` was written in this directory."""
    return directory_id == get_directory_id(run_dir) if directory_id else _last_ran_here(DataDir(run_dir.parent))


def _last_ran_here(data_dir: DataDir) -> bool:
    """Return True if `data_dir` is the instance's original directory, even if moved, and False for a copy.

    This is the fallback for old installations, which recorded the directory's path but not its inode.
    """
    try:
        lines = data_dir.environment.read_text().splitlines()
    except OSError:
        return False  # no environment file was saved, as after an incomplete start
    for line in lines:
        if line.startswith("PORTAL_DATA_DIR="):
            recorded_dir = Path(line.removeprefix("PORTAL_DATA_DIR="))
            was_moved = not recorded_dir.exists()
            if was_moved or recorded_dir.samefile(data_dir.root):
                return True
    return False

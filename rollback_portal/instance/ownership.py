"""Whose the notes in `run/` are: this data directory's own, or those of the one that it was copied from."""

from pathlib import Path

from rollback_portal.instance.data_dir import Places


def mark(run: Path) -> str:
    """Return what only this folder has: it keeps it when it is moved, and a copy has another."""
    found = run.stat()
    return f"{found.st_dev}:{found.st_ino}"


def is_own(run: Path, written_in: str | None) -> bool:
    """Return whether a note that lies in `run` was written there; `written_in` is the mark that it carries."""
    return written_in == mark(run) if written_in else _was_at_home(Places(run.parent))


def _was_at_home(places: Places) -> bool:
    """Return whether the instance that wrote notes without a mark, as the first release did, ran in this directory.

    The environment that it left says where it ran. When that place is gone, it was moved here. An instance whose
    start was not finished has left none: then nobody knows, and what may be another's is left alone.
    """
    try:
        lines = places.environment.read_text().splitlines()
    except OSError:
        return False
    told = [Path(line.partition("=")[2]) for line in lines if line.startswith("PORTAL_DATA_DIR=")]
    return any(not home.exists() or home.samefile(places.data) for home in told)

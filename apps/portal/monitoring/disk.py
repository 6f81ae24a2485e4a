"""Free disk space for this machine's data. The disk of an external Postgres cannot be measured."""

from __future__ import annotations

import shutil

from django.conf import settings

MIN_FREE_BYTES = 32_000_000  # WAL segments are 16 MB
WARNING_FREE_BYTES = 1_000_000_000


def get_free_bytes() -> int | None:
    """Return the lower free space of the data and embedded database directories; None if neither exists."""
    folders = (settings.DATA_DIR, settings.DATA_DIR / "databases")
    return min((shutil.disk_usage(folder).free for folder in folders if folder.exists()), default=None)


def is_database_embedded() -> bool:
    """Return True if an embedded Postgres is running in this machine's data directory."""
    try:
        return bool((settings.DATA_DIR / "databases" / "postgres" / "postmaster.pid").exists())
    except PermissionError:  # the cluster belongs to the database user
        return True


def is_embedded_database_full() -> bool:
    return is_database_embedded() and shutil.disk_usage(settings.DATA_DIR / "databases").free < MIN_FREE_BYTES

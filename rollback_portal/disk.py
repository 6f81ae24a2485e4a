"""Free disk space for this machine's data. The disk of an external Postgres is not checked."""

from __future__ import annotations

import shutil

from django.conf import settings


def get_free_bytes() -> int | None:
    """Return the lower free space of the data and embedded database directories; None if neither exists."""
    folders = (settings.DATA_DIR, settings.DATA_DIR / "databases")
    return min((shutil.disk_usage(folder).free for folder in folders if folder.exists()), default=None)

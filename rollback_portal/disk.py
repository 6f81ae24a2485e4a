"""How much room is left where this machine keeps its data. The disk of a Postgres elsewhere is not known here."""

from __future__ import annotations

import shutil

from django.conf import settings


def free_bytes() -> int | None:
    """Return the room in the data directory, or at the embedded databases where less is left; None without either."""
    folders = (settings.DATA_DIR, settings.DATA_DIR / "databases")
    return min((shutil.disk_usage(folder).free for folder in folders if folder.exists()), default=None)

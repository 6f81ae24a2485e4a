"""The progress of a demo's first start, which `prepare` reports to the launcher and the web server.

The launcher creates the file, and deletes it when the demo is complete. Workers start only after the first
organisation's history exists, because they would otherwise act on its past runs and releases.
"""

import json
from pathlib import Path
from typing import NamedTuple

from rollback_portal.stored_json import parse_stored

PROGRESS_FILE = "run/demo-progress.json"


class DemoProgress(NamedTuple):
    """The organisation being created, and its position from 1 to `total`."""

    organisation: str = ""
    position: int = 0
    total: int = 0

    @property
    def is_playable(self) -> bool:
        """Whether the first organisation, which has the history and the scenarios, is complete."""
        return self.position > 1


def load(data_path: Path) -> DemoProgress | None:
    """Return the progress, or None if no demo is being prepared."""
    try:
        return parse_stored(DemoProgress, json.loads((data_path / PROGRESS_FILE).read_text()))
    except FileNotFoundError:
        return None


def save(data_path: Path, progress: DemoProgress) -> None:
    temp_path = data_path / f"{PROGRESS_FILE}.new"
    temp_path.write_text(json.dumps(progress._asdict()))
    temp_path.replace(data_path / PROGRESS_FILE)


def clear(data_path: Path) -> None:
    (data_path / PROGRESS_FILE).unlink(missing_ok=True)

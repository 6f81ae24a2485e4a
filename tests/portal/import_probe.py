"""Run `manage.py ARGUMENTS` and write the modules imported inside a transaction to REPORT, as a JSON list.

Usage: python -m tests.portal.import_probe REPORT ARGUMENTS
"""

import json
import runpy
import sys
from pathlib import Path

from django.db import connections


class ImportRecorder:
    """A meta path finder that finds nothing and records imports made while a transaction is open."""

    def __init__(self) -> None:
        self.modules: list[str] = []

    def find_spec(self, name: str, *_: object) -> None:
        """Record the module if this thread is inside an atomic block."""
        databases = (getattr(connections._connections, alias, None) for alias in ("default", "owner"))
        if any(database and database.in_atomic_block for database in databases):
            self.modules.append(name)


if __name__ == "__main__":
    report, recorder = Path(sys.argv.pop(1)), ImportRecorder()
    sys.meta_path.insert(0, recorder)
    runpy.run_path("manage.py", run_name="__main__")
    report.write_text(json.dumps(recorder.modules))

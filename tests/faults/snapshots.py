"""Periodically snapshots each audit log head and each run's state to files outside the database.

It bypasses the proxies. The checker compares the snapshots with the final database to detect lost audit events, runs
that left a final state and leases taken by old code.
"""

from __future__ import annotations

import json
import time
from pathlib import Path
from typing import Any

import psycopg

from tests.faults.background import BackgroundThread
from tests.faults.rig import Rig

POLL_SECONDS = 0.5
HEADS_SQL = "SELECT organisation_id::text, seq, encode(hash, 'hex') FROM timeline_head WHERE seq > 0"
# An epoch change is recorded for unfinished runs only: any worker that leases them must support it.
RUNS_SQL = """SELECT id::text, state, fence, lease_epoch,
    CASE WHEN finished_at IS NULL THEN rollbacks_schema_epoch() END
            FROM rollbacks_rollback"""


class SnapshotRecorder(BackgroundThread):
    """Writes two files in `folder`: `heads.jsonl` and `runs.jsonl`."""

    def __init__(self, rig: Rig, folder: Path) -> None:
        super().__init__()
        folder.mkdir(parents=True, exist_ok=True)
        self.rig = rig
        self.heads, self.runs = (folder / "heads.jsonl").open("a"), (folder / "runs.jsonl").open("a")
        self._known: dict[str, tuple[Any, ...]] = {}

    def __exit__(self, *_: object) -> None:
        super().__exit__()
        self.heads.close()
        self.runs.close()

    def work(self) -> None:
        """Poll the database and record changes."""
        connection: psycopg.Connection[Any] | None = None
        while not self.stopping.wait(POLL_SECONDS):
            try:
                if connection is None or connection.closed:
                    connection = self.rig.connect_database()
                self._record_changes(connection)
            except psycopg.Error:
                connection = None  # Postgres is being restarted
        if connection is not None:
            connection.close()

    def _record_changes(self, connection: psycopg.Connection[Any]) -> None:
        """Append a JSON line for each audit log head and run that changed since the last poll."""
        for organisation, seq, head_hash in connection.execute(HEADS_SQL).fetchall():
            if self._has_changed(organisation, (seq, head_hash)):
                self.heads.write(json.dumps({"organisation": organisation, "seq": seq, "hash": head_hash}) + "\n")
        for rollback, state, fence, epoch, database_epoch in connection.execute(RUNS_SQL).fetchall():
            if self._has_changed(rollback, (state, fence, epoch, database_epoch)):
                snapshot = {
                    "rollback": rollback,
                    "state": state,
                    "fence": fence,
                    "code": epoch,
                    "database_epoch": database_epoch,
                }
                self.runs.write(json.dumps(snapshot | {"at": time.time()}) + "\n")

    def _has_changed(self, key: str, current: tuple[Any, ...]) -> bool:
        """Store `current` under `key` and return whether it differs from the previous value."""
        previous = self._known.get(key)
        self._known[key] = current
        return previous != current

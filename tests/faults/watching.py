"""Polls run states directly in the database, bypassing the proxies, so waiting puts no load on the product."""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass
from typing import Any

import psycopg

from tests.faults.background import BackgroundThread
from tests.faults.rig import Rig

POLL_SECONDS = 0.15
IDLE_STATES = frozenset({"succeeded", "failed", "cancelled", "rejected", "expired", "needs_operator", "paused"})
RUNS_SQL = """SELECT id::text, state, reason, lease_owner,
                 (SELECT count(*) FROM rollbacks_attempt a WHERE a.rollback_id = r.id) AS attempts,
                 coalesce((SELECT s.question_id::text FROM rollbacks_step s WHERE s.rollback_id = r.id
                            AND s.state = 'pending' AND s.agreement = 'asked' LIMIT 1), '') AS asks
            FROM rollbacks_rollback r WHERE id = ANY(%s::uuid[])"""


@dataclass(frozen=True)
class RunState:
    """A run's last polled state; `asks` is the ID of its open step approval request, if any."""

    state: str
    reason: str
    lease_owner: str
    attempts: int
    asks: str


class RunWatcher(BackgroundThread):
    """Polls all runs that a thread is waiting for."""

    def __init__(self, rig: Rig) -> None:
        super().__init__()
        self.rig = rig
        self.states: dict[str, RunState] = {}
        self._awaited: set[str] = set()
        self._changed = threading.Condition()

    def wait(
        self, rollback: str, within: float, *, until: Any = None, stop: threading.Event | None = None
    ) -> RunState | None:
        """Wait until the run is idle or `until` is true; return its last state, or None if never polled."""
        deadline = time.monotonic() + within
        is_done = until or (lambda status: status.state in IDLE_STATES)
        with self._changed:
            self._awaited.add(rollback)
            while (remaining := deadline - time.monotonic()) > 0:
                run_state = self.states.get(rollback)
                if run_state and is_done(run_state):
                    break
                self._changed.wait(min(remaining, 1.0))
            self._awaited.discard(rollback)
            return self.states.pop(rollback, None)

    def list_leased_by(self, pids: set[int]) -> list[str]:
        """Return the runs whose lease these processes hold, as far as is known now."""
        with self._changed:
            return [key for key, run_state in self.states.items() if _parse_pid(run_state.lease_owner) in pids]

    def work(self) -> None:
        """Poll, and notify waiting threads."""
        connection: psycopg.Connection[Any] | None = None
        while not self.stopping.wait(POLL_SECONDS):
            with self._changed:
                run_ids = list(self._awaited)
            if not run_ids:
                continue
            try:
                if connection is None or connection.closed:
                    connection = self.rig.connect_database()
                rows = connection.execute(RUNS_SQL, [run_ids]).fetchall()
            except psycopg.Error:
                connection = None  # Postgres is restarting; reconnect
                continue
            with self._changed:
                self.states |= {row[0]: RunState(*row[1:]) for row in rows if row[0] in self._awaited}
                self._changed.notify_all()
        if connection is not None:
            connection.close()


def _parse_pid(owner: str) -> int:
    """Return the PID from a lease owner ID (the fourth of five "|"-separated fields), or 0 if there is none."""
    parts = owner.split("|")
    return int(parts[3]) if len(parts) == 5 else 0

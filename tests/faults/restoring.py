"""Backup restore after a campaign (F20): the backup lacks what was sent, so nothing may be sent from it.

The backup is taken when a run is approved but not yet leased. The run then finishes, and the backup, in which it is
still queued, replaces the database.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import psycopg

from tests.faults.checks.audit_log import ANCHOR_FILE_NAME
from tests.faults.clients import Clients
from tests.faults.collecting import read_journal
from tests.faults.evidence_files import read_anchors
from tests.faults.rig import ROLLBACK_REASON, VERSIONS, WORKERS, Rig, Slot
from tests.support.waiting import wait_until

TIMEOUT_SECONDS = 60.0
WATCHED_SECONDS = 6.0  # more than enough for a worker to take up a run that is due
UNFROZEN_COUNT_SQL = "SELECT count(*) FROM deployments_freezeswitch WHERE NOT frozen"
RUN_STATE_SQL = "SELECT state FROM rollbacks_rollback WHERE id = %s"
LATEST_EVENT_SQL = "SELECT organisation_id::text, max(seq) FROM timeline_event WHERE subject_id = %s GROUP BY 1"


@dataclass(frozen=True)
class RestoreResult:
    """The run's final state, its request counts before and after the restore, and the unfrozen environments."""

    final_state: str
    before: int
    after: int
    open_environments: int


def find_problems(restore: RestoreResult) -> Iterator[str]:
    """Yield a message for each violated expectation after a restore."""
    if restore.final_state != "succeeded" or not restore.before:
        yield (f"The restore was not tested: the run ended as {restore.final_state} with {restore.before} requests.")
    if restore.after:
        yield f"{restore.after} requests were sent after the restore for a run that had already finished."
    if restore.open_environments:
        yield f"{restore.open_environments} environments have no rollback freeze after the restore."


def run_restore(rig: Rig, clients: Clients) -> RestoreResult:
    """Run the restore on a stopped rig and leave it stopped. Raises TimeoutError if it takes too long."""
    rig.start("web")
    rig.wait_for_web()
    rollback = _create_approved_run(rig, clients, rig.slots[0])
    rig.kill("web")
    last_id_before_run = _get_last_request_id(rig)
    backup = rig.databases.create_backup()
    for name in WORKERS:
        rig.start(name)
    final_state = _wait_for_query(lambda: _get_final_state(rig, rollback))
    _wait_for_query(lambda: _is_anchored(rig, rollback))
    _kill_workers(rig)
    sent, last_request_id = _count_requests_after(rig, last_id_before_run), _get_last_request_id(rig)
    rig.databases.restore_backup(backup)
    for name in WORKERS:
        rig.start(name)
    with suppress(TimeoutError):  # reported as a problem
        _wait_for_query(lambda: not _count_unfrozen(rig))
    until = time.monotonic() + WATCHED_SECONDS
    while time.monotonic() < until:
        time.sleep(0.2)  # wait to confirm that nothing is sent
    _kill_workers(rig)
    return RestoreResult(final_state, sent, _count_requests_after(rig, last_request_id), _count_unfrozen(rig))


def _count_unfrozen(rig: Rig) -> int:
    """Return the number of environments without a rollback freeze."""
    with rig.connect_database() as connection:
        return int(connection.execute(UNFROZEN_COUNT_SQL).fetchall()[0][0])


def _create_approved_run(rig: Rig, clients: Clients, slot: Slot) -> str:
    """Propose and approve a chat-message playbook; return the run's ID."""
    people = rig.people[slot.organisation]
    for version in VERSIONS:  # one of them is live
        body = {"playbook": "tell", "target": version, "reason": ROLLBACK_REASON}
        response = clients.post("propose", people["commander"], f"/incidents/{slot.incident}/rollbacks", body)
        if response.type == "ok":
            break
    assert response.type == "ok", response
    rollback = str(response.body["id"])
    vote = {"decision": "approve", "plan_hash": response.body["plan_hash"]}
    # "success" is the client success lead.
    for role in ("founder", "success"):
        clients.post("approve", people[role], f"/rollbacks/{rollback}/approvals", vote, rollback=rollback)
    return rollback


def _kill_workers(rig: Rig) -> None:
    for name in WORKERS:
        rig.kill(name)


def _get_final_state(rig: Rig, rollback: str) -> str:
    """Return the run's state if it has ended or needs an operator, otherwise an empty string."""
    with rig.connect_database() as connection:
        state = str(connection.execute(RUN_STATE_SQL, [rollback]).fetchall()[0][0])
    return state if state in {"succeeded", "failed", "cancelled", "needs_operator"} else ""


def _is_anchored(rig: Rig, rollback: str) -> bool:
    """Return whether the anchor file covers the run's latest audit event."""
    with rig.connect_database() as connection:
        organisation, latest_seq = connection.execute(LATEST_EVENT_SQL, [rollback]).fetchall()[0]
    anchors = read_anchors(rig.folder / "data" / "anchors" / ANCHOR_FILE_NAME)
    return any(anchor.organisation == organisation and anchor.seq >= latest_seq for anchor in anchors)


def _get_last_request_id(rig: Rig) -> int:
    return max((entry["id"] for entry in read_journal(rig.folder / "simulators")), default=0)


def _count_requests_after(rig: Rig, after: int) -> int:
    """Count attempt requests after a journal ID; repeated approval notifications are harmless and ignored."""
    with rig.connect_database() as connection:
        attempts = {row[0] for row in connection.execute("SELECT id::text FROM rollbacks_attempt").fetchall()}
    journal = read_journal(rig.folder / "simulators")
    return sum(1 for entry in journal if entry["id"] > after and entry["attempt_id"] in attempts)


def _wait_for_query(query: Callable[[], Any]) -> Any:
    """Return the first truthy result of `query`, retrying while Postgres restarts. Raises TimeoutError."""

    def poll() -> Any:
        try:
            return query()
        except psycopg.Error:
            return None

    return wait_until(poll, TIMEOUT_SECONDS, 0.2, description="the run before the restore to finish and be anchored")

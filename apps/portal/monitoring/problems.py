"""Describes the blockers of `/readyz`, and the conditions that precede them, for administrators.

Every organisation's administrators read these texts, so they name no path, machine or other organisation.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from django.utils import timezone

from apps.core.clock import database_now
from apps.dashboard.portal_problems import PortalProblem
from apps.portal.database.clock_jumps import describe_jump
from apps.portal.monitoring import disk
from apps.portal.monitoring.health import HealthReport
from apps.providers.connections import key_rotation
from apps.providers.encryption import EncryptionKeysError
from apps.rollbacks.engine import known_keys, restore_guard
from apps.timeline.anchors import signatures, writer
from apps.timeline.models import ClockState
from rollback_portal.distribution import format_command

MAX_CLOCK_SKEW_SECONDS = 5
RUN_DOCTOR = f"Run “{format_command('portal doctor')}” on the portal's server for the remedy."
CHECK_CLOCK = (
    "Recorded times may be wrong, and old data is not being deleted. Synchronise the database's clock with NTP. "
    f"Once it is right, run “{format_command('portal clock confirm')}” on the portal's server."
)
FREE_SPACE = "Free up space on the disk that holds the portal's data."
RESTART_WORKER = "Health checks and paging may have stopped too. Read the worker's log, then restart it."

BLOCKERS = {
    "database_down": PortalProblem("database", "the portal's database is unreachable", RUN_DOCTOR),
    "database_unsupported": PortalProblem("database", "the portal's Postgres is too old", "Upgrade Postgres."),
    "database_error": PortalProblem("database", "a database query failed", "Read the web process's log."),
    "database_read_only": PortalProblem("database", "the portal's database is read-only", RUN_DOCTOR),
    "migrations_missing": PortalProblem("database", "the portal's database is not migrated", RUN_DOCTOR),
    "migrations_newer": PortalProblem("database", "a newer version has migrated the portal's database", RUN_DOCTOR),
    "writes_failing": PortalProblem("database", "the portal's database cannot write", "Check its disk and log."),
    "keys_mismatch": PortalProblem("keys", "the portal's keys do not match its database", RUN_DOCTOR),
    "disk_full": PortalProblem("disk_full", "the portal's disk is full", FREE_SPACE),
    "restore_freeze": PortalProblem(
        "restore",
        "the portal's database was restored or failed over",
        "Compare recent runs with your providers, then lift the freeze under Rollbacks → Freezes.",
    ),
    "no_worker": PortalProblem("worker", "no worker is running", RESTART_WORKER),
    "worker_starting": PortalProblem("worker", "the worker is still starting", "If this lasts, read the worker's log."),
    "worker_stuck": PortalProblem("worker", "the worker is stuck or overloaded", RESTART_WORKER),
    "self_test_failed": PortalProblem("worker", "the worker failed its self-test", RESTART_WORKER),
    "schema_epoch_mismatch": PortalProblem(
        "worker", "the worker has the wrong version", "Run the version that migrated the database."
    ),
}
LOW_DISK = PortalProblem("disk_low", "its disk is nearly full", FREE_SPACE, is_blocker=False)
CLOCK_SKEW = PortalProblem(
    "clock", "its clock differs from its database's", "Synchronise both clocks with NTP.", is_blocker=False
)
OUTDATED_KEYS = PortalProblem("keys", "a web process has outdated keys", RUN_DOCTOR, is_blocker=False)
UNREADABLE_SECRETS = PortalProblem("keys", "some stored secrets cannot be decrypted", RUN_DOCTOR, is_blocker=False)
LOST_ANCHOR_KEY = PortalProblem(
    "anchor_key",
    "the audit log's original signing key is missing",
    "Earlier anchors cannot be verified. Append the key from a backup to “anchor-key” in the data directory, or to "
    "ANCHOR_KEYS. If it is lost, archive the anchor file or set a new ANCHOR_FILE.",
    is_blocker=False,
)
DAMAGED_ANCHOR_KEY = PortalProblem(
    "anchor_key",
    "the audit log's signing key is unusable",
    "Anchoring has stopped, so a database restore may go undetected. Restore or delete “anchor-key” in the data "
    "directory, or correct ANCHOR_KEYS.",
    is_blocker=False,
)


def iter_blockers(report: HealthReport) -> Iterator[PortalProblem]:
    for code in report.list_blockers():
        if code == "restore_freeze":  # each organisation lifts its own
            frozen_ids = restore_guard.get_restore_freezes().values_list("organisation_id", flat=True)
            yield replace(BLOCKERS[code], organisation_ids=frozenset(frozen_ids))
        else:
            yield BLOCKERS[code]


def iter_disk_problems() -> Iterator[PortalProblem]:
    """Check the disk without the database, which may be down because of it."""
    free_bytes = disk.get_free_bytes()
    if disk.is_embedded_database_full():
        yield BLOCKERS["disk_full"]
    elif free_bytes is not None and free_bytes < disk.WARNING_FREE_BYTES:
        yield LOW_DISK


def iter_key_and_clock_problems() -> Iterator[PortalProblem]:
    """Decrypt every stored secret and compare the clocks. Raises DatabaseError."""
    try:
        known_keys.require_matching_keys()  # `/readyz` caches a match, but another machine may rotate the keys
        if key_rotation.get_key_usage().lost:
            yield UNREADABLE_SECRETS
    except known_keys.KeyMismatchError:
        yield OUTDATED_KEYS
    except EncryptionKeysError:
        yield UNREADABLE_SECRETS
    try:
        if writer.is_original_key_missing():
            yield LOST_ANCHOR_KEY
    except signatures.SigningKeyError:
        yield DAMAGED_ANCHOR_KEY
    if measure_clock_skew() > MAX_CLOCK_SKEW_SECONDS:
        yield CLOCK_SKEW


def iter_clock_jumps() -> Iterator[PortalProblem]:
    state = ClockState.objects.first()
    if state and state.last_jump:
        yield PortalProblem("clock", f"its clock moved {describe_jump(state.last_jump)}", CHECK_CLOCK, is_blocker=False)


def measure_clock_skew() -> float:
    """Return the seconds by which this machine's clock differs from the database's. A slow query does not count."""
    before, database_time, after = timezone.now(), database_now(), timezone.now()
    return max(0.0, (before - database_time).total_seconds(), (database_time - after).total_seconds())

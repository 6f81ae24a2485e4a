"""Reads what distinguishes a Postgres cluster from its copies, as far as the server allows."""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass
from enum import StrEnum

from django.db import DatabaseError, connection, transaction
from psycopg import errors

IS_STANDBY_SQL = "SELECT pg_is_in_recovery()"
SYSTEM_IDENTIFIER_SQL = "SELECT system_identifier FROM pg_control_system()"
TIMELINE_SQL = "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"
# Aurora refuses the WAL functions unless logical replication is on. Timeouts and lost connections are not refusals.
REFUSAL_ERRORS = (
    errors.FeatureNotSupported,
    errors.InsufficientPrivilege,
    errors.InternalError_,  # the default for an error that is raised without a code
    errors.ObjectNotInPrerequisiteState,
    errors.UndefinedFunction,
)
ANCHORS_ONLY_ADVICE = (
    "The audit log anchors still reveal lost data, but can be a minute behind. A restore that loses less may go "
    "unnoticed, and a request could then be sent again. Stop the workers before a restore, and freeze rollbacks before "
    "you start them."
)


class StorageService(StrEnum):
    """A managed Postgres that writes to its own storage layer instead of a local disk."""

    AURORA = "Aurora"
    NEON = "Neon"


@dataclass(frozen=True)
class ClusterIdentity:
    """The system identifier, and the timeline ID, which increases with each recovery. Each is None if refused."""

    system_identifier: str | None
    timeline: str | None

    @property
    def fingerprint(self) -> str:
        """The stored form. It changes when a part becomes known or unknown, since that could hide a restore."""
        return f"{self.system_identifier or 'unknown'}/{self.timeline or 'unknown'}"


def read_cluster_identity() -> ClusterIdentity:
    """Return the primary's identity. Raises DatabaseError on a standby."""
    with connection.cursor() as cursor:
        cursor.execute(IS_STANDBY_SQL)
        (is_standby,) = cursor.fetchone()
    # A standby refuses the WAL functions too. Its connections survive a promotion, so they must never pass as verified.
    return ClusterIdentity(
        system_identifier=_read_value(SYSTEM_IDENTIFIER_SQL, is_required=is_standby),
        timeline=_read_value(TIMELINE_SQL, is_required=is_standby),
    )


def detect_storage_service() -> StorageService | None:
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('neon.timeline_id', true), to_regproc('aurora_version') IS NOT NULL")
        neon_timeline, is_aurora = cursor.fetchone()
    if neon_timeline:
        return StorageService.NEON
    return StorageService.AURORA if is_aurora else None


def list_detection_warnings() -> list[str]:
    """Return a warning for each reason why a copy could have the same identity. Raises DatabaseError on a standby."""
    identity = read_cluster_identity()
    causes = []
    if identity.system_identifier is None:
        causes.append("Postgres refuses pg_control_system(), so its system identifier is unknown")
    if identity.timeline is None:
        causes.append("Postgres refuses pg_current_wal_lsn() or pg_walfile_name(), so its timeline ID is unknown")
    elif detect_storage_service() is StorageService.NEON:
        causes.append("the Postgres timeline ID never changes on Neon")
    return [f"Restore and failover detection is weaker: {cause}. {ANCHORS_ONLY_ADVICE}" for cause in causes]


def _read_value(sql: str, *, is_required: bool) -> str | None:
    savepoint = transaction.atomic() if connection.in_atomic_block else nullcontext()
    try:
        with savepoint, connection.cursor() as cursor:
            cursor.execute(sql)
            return str(cursor.fetchone()[0])
    except DatabaseError as error:
        if is_required or not isinstance(error.__cause__, REFUSAL_ERRORS):
            raise
        return None

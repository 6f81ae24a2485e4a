"""Finds the running processes of other versions, under which the schema must not change.

A session proves nothing by itself: it can belong to a pooler, or outlive a machine that was lost. A process therefore
counts only once it is seen to work. Even an idle web process queries the database every ten seconds.
"""

from __future__ import annotations

import re
import time
from contextlib import closing
from dataclasses import dataclass
from datetime import datetime

import psycopg
from django.core.management.base import CommandError
from django.db import DatabaseError, connections, transaction
from psycopg.rows import TupleRow, class_row

from apps.portal.database.pooler_check import open_raw_connection
from apps.rollbacks.lease.lease import SCHEMA_EPOCH
from rollback_portal import application_name
from rollback_portal.text import join_names

OBSERVATION_SECONDS = 15.0
POLL_SECONDS = 0.1
MAX_LISTED_PROCESSES = 10
# Versions up to 0.11.0 do not name their sessions. They are recognised by the way Django quotes a table's column.
ORM_STATEMENT_RE = re.compile(r'"[a-z]+_[a-z_]+"\."[a-z_]+"')
SESSIONS_SQL = """
SELECT pid, application_name, coalesce(host(client_addr), 'the database server') AS address,
       coalesce(query, '') AS query, query_start, usename = current_user AS has_same_role
FROM pg_stat_activity
WHERE datname = current_database() AND usename IS NOT NULL
  AND application_name NOT IN ('psql', 'pg_dump', 'pg_restore') AND NOT starts_with(application_name, %s)
"""
HEARTBEATS_SQL = """
SELECT owner, beat_at FROM rollbacks_worker
WHERE schema_epoch <> %s AND beat_at > clock_timestamp() - make_interval(secs => %s)
"""


@dataclass(frozen=True)
class Session:
    """A row of `pg_stat_activity`."""

    pid: int
    application_name: str
    address: str
    query: str
    query_start: datetime | None
    has_same_role: bool  # Postgres hides the statements of other roles

    def describe_process(self) -> str:
        """Name the portal process that has this session, or return "" if nothing shows that it is one."""
        if self.application_name.startswith(application_name.PREFIX):
            return f"“{self.application_name}”"
        if ORM_STATEMENT_RE.search(self.query):
            return f"version 0.11.0 or earlier on {self.address}"
        return ""


@dataclass(frozen=True)
class Heartbeat:
    """A worker's latest sign of life. `owner` is the ID that `get_owner_id` builds."""

    owner: str
    beat_at: datetime

    def describe_process(self) -> str:
        host, *details = self.owner.split("|")
        return f"a worker on {host} (PID {details[2]})" if len(details) > 2 else f"a worker on {host}"


def require_other_versions_stopped(owner_alias: str) -> None:
    """Raise CommandError if a process of another version is running on this database."""
    if processes := find_running_processes(owner_alias):
        raise CommandError(
            "Another version of the portal is using this database: "
            f"{join_names(processes, limit=MAX_LISTED_PROCESSES)}. Nothing was changed. Stop its web processes and "
            "workers on every machine, then run this command again. On Kubernetes, scale both Deployments to zero. "
            "See docs/administer/upgrade.md."
        )


def find_running_processes(owner_alias: str) -> list[str]:
    """Name the processes of other versions. Waits up to OBSERVATION_SECONDS, but only while one might be connected."""
    deadline = time.monotonic() + OBSERVATION_SECONDS
    with closing(open_raw_connection("default")) as observer:
        initial = current = _read_activity(observer, owner_alias)
        while current and time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
            current = _read_activity(observer, owner_alias)
            if any(activity.describe_process() for activity in current - initial):
                return sorted({activity.describe_process() for activity in current} - {""})
    return []


def _read_activity(observer: psycopg.Connection[TupleRow], owner_alias: str) -> set[Session | Heartbeat]:
    with observer.cursor(row_factory=class_row(Session)) as cursor:
        sessions = cursor.execute(SESSIONS_SQL, [application_name.get_build_prefix()]).fetchall()
    if not sessions:  # so any heartbeat is from a worker that has just stopped
        return set()
    return {*(session for session in sessions if session.has_same_role), *_read_heartbeats(owner_alias)}


def _read_heartbeats(owner_alias: str) -> list[Heartbeat]:
    """Return the recent heartbeats of workers with another schema epoch, whichever role they connect as."""
    try:
        with transaction.atomic(using=owner_alias), connections[owner_alias].cursor() as cursor:
            cursor.execute(HEARTBEATS_SQL, [SCHEMA_EPOCH, OBSERVATION_SECONDS])
            return [Heartbeat(*row) for row in cursor.fetchall()]
    except DatabaseError:  # the database is new or damaged, which must not prevent a restore
        return []

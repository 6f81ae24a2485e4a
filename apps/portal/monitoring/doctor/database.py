"""Checks of the Postgres server, its roles and its migrations."""

from __future__ import annotations

from collections.abc import Iterator

import psycopg
from django.db import DatabaseError, connection
from django.db.migrations.executor import MigrationExecutor
from psycopg.conninfo import make_conninfo

from apps.core.clock import database_now
from apps.core.schema_version import NewerDatabaseError, require_known_migrations
from apps.portal.backup.revocations import journal
from apps.portal.database.clock_jumps import describe_jump
from apps.portal.database.functions import list_missing_functions
from apps.portal.monitoring import disk
from apps.portal.monitoring.doctor.findings import ERROR, OK, WARNING, Finding
from apps.portal.monitoring.engine_status import EngineStatus
from apps.portal.monitoring.problems import MAX_CLOCK_SKEW_SECONDS, measure_clock_skew
from apps.rollbacks.engine.cluster_identity import detect_storage_service, list_detection_warnings
from apps.timeline.models import ClockState
from rollback_portal.distribution import format_command

DURABILITY_SETTINGS = ("fsync", "synchronous_commit", "full_page_writes")
MAX_CONNECTIONS_PER_PROCESS = 26  # a pool of 24, and two that listen or check the server
SPARE_CONNECTIONS = 10


def describe_connection_error(error: DatabaseError) -> Finding:
    """Tell a rejected sign-in from an outage. Such errors have no SQLSTATE, so this pings the server."""
    params = connection.get_connection_params()
    param_names = ("host", "port", "user", "dbname", "sslmode", "connect_timeout")
    ping_params = {name: params[name] for name in param_names if params.get(name)}
    conninfo = make_conninfo(**ping_params)
    ping_result = psycopg.pq.PGconn.ping(conninfo.encode())
    if ping_result == psycopg.pq.Ping.OK:
        return Finding(
            ERROR,
            f"Postgres is running but rejected the connection: {error}. Check the user, password and database "
            "name in DATABASE_URL, and the server's access rules and connection limit.",
        )
    return Finding(ERROR, f"Cannot connect to Postgres: {error}. Nothing can run until the database is reachable.")


def check_writes(status: EngineStatus) -> Iterator[Finding]:
    if status.is_read_only:
        yield Finding(
            ERROR,
            "The database is read-only, so nothing can be approved or run. Point DATABASE_URL at the primary, "
            "promote this standby, or turn off default_transaction_read_only.",
        )


def check_database() -> Iterator[Finding]:
    with connection.cursor() as cursor:
        cursor.execute("SHOW server_version")
        (server_version,) = cursor.fetchone()
        yield Finding(OK, f"Postgres {server_version}.")
        skew_seconds = measure_clock_skew()
        if skew_seconds > MAX_CLOCK_SKEW_SECONDS:
            yield Finding(
                WARNING,
                f"Clock skew between this machine and Postgres is {skew_seconds:.0f} seconds. Authenticator "
                "codes may be rejected and timestamps may be wrong. Synchronise both clocks with NTP.",
            )


def check_clock() -> Iterator[Finding]:
    reading = f"The database's clock says {database_now():%Y-%m-%d %H:%M} UTC."
    state = ClockState.objects.first()
    if state is None or state.doubted_until is None:
        yield Finding(OK, reading)
        return
    paused_until = f"{state.doubted_until:%Y-%m-%d %H:%M} UTC"
    if state.last_jump is None:
        yield Finding(OK, f"{reading} In case it is not synchronised yet, retention starts at {paused_until}.")
        return
    yield Finding(
        WARNING,
        f"{reading} It moved {describe_jump(state.last_jump)}, so recorded times may be wrong, and retention is paused "
        f"until {paused_until}. Synchronise it with NTP. Once it is right, run "
        f"`{format_command('portal clock confirm')}`.",
    )


def check_durability() -> Iterator[Finding]:
    service = detect_storage_service()
    if service:
        yield Finding(OK, f"{service} has its own storage layer, so fsync and full_page_writes are not checked.")
    names = ("synchronous_commit",) if service else DURABILITY_SETTINGS
    with connection.cursor() as cursor:
        for name in names:
            cursor.execute("SELECT current_setting(%s)", [name])
            (value,) = cursor.fetchone()
            if value == "off":
                yield Finding(ERROR, f"{name} is off, so a Postgres crash can lose committed data. Turn it on.")


def check_restore_detection() -> Iterator[Finding]:
    for warning in list_detection_warnings():
        yield Finding(WARNING, warning)


def check_unfinished_restore() -> Iterator[Finding]:
    if journal.is_restore_unfinished():
        yield Finding(
            ERROR,
            "A restore has not finished, so access that was revoked after its backup may work. If it is no longer "
            f"running, run `{format_command('portal prepare')}` to reapply the revocations.",
        )


def check_database_role() -> Iterator[Finding]:
    with connection.cursor() as cursor:
        # timeline_event is the audit log's table.
        cursor.execute(
            "SELECT pg_get_userbyid(relowner) = current_user, current_setting('is_superuser') = 'on' "
            "FROM pg_class WHERE oid = 'timeline_event'::regclass"
        )
        is_owner, is_superuser = cursor.fetchone()
    if is_owner or is_superuser:
        yield Finding(
            WARNING,
            "The application connects to Postgres as the table owner or a superuser, so the database "
            "cannot enforce an append-only audit log. Set DATABASE_OWNER_URL for migrations and use a "
            "separate role in DATABASE_URL.",
        )
    else:
        yield Finding(OK, "The application's database role owns no tables and cannot modify the audit log.")


def check_migrations() -> Finding:
    try:
        require_known_migrations()
    except NewerDatabaseError as error:
        return Finding(ERROR, str(error))
    executor = MigrationExecutor(connection)
    unapplied = executor.migration_plan(executor.loader.graph.leaf_nodes())
    if unapplied:
        return Finding(ERROR, f"Unapplied migrations: {len(unapplied)}. Run `{format_command('portal prepare')}`.")
    if missing := list_missing_functions(connection.alias):
        return Finding(ERROR, f"Missing database functions: {len(missing)}. Run `{format_command('portal prepare')}`.")
    return Finding(OK, "All migrations are applied.")


def check_connection_limit(worker_count: int) -> Iterator[Finding]:
    """Check an external server's limit. Web processes do not register themselves, so this assumes only one."""
    if disk.is_database_embedded():
        return
    with connection.cursor() as cursor:
        cursor.execute("SELECT current_setting('max_connections')::integer")
        (limit,) = cursor.fetchone()
    required = MAX_CONNECTIONS_PER_PROCESS * (worker_count + 1) + SPARE_CONNECTIONS
    if limit < required:
        yield Finding(
            WARNING,
            f"Postgres accepts {limit} connections, which may run out under load. Raise max_connections to "
            f"{required}, plus {MAX_CONNECTIONS_PER_PROCESS} for each web process after the first.",
        )

"""Runs every `doctor` check, in the order of the output."""

from __future__ import annotations

import logging
from collections.abc import Iterator

from django.db import DatabaseError

from apps.core.database_errors import is_connection_error, log_database_error
from apps.portal.database.pooler_check import detect_pooler
from apps.portal.database.version import major_version, version_error
from apps.portal.monitoring.doctor import audit_log, database, encryption, engine, machine, organisations, upgrade
from apps.portal.monitoring.doctor.findings import ERROR, Finding
from apps.portal.monitoring.engine_status import load_engine_status

logger = logging.getLogger(__name__)


def run_checks() -> Iterator[Finding]:
    """Yield the findings of all checks, database checks first."""
    if pooler_problem := detect_pooler():
        yield Finding(ERROR, f"DATABASE_URL: {pooler_problem}")
    try:
        yield from _database_checks()
    except DatabaseError as error:
        if is_connection_error(error):
            yield database.describe_connection_error(error)
        else:
            log_database_error(logger, error, "Checking the database")
            yield Finding(ERROR, f"A query failed, so the remaining database checks were skipped: {error}")
    yield from machine.check_disk_space()
    yield from audit_log.check_anchor_webhooks()
    yield from machine.check_broker()
    yield from machine.check_plugins()
    yield from machine.check_settings()


def _database_checks() -> Iterator[Finding]:
    if message := version_error(major_version()):
        yield Finding(ERROR, message)
        return
    yield from database.check_database()
    yield from database.check_durability()
    yield from database.check_database_role()
    yield from database.check_unfinished_restore()
    migrations_finding = database.check_migrations()
    yield migrations_finding
    if migrations_finding.level == ERROR:  # the other checks would query columns that do not exist yet
        return
    status = load_engine_status()
    yield from database.check_writes(status)
    yield from database.check_clock()
    if not status.is_read_only:  # a standby has no identity of its own yet
        yield from database.check_restore_detection()
    yield from database.check_connection_limit(len(status.workers))
    yield from engine.check_freezes(status)
    yield from engine.check_workers(status)
    yield from engine.check_periodic_tasks(status)
    yield from engine.check_event_handlers()
    yield from engine.check_probe_rate()
    yield from engine.check_worker_settings()
    yield from organisations.check_demo_accounts()
    yield from organisations.check_waivers()
    yield from organisations.check_channels()
    yield from organisations.check_configuration()
    yield from upgrade.check_upgrade()
    yield from audit_log.check_audit_log()
    yield from encryption.check_encryption_keys()

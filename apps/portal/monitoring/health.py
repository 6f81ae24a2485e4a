"""The readiness probe. The liveness probe is served by the ASGI handler."""

from __future__ import annotations

import logging
import time
from dataclasses import dataclass

import redis
from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.db import DatabaseError, connection
from django.http import HttpRequest, JsonResponse

from apps.core.database_errors import log_database_error
from apps.core.schema_version import has_pending_migrations, list_newer_migrations
from apps.demo.access import load_progress
from apps.portal.database.functions import list_missing_functions
from apps.portal.database.version import version_error
from apps.portal.http.lifespan import is_shutting_down
from apps.portal.monitoring.engine_status import EngineStatus, load_engine_status
from apps.rollbacks.engine import known_keys
from rollback_portal.distribution import VERSION

logger = logging.getLogger(__name__)

_migrations_confirmed: list[bool] = []
_keys_confirmed: list[bool] = []
_broker_status_cache: dict[str, float | str] = {"checked_at": 0.0, "status": "down"}
BROKER_CACHE_SECONDS = 5.0
BROKER_TIMEOUT_SECONDS = 0.5  # a hung broker must not delay the response


@dataclass
class HealthReport:
    """The result of the readiness checks. Each check runs only if the previous one passed."""

    database: str = "down"
    migrations: str = "unknown"
    keys: str = "unknown"
    engine: EngineStatus | None = None

    @property
    def can_serve_pages(self) -> bool:
        return self.keys == "known"

    def is_ready_for(self, purpose: str) -> bool:
        """Return whether the portal is ready for "pages", for "rollbacks" or, for any other value, for traffic."""
        if purpose in ("pages", "launcher"):
            return self.can_serve_pages
        blockers = self.list_blockers()
        if purpose == "rollbacks":
            return not blockers
        # Load balancers must keep sending traffic during a restore freeze, because users lift it in the portal.
        return all(blocker == "restore_freeze" for blocker in blockers)

    def list_blockers(self) -> list[str]:
        """Return a code for each reason why an approved rollback could not run."""
        if self.engine:  # loaded only if the database, migration and key checks below have passed
            return self.engine.list_blockers()
        if self.database != "up":
            return [f"database_{self.database}"]
        if self.migrations in ("missing", "newer"):
            return [f"migrations_{self.migrations}"]
        if self.keys == "other":  # the database has different keys registered
            return ["keys_mismatch"]
        return ["database_error"]


@login_not_required
def readiness(request: HttpRequest) -> JsonResponse:
    """Return 200 if the database and a worker are working and the process is not stopping.

    `?for=pages` checks only that pages can be served, which needs no worker. `?for=rollbacks` is the strictest: it also
    fails while rollbacks are frozen after a database restore. A broker outage or a user's freeze never causes a 503.
    Scripts expect every organisation of a ready demo to exist. The launcher opens it earlier, with `?for=launcher`.
    """
    report = check_health()
    blockers = report.list_blockers()
    purpose = request.GET.get("for", "")
    is_ready = report.is_ready_for(purpose) and not is_shutting_down()
    if purpose != "launcher" and load_progress():
        is_ready = False
        blockers.append("demo_preparing")
    body = {
        "ready": is_ready,
        "version": VERSION,
        "ending": is_shutting_down(),
        "can_roll_back": not blockers,
        "blockers": blockers,
        "database": report.database,
        "migrations": report.migrations,
        "keys": report.keys,
        **_serialize_engine_status(report.engine),
        "broker": get_broker_status(),
    }
    if purpose == "launcher":
        body["instance"] = settings.INSTANCE
    return JsonResponse(body, status=200 if is_ready else 503)


def check_health() -> HealthReport:
    """Run the readiness checks. Logs a database error and returns what was known before it."""
    report = HealthReport()
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        major_version = connection.connection.info.server_version // 10000  # 160002 is version 16.2
        if version_error(major_version):
            report.database = "unsupported"
            return report
        report.database = "up"

        if list_newer_migrations():
            report.migrations = "newer"
            return report
        if not _is_migrated():
            report.migrations = "missing"
            return report
        report.migrations = "done"

        if not _has_known_keys():
            report.keys = "other"  # the database has different keys registered
            return report
        report.keys = "known"
        report.engine = load_engine_status()
    except DatabaseError as error:
        log_database_error(logger, error, "The readiness check")
    return report


def _serialize_engine_status(engine: EngineStatus | None) -> dict[str, object]:
    if engine is None:
        return {"workers": 0, "healthy_workers": 0, "self_test_age_seconds": None, "freeze": "unknown"}
    age_seconds = engine.self_test_age_seconds
    if engine.restore_freeze_count:
        freeze = "restore"
    elif engine.user_freeze_count:
        freeze = "user"
    else:
        freeze = "none"
    return {
        "workers": len(engine.workers),
        "healthy_workers": engine.healthy_worker_count,
        "self_test_age_seconds": None if age_seconds is None else round(age_seconds, 1),
        "freeze": freeze,
    }


def _is_migrated() -> bool:
    """Return True if all migrations are applied and all database functions exist. A positive result is cached."""
    if not _migrations_confirmed:
        if has_pending_migrations() or list_missing_functions(connection.alias):
            return False
        _migrations_confirmed.append(True)  # a module-level list used as a flag
    return True


def _has_known_keys() -> bool:
    """Return True if this process's secret and encryption keys match the database's record. Success is cached."""
    if not _keys_confirmed:
        try:
            known_keys.require_matching_keys(check_instance=True)
        except known_keys.KeyMismatchError as error:
            logger.error(error)
            return False
        _keys_confirmed.append(True)  # a module-level list used as a flag
    return True


def get_broker_status() -> str:
    """Return "up" or "down". The ping has a short timeout and is cached for a few seconds."""
    cache_age_seconds = time.monotonic() - float(_broker_status_cache["checked_at"])
    if cache_age_seconds > BROKER_CACHE_SECONDS:
        try:
            timeouts = {"socket_connect_timeout": BROKER_TIMEOUT_SECONDS, "socket_timeout": BROKER_TIMEOUT_SECONDS}
            with redis.Redis.from_url(settings.REDIS_URL, **timeouts) as client:
                client.ping()
            _broker_status_cache["status"] = "up"
        except redis.RedisError:
            _broker_status_cache["status"] = "down"
        _broker_status_cache["checked_at"] = time.monotonic()
    return str(_broker_status_cache["status"])

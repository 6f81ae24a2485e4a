"""The readiness probe. The liveness probe is served by the ASGI handler."""

from __future__ import annotations

import logging
import time

import redis
from django.conf import settings
from django.contrib.auth.decorators import login_not_required
from django.db import DatabaseError, connection
from django.db.migrations.executor import MigrationExecutor
from django.http import HttpRequest, JsonResponse

from apps.rollbacks.engine import known_keys
from apps.rollbacks.engine.worker import count_live_workers
from apps.timeline.database_errors import log_database_error
from rollback_portal.database_version import version_error
from rollback_portal.distribution import VERSION
from rollback_portal.lifespan import is_shutting_down

logger = logging.getLogger(__name__)

_migrations_confirmed: list[bool] = []
_keys_confirmed: list[bool] = []
_broker_status_cache: dict[str, float | str] = {"checked_at": 0.0, "status": "down"}
BROKER_CACHE_SECONDS = 5.0
BROKER_TIMEOUT_SECONDS = 0.5  # a hung broker must not delay the response


@login_not_required
def readiness(request: HttpRequest) -> JsonResponse:
    """Return 200 if the database, migrations, keys and a worker are ready and the process is not stopping.

    The broker's status is reported but never causes a 503. `?for=pages` does not require a worker, because people must
    still be able to view and approve without one.
    """
    checks: dict[str, str | int] = {"database": "down", "migrations": "unknown", "keys": "unknown", "workers": 0}
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        if version_error(connection.connection.info.server_version // 10000):
            checks["database"] = "unsupported"
        else:
            checks["database"] = "up"
            checks["migrations"] = "done" if _is_migrated() else "missing"
        if checks["migrations"] == "done":
            checks["keys"] = "known" if _has_known_keys() else "other"
            checks["workers"] = count_live_workers()
    except DatabaseError as error:
        log_database_error(logger, error, "The readiness check")
    checks["broker"] = get_broker_status()
    workers_ok = bool(checks["workers"]) or request.GET.get("for") == "pages"
    is_ready = checks["keys"] == "known" and workers_ok and not is_shutting_down()
    summary = {"ready": is_ready, "version": VERSION, "ending": is_shutting_down()}
    return JsonResponse({**summary, **checks}, status=200 if is_ready else 503)


def _is_migrated() -> bool:
    """Return True if all migrations are applied. A positive result is cached for the life of the process."""
    if not _migrations_confirmed:
        executor = MigrationExecutor(connection)
        if executor.migration_plan(executor.loader.graph.leaf_nodes()):
            return False
        _migrations_confirmed.append(True)
    return True


def _has_known_keys() -> bool:
    """Return True if our keys match those registered in the database. A positive result is cached."""
    if not _keys_confirmed:
        try:
            known_keys.require_matching_keys(check_instance=True)
        except known_keys.KeyMismatchError as error:
            logger.error(error)
            return False
        _keys_confirmed.append(True)
    return True


def get_broker_status() -> str:
    """Return "up" or "down". The ping has a short timeout and is cached for a few seconds."""
    if time.monotonic() - float(_broker_status_cache["checked_at"]) > BROKER_CACHE_SECONDS:
        try:
            timeouts = {"socket_connect_timeout": BROKER_TIMEOUT_SECONDS, "socket_timeout": BROKER_TIMEOUT_SECONDS}
            with redis.Redis.from_url(settings.REDIS_URL, **timeouts) as client:
                client.ping()
            _broker_status_cache["status"] = "up"
        except redis.RedisError:
            _broker_status_cache["status"] = "down"
        _broker_status_cache["checked_at"] = time.monotonic()
    return str(_broker_status_cache["status"])

"""Whether the portal can do its work; that its process lives is said by `handling`."""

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
from apps.rollbacks.engine.worker import workers_alive
from apps.timeline.database_errors import log_database_error
from rollback_portal.database_version import version_error
from rollback_portal.distribution import VERSION
from rollback_portal.lifespan import is_ending

logger = logging.getLogger(__name__)

_migrated: list[bool] = []
_known: list[bool] = []
_broker: dict[str, float | str] = {"asked": 0.0, "is": "down"}
BROKER_SECONDS = 5.0
BROKER_PATIENCE_SECONDS = 0.5  # a broker that hangs must not hold up the answer


@login_not_required
def ready(request: HttpRequest) -> JsonResponse:
    """200 when database, migrations and a worker are there, and this process is to go on.

    The broker is told, and is never a reason for 503. `?for=pages` asks for no worker: without one, people must still
    be able to look and to decide.
    """
    found: dict[str, str | int] = {"database": "down", "migrations": "unknown", "keys": "unknown", "workers": 0}
    try:
        with connection.cursor() as cursor:
            cursor.execute("SELECT 1")
        if version_error(connection.connection.info.server_version // 10000):
            found["database"] = "unsupported"
        else:
            found["database"] = "up"
            found["migrations"] = "done" if _is_migrated() else "missing"
        if found["migrations"] == "done":
            found["keys"] = "known" if _has_known_keys() else "other"
            found["workers"] = workers_alive()
    except DatabaseError as error:
        log_database_error(logger, error, "The readiness check")
    found["broker"] = broker()
    has_enough = bool(found["workers"]) or request.GET.get("for") == "pages"
    ok = found["keys"] == "known" and has_enough and not is_ending()
    about = {"ready": ok, "version": VERSION, "ending": is_ending()}
    return JsonResponse({**about, **found}, status=200 if ok else 503)


def _is_migrated() -> bool:
    """Say whether every migration has run; once true, it stays true for this process's code."""
    if not _migrated:
        executor = MigrationExecutor(connection)
        if executor.migration_plan(executor.loader.graph.leaf_nodes()):
            return False
        _migrated.append(True)
    return True


def _has_known_keys() -> bool:
    """Say whether our keys are those that the database is used with; once true, it stays true for this process."""
    if not _known:
        try:
            known_keys.demand(cookies=True)
        except known_keys.OtherKeys as other:
            logger.error(other)
            return False
        _known.append(True)
    return True


def broker() -> str:
    """Return up or down; asked at most every few seconds, with a short limit."""
    if time.monotonic() - float(_broker["asked"]) > BROKER_SECONDS:
        try:
            limits = {"socket_connect_timeout": BROKER_PATIENCE_SECONDS, "socket_timeout": BROKER_PATIENCE_SECONDS}
            with redis.Redis.from_url(settings.REDIS_URL, **limits) as client:
                client.ping()
            _broker["is"] = "up"
        except redis.RedisError:
            _broker["is"] = "down"
        _broker["asked"] = time.monotonic()
    return str(_broker["is"])

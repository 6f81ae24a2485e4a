"""Stops everything when the database turns out to be an older copy: a restored backup, or a standby that took over.

What was sent after that copy was made is missing from it. So rollbacks are frozen everywhere, and every run under way
becomes a question for a person.
"""

from __future__ import annotations

import hashlib
import logging
import threading
from contextvars import Context
from typing import Any
from weakref import WeakSet

from django.db import DEFAULT_DB_ALIAS, connection, transaction
from django.db.backends.base.base import BaseDatabaseWrapper

from apps.accounts.models import Organisation
from apps.deployments.freezes.lifecycle import freeze_all
from apps.deployments.models import Freeze
from apps.rollbacks.engine import run_end
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Ground, Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.anchors import writer
from apps.timeline.audit_log import SYSTEM

logger = logging.getLogger(__name__)

REASON = (
    "The database was restored or taken over ({before} → {now}), so it may not know of everything that was sent. "
    "Compare the providers and the anchors with what stands here, then allow rollbacks again."
)
BEHIND = " behind its anchors "
GROUND = """SELECT (SELECT system_identifier FROM pg_control_system())::text
                   || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8)"""
# A file-level snapshot keeps the system id and the timeline, but has another start time. A recreated database has
# another OID. In both cases only the anchors can show that data is missing.
SERVER_IDENTITY = f"""SELECT ({GROUND}), pg_postmaster_start_time(), oid
                        FROM pg_database WHERE datname = current_database()"""  # nosec B608 # constants only


class ConnectionGuard:
    """Checks the cluster identity on each new connection of a worker, before the connection is used.

    The pool replaces broken connections silently, so a short failover raises no error that could trigger the check.
    It costs one query per physical connection; the anchors are read only when the identity has changed.
    """

    def __init__(self) -> None:
        self._verified_connections: WeakSet[Any] = WeakSet()
        self._verified_identity: tuple[Any, ...] | None = None
        self._lock = threading.RLock()

    def verify(self, connection: BaseDatabaseWrapper, **_: Any) -> None:
        """Receive `connection_created`, which Django sends for direct connections and for each checkout from the pool.

        Returns only after any necessary freeze has been committed. On an error, closes the connection and re-raises.
        """
        if connection.alias != DEFAULT_DB_ALIAS or connection.connection in self._verified_connections:
            return
        try:
            # An empty context keeps the freeze out of an event batch that the caller may have open.
            if Context().run(self._verify_identity):
                self._verified_connections.add(connection.connection)
        except BaseException:
            connection.close()  # otherwise the caller's next query would use it unchecked
            raise

    def _verify_identity(self) -> bool:
        """Freeze rollbacks if this is an older copy. Return False if the check must be repeated."""
        with connection.cursor() as cursor:
            cursor.execute(SERVER_IDENTITY)
            identity = cursor.fetchone()
        with self._lock:  # other threads wait here until the freeze is committed
            if identity != self._verified_identity:
                self._verified_identity = None
                if not hold_after_restore():
                    return False
                self._verified_identity = identity
        return True


def hold_after_restore() -> bool:
    """Compare what the database stands on with what it last stood on, and hold everything if it is an older copy.

    Returns False while the anchors cannot be read. Then the cluster and its timeline alone were compared: a broken disk
    stops no rollback, and the next call compares the rest.
    Safe to repeat and to do at the same time: what was begun and not finished is done again by the next worker.
    """
    cluster = _cluster()
    ground, _ = Ground.objects.get_or_create(pk=1, defaults={"stands_on": cluster})
    before, _, known_behind = ground.stands_on.partition(BEHIND)
    try:
        behind, is_compared = _behind(), True
    except OSError:  # the chore that writes anchors says so in the log, and doctor does
        behind, is_compared = known_behind if cluster == before else "", False
    now = cluster + (BEHIND + behind if behind else "")
    if now != ground.stands_on:
        if behind or cluster != before:
            _hold(REASON.format(before=ground.stands_on, now=now))
        Ground.objects.filter(pk=1, stands_on=ground.stands_on).update(stands_on=now)
    return is_compared


def hold_as_copy(of: str) -> None:
    """Hold everything in a database that is known to be a copy, which a worker might not tell from the original."""
    if not Freeze.objects.active().filter(reason__startswith=REASON.partition("(")[0]).exists():
        Ground.objects.update_or_create(pk=1, defaults={"stands_on": of})
        hold_after_restore()


def _cluster() -> str:
    """The cluster's identity, and its timeline, which grows with each recovery."""
    with connection.cursor() as cursor:
        cursor.execute(GROUND)
        return str(cursor.fetchone()[0])


def _behind() -> str:
    """A short text for the anchors that the database does not have, empty when it has all. Raises OSError."""
    newest = sorted(writer.newest_anchors().items())
    missing = "".join(f" {organisation}:{a.seq}" for organisation, a in newest if not writer.lies_on_chain(a))
    return hashlib.sha256(missing.encode()).hexdigest()[:12] if missing else ""


def _hold(reason: str) -> None:
    logger.error(reason)
    # Looked up first: whatever people resume once they have seen the freeze is not asked about again.
    under_way = list(Rollback.objects.filter(state__in=[RollbackState.RUNNING, RollbackState.CANCELLING]))
    _freeze(reason)
    for rollback in under_way:
        _ask(rollback, reason)


def _freeze(reason: str) -> None:
    done = Freeze.objects.active().filter(reason=reason).values("organisation_id")
    anybody = Organisation.objects.exclude(pk__in=done).order_by("pk").first()
    if anybody:
        freeze_all(anybody, by=SYSTEM, stops="rollbacks", reason=reason)


@transaction.atomic
def _ask(rollback: Rollback, reason: str) -> None:
    rollback = lock(rollback)
    if rollback.state in {RollbackState.RUNNING, RollbackState.CANCELLING}:
        run_end.put_question(rollback, run_end.step_to_ask_about(rollback), reason)

"""Halts all runs if the database turns out to be an older copy: a restored backup or a promoted standby.

Requests sent after the copy was made are missing from it. Rollbacks are therefore frozen everywhere, and every run in
progress is escalated to an operator.
"""

from __future__ import annotations

import hashlib
import logging
import threading
from contextvars import Context
from datetime import datetime
from weakref import WeakSet

from django.db import DEFAULT_DB_ALIAS, connection, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.models import QuerySet

from apps.accounts.models import Organisation
from apps.deployments.freezes import freeze_all
from apps.deployments.models import Freeze, FreezeOrigin
from apps.rollbacks.engine import run_end
from apps.rollbacks.engine.cluster_identity import read_cluster_identity
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import DatabaseIdentity, Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.anchors import matches_chain, read_latest_anchors
from apps.timeline.audit_log import SYSTEM

logger = logging.getLogger(__name__)

RESTORE_MESSAGE = (
    "The database was restored or taken over ({before} → {now}), so records of sent requests may be missing. "
    "Compare its data with your providers and audit log anchors, then lift the rollback freeze."
)
ANCHOR_GAP_SEPARATOR = " behind its anchors "
# A file-level snapshot keeps the system id and the timeline, but has another start time. A recreated database has
# another OID. In both cases only the anchors can show that data is missing.
SERVER_IDENTITY = "SELECT pg_postmaster_start_time(), oid FROM pg_database WHERE datname = current_database()"


class ConnectionGuard:
    """Checks the cluster identity on each new connection of a worker, before the connection is used.

    The pool replaces broken connections silently, so a short failover raises no error that could trigger the check.
    It runs once per physical connection; the anchors are read only when the identity has changed.
    """

    def __init__(self) -> None:
        self._verified_connections: WeakSet[object] = WeakSet()
        self._verified_identity: tuple[object, ...] | None = None
        self._lock = threading.RLock()

    def verify(self, connection: BaseDatabaseWrapper, **_: object) -> None:
        """On `connection_created`, freeze rollbacks if the database turns out to be restored from an older copy.

        Django sends the signal for every checkout from the pool too, so verified connections are remembered.

        Returns only after any necessary freeze has been committed. On an error, closes the connection and re-raises.
        """
        if connection.alias != DEFAULT_DB_ALIAS or connection.connection in self._verified_connections:
            return
        try:
            # Audit events are batched in a context variable. A fresh context keeps ours out of the caller's batch.
            is_verified = Context().run(self._verify_identity)
            if is_verified:
                self._verified_connections.add(connection.connection)
        except BaseException:
            connection.close()  # otherwise the caller's next query would use it unchecked
            raise

    def _verify_identity(self) -> bool:
        """Run the restore check if the database server has changed. Return False if it could not be completed."""
        with connection.cursor() as cursor:
            cursor.execute(SERVER_IDENTITY)
            identity = (*cursor.fetchone(), read_cluster_identity())
        with self._lock:  # other threads wait here until the freeze is committed
            if identity != self._verified_identity:  # the first check, or a different server
                self._verified_identity = None  # stays unset if the check fails or is incomplete
                is_check_complete = halt_if_restored()
                if not is_check_complete:
                    return False
                self._verified_identity = identity
        return True


def halt_if_restored() -> bool:
    """Halt all runs if the database is an older copy, such as a restored backup or a promoted standby.

    A copy has another Postgres cluster identity, or lacks some of the audit log checkpoints (anchors) kept on disk.
    Idempotent and safe to run concurrently.

    Returns whether the check was complete, not whether it halted anything. On False, the caller should retry later.
    """
    cluster = read_cluster_identity().fingerprint
    # A fingerprint is "<cluster>", or "<cluster><separator><hash of the missing anchors>". It is stored so that each
    # restore halts the runs only once.
    stored, _ = DatabaseIdentity.objects.get_or_create(pk=1, defaults={"fingerprint": cluster})
    previous_cluster, _, previous_missing_hash = stored.fingerprint.partition(ANCHOR_GAP_SEPARATOR)
    try:
        missing_hash = _hash_missing_anchors()
        is_check_complete = True
    except OSError:  # the anchor task and the `doctor` command report this
        # A broken disk must not block rollbacks, so assume that the same cluster still lacks the same anchors.
        missing_hash = previous_missing_hash if cluster == previous_cluster else ""
        is_check_complete = False

    fingerprint = f"{cluster}{ANCHOR_GAP_SEPARATOR}{missing_hash}" if missing_hash else cluster
    if fingerprint != stored.fingerprint:
        is_copy = bool(missing_hash) or cluster != previous_cluster  # False if the anchors have reappeared
        if is_copy:
            _halt_all_runs(RESTORE_MESSAGE.format(before=stored.fingerprint, now=fingerprint))
        DatabaseIdentity.objects.filter(pk=1, fingerprint=stored.fingerprint).update(fingerprint=fingerprint)
    return is_check_complete


def halt_as_copy(source: str) -> None:
    """Halt all runs in a database known to be a copy. `source` describes its origin, for the freeze message."""
    # Organisations lift their freezes separately, so a backup can hold an earlier restore's freeze for only some.
    frozen_ids = set(get_restore_freezes().values_list("organisation_id", flat=True))
    if frozen_ids and not Organisation.objects.exclude(pk__in=frozen_ids).exists():
        return
    # The call below halts if the stored fingerprint is not the real one, quotes it in the message and corrects it.
    DatabaseIdentity.objects.update_or_create(pk=1, defaults={"fingerprint": source})
    halt_if_restored()


def get_restore_freezes() -> QuerySet[Freeze]:
    """Return the active freezes that this guard created. A user's freeze with the same reason is not one of them."""
    return Freeze.objects.active().from_restore()


def was_restored_since(moment: datetime) -> bool:
    """Return whether a restore was detected after this time, even if its freeze has been lifted."""
    return Freeze.objects.filter(created_at__gte=moment).from_restore().exists()


def _hash_missing_anchors() -> str:
    """Return a short hash that identifies the anchors missing from the database, or "" if none are. Raises OSError.

    An anchor is a record on disk of an audit log entry. A database that lacks that entry has lost data.
    """
    latest_anchors = sorted(read_latest_anchors().items())
    missing_entries = [
        f" {organisation}:{anchor.seq}" for organisation, anchor in latest_anchors if not matches_chain(anchor)
    ]
    if not missing_entries:
        return ""
    return hashlib.sha256("".join(missing_entries).encode()).hexdigest()[:12]


def _halt_all_runs(reason: str) -> None:
    logger.error(reason)
    # Query before freezing, so that a run resumed in response to the freeze is not escalated again.
    running_runs = list(Rollback.objects.filter(state__in=[RollbackState.RUNNING, RollbackState.CANCELLING]))
    _freeze_all_organisations(reason)
    for rollback in running_runs:
        _escalate_run(rollback, reason)


def _freeze_all_organisations(reason: str) -> None:
    """Freeze rollbacks everywhere, unless every organisation already has an active freeze for this restore."""
    frozen_ids = get_restore_freezes().filter(reason=reason).values("organisation_id")
    organisation = Organisation.objects.exclude(pk__in=frozen_ids).order_by("pk").first()
    if organisation:
        # `freeze_all` freezes every organisation, whichever one it is given.
        freeze_all(organisation, by=SYSTEM, stops="rollbacks", reason=reason, origin=FreezeOrigin.RESTORE)


@transaction.atomic
def _escalate_run(rollback: Rollback, reason: str) -> None:
    rollback = lock(rollback)
    if rollback.state in {RollbackState.RUNNING, RollbackState.CANCELLING}:
        run_end.mark_needs_operator(rollback, run_end.get_current_step(rollback), reason)

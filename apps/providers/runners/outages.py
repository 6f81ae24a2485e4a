"""Detects runners that connections depend on and that have stopped polling.

An outage is timed from when a worker notices it, not from the runner's last poll. After the portal itself was down,
runners therefore have the whole grace period to reconnect.
"""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Exists, F, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from apps.core.task_isolation import process_each
from apps.providers import events
from apps.providers.models import RUNNER_OFFLINE_AFTER, Connection, Runner
from apps.timeline.audit_log import SYSTEM, record_event

GRACE_PERIOD = timedelta(minutes=2)
IS_UNAVAILABLE = Q(last_seen_at__lt=Now() - RUNNER_OFFLINE_AFTER) | Q(last_seen_at=None) | Q(revoked_at__isnull=False)


def get_runners_in_use() -> QuerySet[Runner]:
    """Return the runners that have enrolled and that a connection uses, including revoked ones."""
    connections = Connection.objects.filter(runner=OuterRef("pk"), removed_at=None)
    return Runner.objects.filter(Exists(connections), enrolled_at__isnull=False)


def get_unnoticed_outages() -> QuerySet[Runner]:
    """Return the unavailable runners whose outage has not been noticed."""
    return get_runners_in_use().filter(IS_UNAVAILABLE, outage_noticed_at=None)


def get_reconnected_runners() -> QuerySet[Runner]:
    """Return the runners that have polled since their outage was noticed."""
    return Runner.objects.filter(last_seen_at__gt=F("outage_noticed_at"), revoked_at=None)


def get_reportable_outages() -> QuerySet[Runner]:
    """Return the runners whose outage has outlasted the grace period and has not been reported."""
    return _get_unreported().filter(outage_noticed_at__lt=Now() - GRACE_PERIOD)


def track_outages() -> int:
    """Close the outages of reconnected runners and open new ones. Return how many changed."""
    reconnected_ids = get_reconnected_runners().values_list("pk", flat=True)
    closed_count = sum(process_each(reconnected_ids, _close_outage))
    opened_count = get_unnoticed_outages().update(outage_noticed_at=Now())
    return closed_count + opened_count


@transaction.atomic
def _close_outage(runner_id: UUID) -> bool:
    """Clear a reconnected runner's outage. Return False if another worker has it, or it no longer needs clearing."""
    runner = get_reconnected_runners().select_for_update(no_key=True, skip_locked=True).filter(pk=runner_id).first()
    if runner is None:
        return False
    Runner.objects.filter(pk=runner_id).update(outage_noticed_at=None, outage_reported_at=None)
    if runner.outage_reported_at:  # the value before the update: log the recovery only if the outage was reported
        record_event(events.RUNNER_RECONNECTED, runner, by=SYSTEM, name=runner.name)
    return True


def claim_outages(organisation_id: UUID) -> list[Runner]:
    """Mark the organisation's outages as reported and return their runners. Call it in a transaction.

    This includes outages that are still too recent to be reported on their own, so that runners that fail together
    cause one notification.
    """
    unreported = _get_unreported().filter(organisation_id=organisation_id)
    runners = list(unreported.select_for_update(no_key=True).order_by("name", "pk"))
    Runner.objects.filter(pk__in=[runner.pk for runner in runners]).update(outage_reported_at=Now())
    for runner in runners:
        if not runner.revoked_at:  # a revoked runner is expected to disconnect
            record_event(events.RUNNER_DISCONNECTED, runner, by=SYSTEM, name=runner.name)
    return runners


def _get_unreported() -> QuerySet[Runner]:
    return get_runners_in_use().filter(IS_UNAVAILABLE, outage_noticed_at__isnull=False, outage_reported_at=None)

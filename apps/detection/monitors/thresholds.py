"""Health measurements from the thresholds and last stored readings of watched triggers.

Triggers on user reports are excluded because they describe the last hour, not the present. Warning-level triggers are
excluded too.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import QuerySet

from apps.core.array_lookups import match_ids
from apps.core.clock import is_recent
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.detection.models import Watch
from apps.detection.monitors.measurement import DEFAULT_WINDOW_MINUTES
from apps.detection.monitors.trigger import MAX_READING_GAP, TriggerState, get_trigger_key
from apps.detection.monitors.watch_polling import list_triggers
from apps.health.status import ERROR_RATE, Measurement
from apps.playbooks.definition import Trigger, TriggerLevel


def _get_measurement(watch: Watch, trigger: Trigger, now: datetime) -> Measurement | None:
    """Return the trigger's last reading and its threshold, or None if it does not show the live release's health."""
    stored_state = watch.trigger_states.get(get_trigger_key(trigger))
    threshold = trigger.above
    if stored_state is None or threshold is None or not _reflects_current_health(trigger):
        return None
    reading = TriggerState.from_json(stored_state)
    if reading.value is None:
        return None
    live_since = watch.environment.live_since
    window_start = reading.at - _get_max_window(trigger)
    if live_since and window_start < live_since:  # the reading partly predates the live release
        return None

    text = reading.text.rstrip(".")
    is_stale = not is_recent(reading.at, now, MAX_READING_GAP)
    # The health summary shows one measurement per metric, and other checks measure the error rate too.
    metric = ERROR_RATE if trigger.signal == "error_rate_percent" else ""
    return Measurement(reading.value, threshold, text, reading.at, is_stale, metric)


def iter_measurements(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, Measurement]]:
    """Yield an environment ID and the latest measurement for each monitored trigger that has an absolute threshold."""
    for watch in _fetch_checked_watches([environment.pk for environment in environments]):
        for trigger in list_triggers(watch):
            measurement = _get_measurement(watch, trigger, now)
            if measurement is not None:
                yield watch.environment_id, measurement


@compiled_query
def _fetch_checked_watches(environment_ids: list[UUID]) -> QuerySet[Watch]:
    watches = Watch.objects.filter(match_ids("environment", environment_ids), ended_at=None, checked_at__isnull=False)
    return watches.select_related("playbook__published", "environment")


def _reflects_current_health(trigger: Trigger) -> bool:
    """Exclude warning-level triggers, and counts of user reports, which describe the last hour and not the present."""
    return trigger.level is not TriggerLevel.WARNING and not trigger.signal.endswith("_reports")


def _get_max_window(trigger: Trigger) -> timedelta:
    """Return the longest period that a reading of this trigger can cover."""
    return timedelta(minutes=trigger.within_minutes or DEFAULT_WINDOW_MINUTES)

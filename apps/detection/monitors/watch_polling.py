"""Periodically evaluates the triggers of every watch, and wakes the response loop if one is met.

Claim (transaction) → read metrics (no transaction) → store (transaction, only if the claim still holds). Every worker
runs this periodic task: it needs no broker and is safe to run concurrently.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.leases import Lease, claim
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.detection.models import Watch
from apps.detection.monitors.measurement import read_metric
from apps.detection.monitors.trigger import (
    MetricReading,
    TriggerState,
    evaluate_trigger,
    get_history_key,
    get_period_key,
    get_trigger_key,
)
from apps.detection.monitors.trigger_baseline import MetricHistory
from apps.detection.monitors.trigger_conditions import record_triggers
from apps.detection.monitors.watches import list_triggers
from apps.detection.response import wake
from apps.health.periods import Period, get_current_period
from apps.playbooks.definition import Trigger

POLL_INTERVAL = timedelta(seconds=30)
CLAIM_DURATION = timedelta(minutes=2)  # if a worker dies mid-poll, another can claim the watch after this
BATCH_SIZE = 20


def get_due_watches() -> QuerySet[Watch]:
    return Watch.objects.filter(ended_at=None, environment__archived_at=None, next_check_at__lte=Now())


@periodic_task("evaluate triggers", interval_seconds=2, due=[get_due_watches])
def poll_due_watches() -> int:
    """Poll the watches that are due, and return the number polled."""
    watch_ids = get_due_watches().order_by("next_check_at").values_list("pk", flat=True)
    return sum(process_each(watch_ids, poll_watch, limit=BATCH_SIZE, lease=CLAIM_DURATION))


def poll_watch(watch_id: UUID) -> bool:
    """Evaluate a playbook's triggers in one environment (a watch).

    Return whether the watch was polled, whatever the result. It is skipped if it is not due or another worker has it.
    """
    due = get_due_watches().select_related(
        "environment__service", "environment__live", "environment__organisation", "playbook__published", "person"
    )
    lease = claim(due.filter(pk=watch_id), "next_check_at", CLAIM_DURATION)
    if lease is None:
        return False
    watch = lease.row
    period = get_current_period(watch.environment, database_now())
    readings = {}
    for trigger in list_triggers(watch):
        readings[get_trigger_key(trigger)] = (trigger, _read_trigger(watch, trigger))
    if _store_readings(lease, readings, period):
        wake([watch.environment])  # after the transaction, because the loop locks its own row before the watch
    return True


def _read_trigger(watch: Watch, trigger: Trigger) -> MetricReading:
    """Read a trigger's metric. A failed reading keeps the stored history."""
    stored_history = watch.metric_histories.get(get_history_key(trigger))
    history = MetricHistory.from_json(stored_history) if stored_history else None
    reading = read_metric(watch.environment, trigger, history)
    return replace(reading, history=reading.history or history)


@transaction.atomic
def _store_readings(lease: Lease[Watch], readings: Mapping[str, tuple[Trigger, MetricReading]], period: Period) -> bool:
    """Evaluate each trigger against its new reading, store the states, and return whether one is or was met.

    Store nothing if another worker has taken over the poll, or monitoring has ended.
    """
    watch = lease.lock()
    if watch is None or watch.ended_at or watch.environment.archived_at:
        return False

    now = database_now()
    previous_states = {key: TriggerState.from_json(row) for key, row in watch.trigger_states.items()}
    states = {
        key: replace(evaluate_trigger(trigger, reading, previous_states.get(key), now), period=get_period_key(period))
        for key, (trigger, reading) in readings.items()
    }
    watch.trigger_states = {key: state.as_json() for key, state in states.items()}
    watch.metric_histories = {
        get_history_key(trigger): reading.history.as_json() for trigger, reading in readings.values() if reading.history
    }
    watch.checked_at = now
    watch.next_check_at = now + POLL_INTERVAL
    watch.save(update_fields=["trigger_states", "metric_histories", "checked_at", "next_check_at"])
    is_same_period = all(state.period == get_period_key(period) for state in previous_states.values())
    record_triggers(watch, [trigger for trigger, _ in readings.values()], now, is_recovery=is_same_period)
    return any(state.met for state in (*states.values(), *previous_states.values()))

"""Writes the conditions of the kind `trigger`: one for each met trigger that is not switched off."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import datetime, timedelta

from apps.core.clock import is_recent
from apps.deployments.models import Environment
from apps.detection.models import Watch
from apps.detection.monitors.measurement import DEFAULT_WINDOW_MINUTES
from apps.detection.monitors.trigger import OFF, TriggerState, get_period_key, get_trigger_key
from apps.health.conditions import Lapse, Sighting, TriggerFigures, record_conditions
from apps.health.models import Condition, ConditionKind
from apps.health.periods import PERIOD_FIELDS, PeriodKind, get_current_period
from apps.playbooks.definition import Trigger, TriggerLevel
from apps.playbooks.views import describe_trigger

MAX_SILENCE = timedelta(days=1)


def record_triggers(watch: Watch, triggers: Sequence[Trigger], at: datetime, *, is_recovery: bool = False) -> None:
    """Store which of the triggers are met. The caller holds the watch's lock."""
    sightings = [sighting for trigger in triggers if (sighting := _find_sighting(watch, trigger))]
    record_conditions(
        watch.environment, ConditionKind.TRIGGER, sightings, at, prefix=f"{watch.pk}:", is_recovery=is_recovery
    )


def _find_sighting(watch: Watch, trigger: Trigger) -> Sighting | None:
    key = get_trigger_key(trigger)
    state = TriggerState.from_json(watch.trigger_states[key]) if key in watch.trigger_states else None
    if state is None or watch.modes.get(key) == OFF:
        return None
    prefix = f"{watch.pk}:{key}:{state.period}:"
    if state.value is None:  # missing data is no recovery
        row = watch.environment.conditions.filter(subject__startswith=prefix, until=None).first()
        return Sighting(row.subject, row.since, row.figures, row.last_seen_at) if row else None
    if not state.met:
        return None
    period = get_current_period(watch.environment, state.at)
    window_start = state.at - timedelta(minutes=trigger.within_minutes or DEFAULT_WINDOW_MINUTES)
    figures = TriggerFigures(
        trigger.text or describe_trigger(trigger),
        state.period,
        state.value,
        trigger.above,
        is_warning=trigger.level is TriggerLevel.WARNING,
        counts_reports=trigger.signal.endswith("_reports"),
        covers_only_live_release=period.kind is PeriodKind.SERVING and period.start <= window_start,
    )
    since = state.breach_started_at or state.at
    return Sighting(f"{prefix}{since.timestamp():.0f}", since, asdict(figures), state.at)


def iter_outdated_readings(conditions: Sequence[Condition], now: datetime) -> Iterator[Lapse]:
    """Yield the triggers whose last reading is a day old, or is from before the release or its phase changed."""
    environments = Environment.objects.filter(pk__in={row.environment_id for row in conditions if row.is_open})
    periods = {row.pk: get_period_key(get_current_period(row, now)) for row in environments.only(*PERIOD_FIELDS)}
    for condition in conditions:
        is_other_period = (
            condition.is_open and TriggerFigures.from_condition(condition).period != periods[condition.environment_id]
        )
        if is_other_period or not is_recent(condition.last_seen_at, condition.until or now, MAX_SILENCE):
            yield Lapse(condition, condition.last_seen_at)

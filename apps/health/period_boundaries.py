"""Finds when a release started and stopped serving, and records a run's maintenance."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import PUBLIC_URL_SOURCE, SOURCE_HOST, SOURCE_PUBLIC_URL, Environment, LivePeriod
from apps.health.models import ConditionKind, ProbeRound, VerificationSample
from apps.health.periods import (
    MAINTENANCE_DETAIL,
    MAX_ROLLOUT_DURATION,
    MAX_START_UP_DURATION,
    PeriodKind,
    get_current_period,
)
from apps.health.samples import filter_measured

MAX_REGISTRATION_DELAY = timedelta(minutes=2)


def find_last_sighting(period: LivePeriod, replaced_at: datetime, *, is_restore: bool) -> datetime:
    """Return until when the live release is known to have served. Call it before the environment is changed.

    Without a host, a release that fails also stops reporting its version. If an earlier one is then restored
    (`is_restore`), the failures are taken to be the reason, and not a part of the switch.
    """
    environment = period.environment
    seen_at = environment.live_seen_at
    if environment.waiting_since:
        last_seen_at = environment.waiting_since
    elif seen_at and environment.live_source == SOURCE_HOST:
        last_seen_at = seen_at
    elif is_restore:
        last_seen_at = replaced_at
    elif seen_at and environment.live_source == SOURCE_PUBLIC_URL and replaced_at - seen_at <= MAX_ROLLOUT_DURATION:
        last_seen_at = seen_at
    else:
        last_seen_at = _find_final_outage(period, replaced_at) or replaced_at
    return max(period.started_at, min(last_seen_at, replaced_at))


def _find_final_outage(period: LivePeriod, replaced_at: datetime) -> datetime | None:
    """Return when requests began to fail, if that was shortly before the next release was registered."""
    since = max(period.started_at, replaced_at - MAX_REGISTRATION_DELAY)
    results = _fetch_results(period.environment_id, period.pk, since, replaced_at)
    failure_times = {at for at, failures in results if failures}
    last_success_at = max({at for at, _ in results} - failure_times, default=replaced_at)
    return min((at for at in failure_times if at > last_success_at), default=None)


@compiled_query
def _fetch_results(
    environment_id: UUID, period_id: UUID, since: datetime, until: datetime
) -> QuerySet[ProbeRound, tuple[datetime, int]]:
    rounds = filter_measured(since, until).filter(environment=environment_id)
    samples = VerificationSample.objects.filter(
        observation__live_period=period_id,
        source=PUBLIC_URL_SOURCE,
        is_baseline=False,
        requests__gt=0,
        measured_at__gte=since,
        measured_at__lte=until,
    )
    return rounds.values_list("at", "failures").union(samples.values_list("measured_at", "failures"))


def record_start_ups(unsaved_rounds: Sequence[ProbeRound]) -> None:
    """Start a new release's serving period at its first successful request, if every request before that failed."""
    start_times = {}
    for probe_round in unsaved_rounds:
        period = get_current_period(probe_round.environment, probe_round.at)
        is_new = period.kind is PeriodKind.SERVING and probe_round.at - period.start <= MAX_START_UP_DURATION
        if is_new and probe_round.failures < probe_round.requests:
            start_times[probe_round.environment_id] = period.start
    if not start_times:
        return
    earlier_rounds = defaultdict(list)
    for row in filter_measured(min(start_times.values())).filter(environment__in=list(start_times)):
        if row.at >= start_times[row.environment_id]:
            earlier_rounds[row.environment_id].append(row)
    for probe_round in unsaved_rounds:
        earlier = earlier_rounds[probe_round.environment_id]
        if earlier and all(row.failures == row.requests for row in earlier):
            _start_serving(probe_round)


@transaction.atomic
def _start_serving(probe_round: ProbeRound) -> None:
    environment = probe_round.environment
    unchanged = Environment.objects.filter(pk=environment.pk, live_since=environment.live_since, waiting_since=None)
    updated_count = unchanged.update(serving_since=probe_round.at)
    if updated_count:
        periods = environment.live_periods.filter(ended_at=None)
        if environment.maintenance_started_at:  # a release that served before the maintenance did not start late
            periods = periods.filter(started_at__gte=environment.maintenance_started_at)
        periods.update(serving_since=probe_round.at)
        probe_round.live_since = probe_round.at


def start_maintenance(environment: Environment, since: datetime, now: datetime) -> None:
    """Stop counting the synthetic checks from `since`. Idempotent. The caller holds the environment's lock."""
    if not environment.is_under_maintenance:
        is_resumed = environment.maintenance_ended_at is not None and environment.maintenance_ended_at > since
        # What was measured while the run had stopped remains an outage.
        environment.maintenance_started_at, environment.maintenance_ended_at = now if is_resumed else since, None
        environment.save(update_fields=["maintenance_started_at", "maintenance_ended_at"])
    _discard_maintenance_rounds(environment)


def end_maintenance(environment: Environment, now: datetime) -> None:
    """Measure the environment afresh from `now`. Idempotent. The caller holds its lock."""
    if environment.is_under_maintenance:
        _discard_maintenance_rounds(environment)
        environment.maintenance_ended_at = now
        environment.save(update_fields=["maintenance_ended_at"])


def _discard_maintenance_rounds(environment: Environment) -> None:
    """Correct the rounds that began before the maintenance was recorded, and the conditions that they opened."""
    rounds = environment.probe_rounds.filter(at__gte=environment.maintenance_started_at).exclude(responses={})
    rounds.update(requests=0, failures=0, slowest_ms=None, paths={}, responses={}, detail=MAINTENANCE_DETAIL)
    environment.conditions.filter(kind=ConditionKind.CHECKS, since__gte=environment.maintenance_started_at).delete()

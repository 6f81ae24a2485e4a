"""Measures again the latencies and metrics in which verification found a regression.

They have no threshold otherwise, so a release or rollback target that is still slow would look healthy.
"""

from __future__ import annotations

import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from statistics import median
from typing import Any
from uuid import UUID

from django.db.models import F, FloatField, Max, Q, QuerySet

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import PUBLIC_URL_SOURCE, Environment
from apps.health import statistics
from apps.health.models import (
    HOST_SOURCE,
    SMOKE_TEST_SOURCE,
    ReleaseObservation,
    SampleProblem,
    SmokeTestState,
    VerificationSample,
)
from apps.health.periods import PeriodKind, get_current_period, get_current_periods
from apps.health.run_outcome import RegressionChange
from apps.health.samples import MAX_WINDOW, MIN_RECOVERY_TIME, SeriesKey, filter_measured, group_by_series, to_samples
from apps.health.samples.readings import is_stale
from apps.health.samples.rounds import Median
from apps.health.signals import format_percent
from apps.health.smoke_tests import filter_smoke_tests, select_results
from apps.health.status import Measurement
from apps.health.symptoms import SymptomKind, list_symptoms, parse_symptoms
from apps.health.window import MAX_READING_MINUTES

LATENCY_ROUNDS = 5  # the current latency is their median
MAX_READING_AGE = timedelta(minutes=2 * MAX_READING_MINUTES)
HAS_FIGURES = Q(problem__in=[SampleProblem.NONE, SampleProblem.INCOMPLETE]) & ~Q(source=HOST_SOURCE)


@dataclass(frozen=True)
class Regression:
    """A latency or, without `baseline_ms`, an error rate that was above `threshold` when it was observed."""

    environment: Environment
    key: SeriesKey
    value: float
    threshold: float
    observed_at: datetime
    baseline_ms: float | None = None

    def measure(self, samples: Sequence[VerificationSample], now: datetime) -> Measurement:
        """Return the value in the series' latest samples or, without any, the observed value as a stale one."""
        is_url = self.key.source == PUBLIC_URL_SOURCE
        if self.baseline_ms is None:
            rates = [(row, 100 * row.failures / row.requests) for row in samples if row.requests]
            # One or two failures in a small sample show neither a breach nor a recovery.
            values = {
                row.measured_at: rate
                for row, rate in rates
                if rate <= self.threshold or row.failures >= statistics.MIN_FAILURES
            }
        else:
            values = {row.measured_at: row.latency_ms for row in samples if row.latency_ms is not None}
        if not values:
            return Measurement(self.value, self.threshold, self._describe(self.value), self.observed_at, stale=True)
        times = sorted(values, reverse=True)[: LATENCY_ROUNDS if is_url else 1]
        value = median(values[at] for at in times)
        stale = is_stale(self.environment, times[0], now) if is_url else now - times[0] > MAX_READING_AGE
        return Measurement(value, self.threshold, self._describe(value), times[0], stale)

    @property
    def _location(self) -> str:
        return f"on {self.key.path}" if self.key.path else f"in the {self.key.source} connection"

    def _describe(self, value: float) -> str:
        where = self._location
        if self.baseline_ms is None:
            return f"{format_percent(value)} error rate {where} (threshold {self.threshold:g}%)"
        return f"{value:,.0f} ms latency {where} (normally {self.baseline_ms:,.0f} ms)"


def measure_regressions(
    environment_by_observation: Mapping[UUID, Environment], now: datetime
) -> Iterator[tuple[UUID, Measurement]]:
    """Yield an environment ID and the current measurement for each regression in the observations."""
    regressions = list(_iter_regressions(environment_by_observation))
    if not regressions:
        return
    samples = _load_live_samples(list({row.environment for row in regressions}), now)
    for regression in regressions:
        series = group_by_series(samples[regression.environment.pk]).get(regression.key, [])
        yield regression.environment.pk, regression.measure(series, now)


def compare_regressions(
    observation: ReleaseObservation, environment: Environment, now: datetime
) -> tuple[RegressionChange, ...]:
    """Pair each of the observation's regressions with its current value, if the live release has one."""
    series = group_by_series(_load_live_samples([environment], now)[environment.pk])
    changes = []
    for row in _iter_regressions({observation.pk: environment}):
        current = row.measure(series.get(row.key, []), now)
        if not current.stale:
            is_latency = row.baseline_ms is not None
            changes.append(RegressionChange(row.key.source, row.key.path, is_latency, row.value, current.value))
    return tuple(changes)


def have_symptoms_ended(observation: ReleaseObservation, environment: Environment, now: datetime) -> bool | None:
    """Return whether the live release has been measured without the observation's symptoms.

    Return None if there are none, or if one cannot be measured again here, such as lost traffic.
    """
    sources = [symptom.source for symptom in list_symptoms(observation)]
    if SMOKE_TEST_SOURCE in sources:
        return _has_passed_smoke_test(environment, list_symptoms(observation)[0].path) or None
    measurements = [row for _, row in measure_regressions({observation.pk: environment}, now)]
    if not sources or len(measurements) < sum(source != HOST_SOURCE for source in sources):
        return None
    if HOST_SOURCE in sources and not _are_processes_stable(environment, now):
        return False
    return all(row.is_within_threshold and not row.stale for row in measurements)


def _has_passed_smoke_test(environment: Environment, name: str) -> bool:
    results = select_results(list(filter_smoke_tests(environment.live_id).filter(live_period__ended_at=None)))
    return name in results and results[name].state == SmokeTestState.PASSED


def _are_processes_stable(environment: Environment, now: datetime) -> bool:
    host = environment.host_state
    if not host.reports_processes or not host.is_current(now) or host.recent_restarts or host.crashing_processes:
        return False
    return not host.predates(get_current_period(environment, now).start + MIN_RECOVERY_TIME)


def _iter_regressions(environment_by_observation: Mapping[UUID, Environment]) -> Iterator[Regression]:
    """Yield the stored symptoms with their figures, except errors of the public URL, which are always measured."""
    if not environment_by_observation:
        return
    for pk, symptoms, source, path, at, observed_ms in _fetch_series_figures(list(environment_by_observation)):
        environment, key = environment_by_observation[pk], SeriesKey(source, path)
        symptom = next((row for row in parse_symptoms(symptoms) if row.key == key), None)
        if symptom is None:
            continue
        if symptom.kind is SymptomKind.ERRORS and source != PUBLIC_URL_SOURCE:
            yield Regression(environment, key, symptom.error_percent, environment.error_threshold_percent, at)
        elif symptom.kind is SymptomKind.LATENCY and observed_ms is not None:
            baseline_ms = symptom.baseline_latency_ms
            midpoint_ms = math.sqrt(baseline_ms * observed_ms)
            max_ms = max(statistics.get_latency_limit(baseline_ms), midpoint_ms)
            yield Regression(environment, key, observed_ms, max_ms, at, baseline_ms)


@compiled_query
def _fetch_series_figures(observation_ids: list[UUID]) -> QuerySet[VerificationSample, Any]:
    samples = VerificationSample.objects.filter(
        HAS_FIGURES, match_ids("observation", observation_ids), is_baseline=False
    )
    rows = samples.values_list("observation", "observation__symptoms", "source", "path").annotate(
        observed_at=Max("measured_at"), observed_ms=Median("latency_ms", output_field=FloatField())
    )
    return rows.order_by("source", "path")


def _load_live_samples(environments: Sequence[Environment], now: datetime) -> dict[UUID, list[VerificationSample]]:
    """Return the recent synthetic checks, and the connections' readings, of each release that is serving."""
    periods = get_current_periods(environments, now)
    serving_ids = [pk for pk, period in periods.items() if period.kind is PeriodKind.SERVING]
    samples: dict[UUID, list[VerificationSample]] = defaultdict(list)
    interval = timedelta(seconds=max(row.monitoring.interval_seconds for row in environments))
    for row in filter_measured(now - MAX_WINDOW - interval).filter(environment__in=serving_ids):
        if row.at >= periods[row.environment_id].start:
            samples[row.environment_id] += to_samples([row])
    readings = VerificationSample.objects.filter(
        HAS_FIGURES & ~Q(source=PUBLIC_URL_SOURCE),
        is_baseline=False,
        observation__live_period__environment__in=serving_ids,
        observation__live_period__ended_at=None,
    )
    for reading in readings.annotate(environment_id=F("observation__live_period__environment")):
        samples[reading.environment_id].append(reading)
    return samples

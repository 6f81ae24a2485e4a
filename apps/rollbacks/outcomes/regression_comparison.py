"""Compares the regressions that verification found before and after a rollback, such as in latency or a metric."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from statistics import median_high

from django.db.models import Q

from apps.deployments.models import VerificationState
from apps.health.models import SMOKE_TEST_SOURCE, ReleaseObservation, VerificationSample
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.health.samples import SeriesKey, count_latest_errors
from apps.health.statistics import Trend, find_error_trend, find_latency_trend
from apps.health.symptoms import SymptomKind, list_symptoms
from apps.releases.verification import list_judged_series

IS_CONCLUSIVE = Q(found_regression=True) | Q(state=VerificationState.VERIFIED)


def judge_regressions(
    outcome: RunOutcome, before: ReleaseObservation, after: ReleaseObservation, version: str
) -> RunOutcome:
    """Refine an unknown outcome, where verification found a regression in the target too."""
    symptoms_before = {(row.key, row.kind) for row in list_symptoms(before)}
    symptoms_after = {(row.key, row.kind) for row in list_symptoms(after)}
    if not symptoms_before <= symptoms_after:
        return replace(outcome, reason=f"Verification found a different regression on {version}.")
    if any(key.source == SMOKE_TEST_SOURCE for key, _ in symptoms_before):  # exit codes do not identify a fault
        return replace(outcome, reason=f"The smoke test failed on {version} too.")
    earlier, later = _load_measurements(before), _load_measurements(after)
    trends = {_find_trend(kind, earlier.get(key, []), later.get(key, [])) for key, kind in symptoms_before}
    if trends == {Trend.SIMILAR}:
        verdict, ending = OutcomeVerdict.SAME, ""
    elif Trend.HIGHER in trends and Trend.LOWER not in trends:
        verdict, ending = OutcomeVerdict.WORSE, ", and it was significantly larger"
    elif trends <= {Trend.LOWER, Trend.SIMILAR} and symptoms_before == symptoms_after:
        verdict, ending = OutcomeVerdict.BETTER, ", but it was significantly smaller"
    else:  # latencies and error rates cannot be weighed against each other
        verdict, ending = OutcomeVerdict.UNKNOWN, ", but could not tell whether it was larger or smaller"
    reason = f"Verification found the same regression on {version}{ending}."
    return replace(outcome, verdict=verdict, reason=reason, has_regression=True)


def _load_measurements(observation: ReleaseObservation) -> dict[SeriesKey, list[VerificationSample]]:
    samples = list(observation.samples.filter(is_baseline=False).order_by("measured_at"))
    return {series.key: series.measurements for series in list_judged_series(observation, samples)}


def _find_trend(kind: SymptomKind, before: Sequence[VerificationSample], after: Sequence[VerificationSample]) -> Trend:
    if kind is SymptomKind.ERRORS:
        return find_error_trend(count_latest_errors(before), count_latest_errors(after))
    if kind is SymptomKind.LATENCY:
        return find_latency_trend(
            [sample.latency_ms for sample in before if sample.latency_ms is not None],
            [sample.latency_ms for sample in after if sample.latency_ms is not None],
            cpu_load=max(median_high([sample.cpu_load for sample in series] or [0.0]) for series in (before, after)),
        )
    return Trend.SIMILAR  # a crash loop or lost traffic has no size to compare

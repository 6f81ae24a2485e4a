"""The statistical tests behind release verification. The reference values were computed with SciPy 1.17.1."""

import random

import pytest

from apps.health import statistics
from apps.health.statistics import ErrorCounts, Outcome, compare_errors, compare_series

BASELINE_MS = [100 + index % 7 for index in range(360)]


def compare_latency(observed, baseline=BASELINE_MS, progress=1.0):
    minimum = statistics.MIN_LATENCY_INCREASE_MS
    return compare_series(observed, baseline, min_increase=minimum, progress=progress).outcome


@pytest.mark.parametrize(
    ("observed", "baseline", "p_value"),
    [
        ([19, 22, 16, 29, 24], [20, 11, 17, 12], 0.05555555555555555),
        ([3, 3, 4, 5, 5, 2], [1, 2, 2, 3, 3, 3, 1, 4], 0.046620046620046623),
        ([0, 0, 1, 1], [0] * 6, 0.13333333333333333),
        ([7] * 6, [7] * 12, 1),
    ],
)
def test_mann_whitney_matches_reference(observed, baseline, p_value):
    assert statistics.compute_mann_whitney_p(observed, baseline) == pytest.approx(p_value)


@pytest.mark.parametrize(
    ("failures", "requests", "p_value"),
    [(3, 12, 0.01956826199715), (12, 180, 0.19194927587809), (2, 180, 0.99897588570686), (50_400, 10**6, 0.0335193714)],
)
def test_binomial_test_matches_reference(failures, requests, p_value):
    assert statistics.compute_binomial_p(failures, requests, 0.05) == pytest.approx(p_value)


@pytest.mark.parametrize(
    ("observed", "baseline", "p_value"),
    [
        (ErrorCounts(180, 6), ErrorCounts(360, 0), 0.0012966174532314575),
        (ErrorCounts(12, 4), ErrorCounts(360, 3), 2.0933711648964355e-05),
        (ErrorCounts(180, 1), ErrorCounts(360, 9), 0.9833765174074958),
        (ErrorCounts(100_000, 130), ErrorCounts(200_000, 200), 0.012082076785456228),
        (ErrorCounts(12, 12), ErrorCounts(0, 0), 1),
    ],
)
def test_fisher_test_matches_reference(observed, baseline, p_value):
    assert statistics.compute_fisher_p(observed, baseline) == pytest.approx(p_value)


@pytest.mark.parametrize(
    ("requests", "failures", "percent"),
    [(12, 0, 22.092219194555586), (299, 0, 0.9969146792899268), (180, 4, 5.012830728666798), (5, 5, 100), (0, 0, 100)],
)
def test_upper_bound_matches_reference(requests, failures, percent):
    assert statistics.compute_upper_bound_percent(ErrorCounts(requests, failures)) == pytest.approx(percent)


@pytest.mark.parametrize(
    ("observed", "baseline", "outcome"),
    [
        ([210] * 12, BASELINE_MS, Outcome.REGRESSION),
        ([140] * 180, BASELINE_MS, Outcome.NO_REGRESSION),
        ([20] * 180, BASELINE_MS, Outcome.NO_REGRESSION),
        ([4] * 180, [2] * 360, Outcome.NO_REGRESSION),
        ([60] * 180, [0] * 360, Outcome.REGRESSION),
        ([5000] * 30 + [103] * 150, BASELINE_MS, Outcome.NO_REGRESSION),
        ([], BASELINE_MS, Outcome.INSUFFICIENT_DATA),
        ([900] * 2, BASELINE_MS, Outcome.INSUFFICIENT_DATA),
        ([900] * 180, [], Outcome.INSUFFICIENT_DATA),
        ([900] * 3, [100] * 3, Outcome.INSUFFICIENT_DATA),
    ],
)
def test_series_regression_needs_significance_and_effect_size(observed, baseline, outcome):
    assert compare_latency(observed, baseline) is outcome


def test_early_look_at_series_needs_half_the_window_and_a_larger_effect():
    assert compare_latency([900] * 60, progress=1 / 3) is Outcome.INSUFFICIENT_DATA
    assert compare_latency([210] * 90, progress=0.5) is Outcome.INSUFFICIENT_DATA
    assert compare_latency([900] * 90, progress=0.5) is Outcome.REGRESSION


@pytest.mark.parametrize(
    ("observed", "baseline", "progress", "outcome"),
    [
        ([210] * 14, BASELINE_MS, 1, Outcome.REGRESSION),
        ([210] * 4, [100] * 4, 1, Outcome.REGRESSION),
        ([165] * 14, BASELINE_MS, 1, Outcome.INSUFFICIENT_DATA),
        ([140] * 14, BASELINE_MS, 1, Outcome.NO_REGRESSION),
        ([900] * 12, BASELINE_MS, 0.9, Outcome.INSUFFICIENT_DATA),
    ],
)
def test_old_baseline_needs_stronger_evidence(observed, baseline, progress, outcome):
    comparison = compare_series(observed, baseline, min_increase=50, progress=progress, is_baseline_recent=False)

    assert comparison.outcome is outcome


def test_repeating_samples_does_not_change_the_p_value():
    generator = random.Random(1)
    for _ in range(50):
        observed = [generator.randint(1, 12) for _ in range(6)]
        baseline = [generator.randint(0, 9) for _ in range(12)]
        dense_observed = [value for value in observed for _ in range(30)]
        dense_baseline = [value for value in baseline for _ in range(30)]

        comparison = compare_series(dense_observed, dense_baseline, min_increase=0)

        assert comparison.p_value == statistics.compute_mann_whitney_p(observed, baseline)


def test_mann_whitney_keeps_its_level_with_ties():
    generator = random.Random(2)
    samples = [[generator.randint(0, 3) for _ in range(18)] for _ in range(500)]

    p_values = [statistics.compute_mann_whitney_p(sample[:6], sample[6:]) for sample in samples]

    assert 0 < sum(p_value <= 0.05 for p_value in p_values) <= 0.05 * len(samples)


@pytest.mark.parametrize(
    ("observed", "baseline", "outcome"),
    [
        (ErrorCounts(0, 0), None, Outcome.INSUFFICIENT_DATA),
        (ErrorCounts(19, 0), None, Outcome.INSUFFICIENT_DATA),
        (ErrorCounts(20, 0), None, Outcome.NO_REGRESSION),
        (ErrorCounts(12, 1), ErrorCounts(360, 0), Outcome.INSUFFICIENT_DATA),
        (ErrorCounts(12, 6), None, Outcome.REGRESSION),
        (ErrorCounts(180, 2), ErrorCounts(100_000, 0), Outcome.NO_REGRESSION),
        (ErrorCounts(180, 6), ErrorCounts(360, 0), Outcome.REGRESSION),
        (ErrorCounts(180, 60), ErrorCounts(360, 300), Outcome.REGRESSION),
        (ErrorCounts(10**6, 2000), ErrorCounts(10**6, 1000), Outcome.NO_REGRESSION),
    ],
)
def test_errors_are_compared_with_threshold_and_baseline(observed, baseline, outcome):
    assert compare_errors(observed, baseline, threshold_percent=5).outcome is outcome


def test_failures_of_one_round_count_once():
    one_outage = ErrorCounts(requests=60, failures=10, failed_rounds=1)
    one_broken_path = ErrorCounts(requests=60, failures=10, failed_rounds=10)

    assert compare_errors(one_outage, None, threshold_percent=5).outcome is Outcome.INSUFFICIENT_DATA
    assert compare_errors(one_broken_path, None, threshold_percent=5).outcome is Outcome.REGRESSION


def test_early_look_finds_an_outage_and_never_passes():
    outage = compare_errors(ErrorCounts(3, 3), None, threshold_percent=5, progress=0.02)
    healthy = compare_errors(ErrorCounts(170, 0), None, threshold_percent=5, progress=0.95)

    assert outage.outcome is Outcome.REGRESSION
    assert outage.exceeds_threshold
    assert healthy.outcome is Outcome.INSUFFICIENT_DATA


def fails_at_any_look(generator, rate):
    baseline = ErrorCounts(360, sum(generator.random() < rate for _ in range(360)))
    failures = 0
    for requests in range(1, 181):
        failures += generator.random() < rate
        observed = ErrorCounts(requests, failures)
        if (
            compare_errors(observed, baseline, threshold_percent=5, progress=requests / 180).outcome
            is Outcome.REGRESSION
        ):
            return True
    return False


@pytest.mark.parametrize("rate", [0.005, 0.02, 0.04])
def test_looking_after_every_request_keeps_false_alarms_below_two_percent(rate):
    generator = random.Random(3)

    assert sum(fails_at_any_look(generator, rate) for _ in range(500)) <= 10


def test_impossible_counts_are_rejected():
    with pytest.raises(ValueError, match="3 of 2"):
        ErrorCounts(requests=2, failures=3)

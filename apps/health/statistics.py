"""Decides whether a release's measurements are worse than a threshold or a baseline. Pure functions.

A regression needs both a significant one-sided exact test and a minimum effect size. `progress` is the elapsed fraction
of the observation window. Below 1 the call is an early look, which uses a stricter significance level and never returns
`NO_REGRESSION`. After changing a constant, run `tests/benchmarks/release_verification.py`.
"""

from __future__ import annotations

import math
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import lru_cache
from itertools import pairwise
from statistics import median

FINAL = 1.0  # the `progress` of the look that ends the window

OBSERVED_BATCHES = 6  # in a complete window
BASELINE_BATCHES = 12
MIN_BATCHES = 3
MIN_LATENCY_INCREASE_MS = 50.0
MIN_BUSY_LOAD = 0.9  # runnable tasks per core
MAX_BUSY_LOAD = 3.0  # limits the allowance to six times the baseline
SCHEDULING_DELAY_MS = 10.0  # for each competing task

# Without a failure, the 95% upper bound on the error rate of n requests is about 3 / n (the rule of three).
MAX_UPPER_BOUND_FACTOR = 5  # a pass needs enough requests to bring that bound within this multiple of the threshold
MIN_REQUESTS_RANGE = (20, 100)
MIN_FAILURES = 3
MIN_ERROR_INCREASE_PERCENT = 1.0  # percentage points
LARGE_ERROR_INCREASE_PERCENT = 20.0  # percentage points; a rate above 67% cannot grow by the usual ratio
CONFIDENCE = 0.95  # of the upper bound on an error rate
BISECTION_STEPS = 40


class Outcome(StrEnum):
    """The result of one comparison."""

    REGRESSION = "regression"
    NO_REGRESSION = "no_regression"
    INSUFFICIENT_DATA = "insufficient_data"


class Trend(StrEnum):
    """The result of a comparison in both directions."""

    HIGHER = "higher"
    LOWER = "lower"
    SIMILAR = "similar"
    UNCLEAR = "unclear"  # the difference is large, but may be sampling noise


@dataclass(frozen=True)
class Criteria:
    """The significance level, and the ratio to the baseline that a regression must exceed."""

    significance_level: float
    min_ratio: float


FINAL_SERIES_CRITERIA = Criteria(significance_level=0.02, min_ratio=1.5)
EARLY_SERIES_CRITERIA = Criteria(significance_level=0.0025, min_ratio=3.0)
OLD_BASELINE_CRITERIA = Criteria(significance_level=0.004, min_ratio=1.8)
FINAL_ERROR_CRITERIA = Criteria(significance_level=0.01, min_ratio=1.5)
EARLY_ERROR_CRITERIA = Criteria(significance_level=0.001, min_ratio=3.0)  # the Haybittle-Peto boundary


@dataclass(frozen=True)
class Effect:
    """An observed value, its baseline, and the smallest difference that matters."""

    value: float
    baseline: float
    min_increase: float

    def meets(self, criteria: Criteria) -> bool:
        """Return True if the increase is large enough in both relative and absolute terms."""
        return self.value > self.baseline * criteria.min_ratio and self.value - self.baseline >= self.min_increase


@dataclass(frozen=True)
class SeriesComparison:
    """The outcome for a series and its summary statistics. The median of an empty series is None.

    `looks_higher` means that the difference is large enough for a regression, which the test could not confirm.
    """

    outcome: Outcome
    observed_count: int
    observed_median: float | None
    baseline_median: float | None
    p_value: float | None = None
    looks_higher: bool = False


@dataclass(frozen=True)
class ErrorCounts:
    """Requests and how many of them failed. Set `failed_rounds` if the requests were sent in rounds."""

    requests: int
    failures: int
    failed_rounds: int | None = None

    def __post_init__(self) -> None:
        if not 0 <= self.failures <= self.requests:
            raise ValueError(f"{self.failures} of {self.requests} requests cannot have failed.")

    @property
    def percent(self) -> float:
        """The error rate, 0 to 100."""
        return 100 * self.failures / self.requests if self.requests else 0.0


@dataclass(frozen=True)
class ErrorComparison:
    """The outcome for error counts, and whether the threshold's test found a regression."""

    outcome: Outcome
    exceeds_threshold: bool


def compare_series(
    observed: Sequence[float],
    baseline: Sequence[float],
    *,
    min_increase: float,
    progress: float = FINAL,
    is_baseline_recent: bool = True,
) -> SeriesComparison:
    """Test whether `observed` is higher than `baseline`. Both are in time order; `min_increase` is in their unit.

    Consecutive samples are correlated, so the test runs on the medians of batches, which a short spike cannot dominate.
    `progress` is the elapsed fraction of the observation window. Before its end, only a regression can be concluded.
    """
    is_final = progress >= FINAL
    criteria = FINAL_SERIES_CRITERIA if is_final else EARLY_SERIES_CRITERIA
    elapsed_batches = math.floor(OBSERVED_BATCHES * min(progress, FINAL))
    observed_batches = _compute_batch_medians(observed, elapsed_batches)
    baseline_batches = _compute_batch_medians(baseline, BASELINE_BATCHES)
    # The lowest p-value that the test can produce with this many batches.
    smallest_p_value = _get_smallest_p_value(len(observed_batches), len(baseline_batches))

    outcome = Outcome.INSUFFICIENT_DATA
    p_value = None
    effect = Effect(median(observed), median(baseline), min_increase) if observed and baseline else None
    has_enough_batches = smallest_p_value <= criteria.significance_level
    # An old baseline also differs by load and time of day, so it requires the whole window and stricter criteria.
    may_decide_now = is_final or is_baseline_recent
    if effect and has_enough_batches and may_decide_now:
        p_value = compute_mann_whitney_p(observed_batches, baseline_batches)
        is_significant = effect.meets(criteria) and p_value <= criteria.significance_level
        if is_significant and (is_baseline_recent or _meets_old_baseline_criteria(effect, p_value, smallest_p_value)):
            outcome = Outcome.REGRESSION
        elif is_significant:
            outcome = Outcome.INSUFFICIENT_DATA  # higher, but the baseline's age could explain that
        elif is_final:
            outcome = Outcome.NO_REGRESSION
    return SeriesComparison(
        outcome=outcome,
        observed_count=len(observed),
        observed_median=median(observed) if observed else None,
        baseline_median=median(baseline) if baseline else None,
        p_value=p_value,
        looks_higher=outcome is Outcome.INSUFFICIENT_DATA
        and effect is not None
        and effect.meets(FINAL_SERIES_CRITERIA),
    )


def get_latency_limit(baseline_ms: float, cpu_load: float = 0.0) -> float:
    """Return the highest latency that is no regression. A process that shares its core with n tasks gets 1/(n + 1)."""
    load = min(cpu_load, MAX_BUSY_LOAD) if cpu_load >= MIN_BUSY_LOAD else 0
    return max(
        baseline_ms * FINAL_SERIES_CRITERIA.min_ratio * (1 + load),
        baseline_ms + MIN_LATENCY_INCREASE_MS + SCHEDULING_DELAY_MS * load,
    )


def _meets_old_baseline_criteria(effect: Effect, p_value: float, smallest_p_value: float) -> bool:
    # A short series cannot reach this strict significance level, so accept the lowest p-value that it can reach.
    significance_level = max(OLD_BASELINE_CRITERIA.significance_level, smallest_p_value)
    return effect.meets(OLD_BASELINE_CRITERIA) and p_value <= significance_level


def compare_errors(
    observed: ErrorCounts, baseline: ErrorCounts | None, *, threshold_percent: float, progress: float = FINAL
) -> ErrorComparison:
    """Test the error rate against the threshold (binomial test) and the baseline (Fisher's exact test).

    `progress` is the elapsed fraction of the observation window. A pass requires the whole window and a rate within
    the threshold. A higher rate that is not statistically significant counts as insufficient data.
    """
    is_final = progress >= FINAL
    criteria = FINAL_ERROR_CRITERIA if is_final else EARLY_ERROR_CRITERIA
    exceeds_threshold = _exceeds_threshold(observed, threshold_percent, criteria)
    exceeds_baseline = baseline is not None and _exceeds_baseline(observed, baseline, criteria)
    if exceeds_threshold or exceeds_baseline:
        outcome = Outcome.REGRESSION
    elif (
        is_final and observed.requests >= get_min_requests(threshold_percent) and observed.percent <= threshold_percent
    ):
        outcome = Outcome.NO_REGRESSION
    else:
        outcome = Outcome.INSUFFICIENT_DATA
    return ErrorComparison(outcome, exceeds_threshold)


def find_error_trend(before: ErrorCounts, after: ErrorCounts) -> Trend:
    """Compare two error rates, either of which may be above the threshold."""
    if not before.requests or not after.requests:
        return Trend.UNCLEAR
    low, high = sorted((before.percent, after.percent))
    is_multiple = Effect(high, low, MIN_ERROR_INCREASE_PERCENT).meets(FINAL_ERROR_CRITERIA)
    if not is_multiple and high - low < LARGE_ERROR_INCREASE_PERCENT:
        return Trend.SIMILAR
    if compute_difference_p(before, after) > FINAL_ERROR_CRITERIA.significance_level:
        return Trend.UNCLEAR
    return Trend.HIGHER if after.percent > before.percent else Trend.LOWER


def find_latency_trend(before: Sequence[float], after: Sequence[float], cpu_load: float = 0.0) -> Trend:
    """Compare two series of latencies, each in time order."""
    if not before or not after:
        return Trend.UNCLEAR
    is_higher = median(after) > median(before)
    low, high = (before, after) if is_higher else (after, before)
    if median(high) <= get_latency_limit(median(low)):
        return Trend.SIMILAR
    min_increase = get_latency_limit(median(low), cpu_load) - median(low)
    if compare_series(high, low, min_increase=min_increase).outcome is not Outcome.REGRESSION:
        return Trend.UNCLEAR
    return Trend.HIGHER if is_higher else Trend.LOWER


def compute_difference_p(first: ErrorCounts, second: ErrorCounts) -> float:
    """Return Fisher's one-sided p-value for whichever error rate is higher. A failed round counts as one failure."""
    low, high = sorted((first, second), key=lambda counts: counts.percent)
    return compute_fisher_p(_to_independent_counts(high), _to_independent_counts(low))


def get_min_requests(threshold_percent: float) -> int:
    """Return how many requests a pass needs."""
    low, high = MIN_REQUESTS_RANGE
    if threshold_percent <= 0:
        return high
    return min(max(math.ceil(300 / (MAX_UPPER_BOUND_FACTOR * threshold_percent)), low), high)


def compute_upper_bound_percent(counts: ErrorCounts) -> float:
    """Return the one-sided 95% Clopper-Pearson upper bound on the error rate, assuming independent requests."""
    # Bisect for the rate at which more failures than observed would occur with probability CONFIDENCE.
    low, high = 0.0, 1.0
    for _ in range(BISECTION_STEPS):
        rate = (low + high) / 2
        if compute_binomial_p(counts.failures + 1, counts.requests, rate) < CONFIDENCE:
            low = rate
        else:
            high = rate
    return 100 * high


def compute_mann_whitney_p(observed: Sequence[float], baseline: Sequence[float]) -> float:
    """Return the exact one-sided p-value for `observed` being higher, with midranks for ties. For short series."""
    pooled = sorted([*observed, *baseline])
    # Tied values share their average rank, which may be fractional. Doubling keeps integers and the same p-value.
    doubled_ranks = {value: bisect_left(pooled, value) + bisect_right(pooled, value) for value in pooled}
    observed_sum = sum(doubled_ranks[value] for value in observed)
    pooled_ranks = tuple(doubled_ranks[value] for value in pooled)
    distribution = _count_rank_sums(pooled_ranks, subset_size=len(observed))
    extreme_count = sum(count for rank_sum, count in distribution.items() if rank_sum >= observed_sum)
    return extreme_count / distribution.total()


def compute_binomial_p(failures: int, requests: int, rate: float) -> float:
    """Return the probability of at least `failures` failures if each request fails with probability `rate`."""
    if rate <= 0:
        return 1.0 if failures == 0 else 0.0
    if rate >= 1:
        return 1.0 if failures <= requests else 0.0

    def log_probability(count: int) -> float:
        return _log_comb(requests, count) + count * math.log(rate) + (requests - count) * math.log1p(-rate)

    return _sum_upper_tail(log_probability, failures, mean=requests * rate, support=range(requests + 1))


def compute_fisher_p(observed: ErrorCounts, baseline: ErrorCounts) -> float:
    """Return the one-sided p-value of Fisher's exact test for `observed` having the higher error rate."""
    requests = observed.requests + baseline.requests
    failures = observed.failures + baseline.failures
    if not failures:
        return 1.0

    def log_probability(count: int) -> float:
        """Return the hypergeometric log probability that `count` of all the failures are in `observed`."""
        log_tables = _log_comb(observed.requests, count) + _log_comb(baseline.requests, failures - count)
        return log_tables - _log_comb(requests, failures)

    min_count = max(0, failures - baseline.requests)
    max_count = min(failures, observed.requests)
    support = range(min_count, max_count + 1)
    mean = failures * observed.requests / requests
    return _sum_upper_tail(log_probability, observed.failures, mean=mean, support=support)


def _exceeds_threshold(observed: ErrorCounts, threshold_percent: float, criteria: Criteria) -> bool:
    counts = _to_independent_counts(observed)
    if counts.failures < MIN_FAILURES:
        return False
    return compute_binomial_p(counts.failures, counts.requests, threshold_percent / 100) <= criteria.significance_level


def _exceeds_baseline(observed: ErrorCounts, baseline: ErrorCounts, criteria: Criteria) -> bool:
    """Return True if the error rate is higher than the baseline's by a large and significant margin."""
    # One fault can fail every request of a probe round, so count each failed round as a single failure.
    counts = _to_independent_counts(observed)
    if counts.failures < MIN_FAILURES:
        return False
    increase = Effect(value=observed.percent, baseline=baseline.percent, min_increase=MIN_ERROR_INCREASE_PERCENT)
    if not increase.meets(criteria):
        return False
    scale_factor = observed.failures / counts.failures
    scaled_baseline = _divide_counts(baseline, scale_factor)  # so that both samples are weighted alike
    p_value = compute_fisher_p(counts, scaled_baseline)
    return p_value <= criteria.significance_level


def _to_independent_counts(counts: ErrorCounts) -> ErrorCounts:
    """Scale both counts down so that each failed probe round counts as one failure. The error rate stays the same.

    The failures of a round are not independent, because one dropped connection can fail all of its requests.
    """
    if not counts.failures or not counts.failed_rounds:
        return counts
    return _divide_counts(counts, counts.failures / counts.failed_rounds)


def _divide_counts(counts: ErrorCounts, divisor: float) -> ErrorCounts:
    return ErrorCounts(requests=round(counts.requests / divisor), failures=round(counts.failures / divisor))


def _get_smallest_p_value(observed_count: int, baseline_count: int) -> float:
    if min(observed_count, baseline_count) < MIN_BATCHES:
        return 1.0
    return 1 / math.comb(observed_count + baseline_count, observed_count)


def _compute_batch_medians(values: Sequence[float], max_batches: int) -> list[float]:
    """Split the values into at most `max_batches` consecutive batches of similar size, and return their medians."""
    batch_count = min(len(values), max_batches)
    if batch_count <= 0:
        return []
    boundaries = [index * len(values) // batch_count for index in range(batch_count + 1)]
    return [median(values[start:end]) for start, end in pairwise(boundaries)]


@lru_cache(maxsize=256)
def _count_rank_sums(ranks: tuple[int, ...], subset_size: int) -> Counter[int]:
    """Count the subsets of `ranks` that have `subset_size` elements, by their sum."""
    sums_by_size: list[Counter[int]] = [Counter() for _ in range(subset_size + 1)]
    sums_by_size[0][0] = 1  # the empty subset, whose sum is 0
    for rank in ranks:
        # Extend the largest subsets first, so that no subset uses this rank twice.
        for size in range(subset_size, 0, -1):
            for rank_sum, count in sums_by_size[size - 1].items():
                sums_by_size[size][rank_sum + rank] += count
    return sums_by_size[subset_size]


def _sum_upper_tail(log_probability: Callable[[int], float], count: int, *, mean: float, support: range) -> float:
    """Return P(X >= count) for a unimodal distribution, summing away from the mean so that the terms shrink."""
    if count > mean:
        return _sum_shrinking_terms(map(log_probability, range(count, support.stop)))
    lower_counts = reversed(range(support.start, count))
    lower_tail = _sum_shrinking_terms(map(log_probability, lower_counts))
    return 1 - lower_tail


def _sum_shrinking_terms(log_terms: Iterable[float]) -> float:
    """Sum decreasing probabilities, passed as logarithms, until a term is too small to change the float total."""
    total = 0.0
    for log_term in log_terms:
        term = math.exp(log_term)
        if total + term == total:
            break
        total += term
    return min(total, 1.0)


def _log_comb(total: int, count: int) -> float:
    return math.lgamma(total + 1) - math.lgamma(count + 1) - math.lgamma(total - count + 1)


def compute_known_median(values: Iterable[float | None]) -> float | None:
    """Return the median of the values that are not None, if there are any."""
    known_values = [value for value in values if value is not None]
    return median(known_values) if known_values else None

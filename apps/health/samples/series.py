"""Groups samples by what they measure, and adds them up. No I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import dropwhile
from typing import NamedTuple

from apps.deployments.models import PUBLIC_URL_SOURCE
from apps.health.models import VerificationSample
from apps.health.statistics import ErrorCounts, Trend, compute_difference_p, find_error_trend

MAX_CHANGE_POINTS = 60  # limits the search to the latest samples


class SeriesKey(NamedTuple):
    """A source and, for the public URL, one of its paths."""

    source: str
    path: str = ""


def group_by_series(samples: Iterable[VerificationSample]) -> dict[SeriesKey, list[VerificationSample]]:
    """Group the samples, keeping their order."""
    samples_by_key = defaultdict(list)
    for sample in samples:
        samples_by_key[SeriesKey(sample.source, sample.path)].append(sample)
    return dict(samples_by_key)


def count_errors(samples: Sequence[VerificationSample]) -> ErrorCounts:
    """Sum the samples of one series, which are in time order.

    For the public URL, also count the samples with a failure, because a sample's requests tend to fail together.
    """
    weights = list(_iter_weights(samples))
    is_public_url = all(sample.source == PUBLIC_URL_SOURCE for sample in samples)
    return ErrorCounts(
        requests=round(sum(sample.requests * weight for sample, weight in zip(samples, weights, strict=True))),
        failures=round(sum(sample.failures * weight for sample, weight in zip(samples, weights, strict=True))),
        failed_rounds=sum(sample.failures > 0 for sample in samples) if is_public_url else None,
    )


def count_latest_errors(samples: Sequence[VerificationSample]) -> ErrorCounts:
    """Sum a series from its first failure on or, if its error rate then changed significantly, from that change on.

    An average over the whole series would show a total outage that has just begun as a low rate.
    """
    samples = list(dropwhile(lambda sample: not sample.failures, samples))
    indexes = range(1, len(samples))[-MAX_CHANGE_POINTS:]
    splits = [(count_errors(samples[:index]), count_errors(samples[index:])) for index in indexes]
    changes = [
        (earlier, later)
        for earlier, later in splits
        # A run without failures is left to the stricter rule for recoveries.
        if later.failures and find_error_trend(earlier, later) in (Trend.HIGHER, Trend.LOWER)
    ]
    if not changes:
        return count_errors(samples)
    _, latest = min(changes, key=lambda split: compute_difference_p(*split))
    return latest


def _iter_weights(samples: Sequence[VerificationSample]) -> Iterator[float]:
    """Yield the share of each sample's period that the previous sample does not cover."""
    for index, sample in enumerate(samples):
        if index == 0 or not sample.span_seconds:
            yield 1
        else:
            new_seconds = (sample.measured_at - samples[index - 1].measured_at).total_seconds()
            yield min(new_seconds / sample.span_seconds, 1)

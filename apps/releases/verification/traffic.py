"""Tells whether a service's traffic stopped, from a connection's request rates. No I/O.

The rates can include the portal's own probes, which continue when visitors no longer get through.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from statistics import mean
from typing import NamedTuple

from apps.health.models import SampleProblem, VerificationSample
from apps.releases.verification.findings import Finding, Status

# Requests a minute. Below these, one visitor leaving can explain the silence.
MIN_STEADY_VISITORS = 30
MIN_NOTABLE_VISITORS = 10
SILENT_FRACTION = 0.05  # of the usual rate
PROBE_TOLERANCE = 0.2  # probes are counted by the portal's clock, and the rate by the source's
CLEAR_DROP_FACTOR = 3
MIN_STEADY_READINGS = 3
MIN_EARLY_SILENCE = timedelta(minutes=5)  # a new release's metrics can take a few scrapes to appear


class Traffic(NamedTuple):
    """Requests a minute, and how many the portal sent."""

    rate: float = 0
    probes: float = 0

    @classmethod
    def of(cls, samples: Sequence[VerificationSample]) -> Traffic:
        """Return the average of the samples that have a rate."""
        rates = [
            (rate, sample.probes_per_minute) for sample in samples if (rate := sample.requests_per_minute) is not None
        ]
        return cls(*map(mean, zip(*rates, strict=True)))

    @property
    def visitors(self) -> float:
        return self.rate - self.probes

    @property
    def has_visitors(self) -> bool:
        """Whether the probes alone do not explain the rate. A lower rate shows that the source does not count them."""
        return self.rate > 0 and abs(self.visitors) > PROBE_TOLERANCE * self.probes

    def is_silent(self, usual: Traffic) -> bool:
        """Return True if almost nothing is left of the usual traffic, or nothing but the probes."""
        if self.rate <= SILENT_FRACTION * usual.rate:
            return True
        is_only_probes = abs(self.visitors) <= PROBE_TOLERANCE * self.probes + SILENT_FRACTION * usual.visitors
        return is_only_probes and self.rate < (1 - PROBE_TOLERANCE) * usual.rate


def assess_traffic(
    samples: Sequence[VerificationSample],
    prior: Sequence[VerificationSample],
    baseline: Sequence[VerificationSample],
    *,
    is_final: bool,
) -> Finding | None:
    """Return a finding if the traffic stopped with the release or during its window, otherwise None."""
    readings = [sample for sample in samples if _shows_traffic(sample)]
    if not readings or any(sample.problem == SampleProblem.INCOMPLETE for sample in samples):
        return None
    observed = Traffic.of(readings)
    prior_traffic = [Traffic.of([sample]) for sample in prior]
    usual = max(prior_traffic, default=Traffic())
    is_steady = bool(prior) and all(traffic.visitors >= MIN_STEADY_VISITORS for traffic in prior_traffic)
    has_stopped = usual.rate > 0 and observed.is_silent(usual)
    explanation = f"Traffic stopped with the release: {_describe(observed, usual)}."

    if has_stopped and is_steady:
        is_lasting = is_final or readings[-1].measured_at - readings[0].started_at >= MIN_EARLY_SILENCE
        if is_lasting and observed.rate <= usual.rate / CLEAR_DROP_FACTOR:
            return Finding(Status.FAILED, explanation)
        return Finding(Status.IN_DOUBT, explanation, looks_faulty=is_lasting, may_resolve=True)
    longest_prior = sorted(prior, key=lambda sample: sample.span_seconds)[-1:]
    if has_stopped and Traffic.of(longest_prior).visitors >= MIN_NOTABLE_VISITORS:
        return Finding(Status.IN_DOUBT, explanation, may_resolve=True)
    # If the release is observed again, the time before the window is its own, so only the baseline shows the loss.
    normal = Traffic.of(baseline)
    if normal.visitors >= MIN_STEADY_VISITORS and not observed.has_visitors and observed.is_silent(normal):
        return Finding(Status.IN_DOUBT, "It counted no requests from visitors, although it normally does.")
    return _assess_last_reading(readings, usual if is_steady else None)


def estimate_visitor_share(readings: Sequence[VerificationSample], prior: Sequence[VerificationSample]) -> float:
    """Return the fraction of the requests that did not come from the portal. It errs on the high side."""
    observed = Traffic.of(readings)
    counts_probes = observed.rate > (1 - PROBE_TOLERANCE) * observed.probes
    if not counts_probes:
        return 1
    return min(max(observed.visitors, Traffic.of(prior).visitors, 0) / observed.rate, 1)


def _assess_last_reading(readings: Sequence[VerificationSample], usual: Traffic | None) -> Finding | None:
    """Return a finding if the window ends in silence after steady traffic, whether before or within it."""
    busiest_first = sorted((Traffic.of([reading]) for reading in readings), reverse=True)
    if usual is None and len(busiest_first) >= MIN_STEADY_READINGS:
        usual = busiest_first[MIN_STEADY_READINGS - 1]
    last = Traffic.of(readings[-1:])
    if usual is None or usual.visitors < MIN_STEADY_VISITORS or not last.is_silent(usual):
        return None
    has_data = not readings[-1].problem
    explanation = f"Traffic stopped during the window: {_describe(last, usual)}." if has_data else ""
    return Finding(
        Status.IN_DOUBT,
        explanation or "Its data stopped before the window ended.",
        looks_faulty=True,
        may_resolve=has_data,
    )


def _shows_traffic(sample: VerificationSample) -> bool:
    """A source without any data counts as silent, because a counter appears only with its first request."""
    return sample.problem == SampleProblem.NO_DATA or (not sample.problem and sample.requests_per_minute is not None)


def _describe(observed: Traffic, usual: Traffic) -> str:
    probes = ", about what the portal's own checks send" if observed.rate > SILENT_FRACTION * usual.rate else ""
    return f"{observed.rate:,.0f} requests a minute{probes}, down from {usual.rate:,.0f}"

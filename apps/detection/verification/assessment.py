"""Assesses the samples of one source, the public URL or a connection, and words the figures. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum, auto
from functools import cached_property
from statistics import median

from apps.health import statistics
from apps.health.models import PUBLIC_URL_SOURCE, SampleProblem, VerificationSample
from apps.health.statistics import ErrorCounts, Outcome, SeriesComparison
from apps.health.window import Interval, Window

MAX_RECENT_BASELINE_AGE = timedelta(minutes=15)
MIN_FAILURE_DURATION = timedelta(seconds=20)  # shorter bursts of errors do not end the window early
# The number of error events follows the traffic, and their baseline can be from another time of day.
MIN_ERROR_EVENT_RATIO = 10
MIN_ERROR_EVENT_INCREASE = 5.0  # per minute
# A reason is shown to everyone who may see the release, but a provider's message is internal.
CONNECTION_PROBLEMS = {
    SampleProblem.SOURCE_ERROR: "Reading it failed. Users with internal access see the error on the service page.",
    SampleProblem.NO_DATA: "It had no data for the window.",
}


class Status(Enum):
    """What one source says about the release."""

    FAILED = auto()
    PASSED = auto()
    NO_EVIDENCE = auto()  # another source can still verify the release
    IN_DOUBT = auto()  # prevents a pass
    OTHER_VERSION = auto()  # prevents any verdict, since every source measured another release


@dataclass(frozen=True)
class Finding:
    """A status, and the explanation that the figures alone do not give."""

    status: Status
    explanation: str = ""


@dataclass(frozen=True)
class Assessment:
    """A source's status. `figures` states what was measured, and `text` adds the explanation."""

    status: Status
    figures: str
    text: str


def count_errors(samples: Sequence[VerificationSample]) -> ErrorCounts:
    """Sum the samples of one source.

    For the public URL, also count the probe rounds with a failure, because a round's requests tend to fail together.
    """
    failed_samples = [sample for sample in samples if sample.failures > 0]
    is_public_url = all(sample.source == PUBLIC_URL_SOURCE for sample in samples)
    return ErrorCounts(
        requests=sum(sample.requests for sample in samples),
        failures=sum(sample.failures for sample in samples),
        failed_rounds=len(failed_samples) if is_public_url else None,
    )


@dataclass(frozen=True)
class SourceSamples:
    """One source's samples of the release and of its baseline, in time order. `progress` is from 0 to 1."""

    source: str
    samples: Sequence[VerificationSample]
    baseline: Sequence[VerificationSample]
    baseline_version: str
    threshold_percent: float
    window: Window
    progress: float

    def assess(self) -> Assessment:
        """Return the source's status, with a description of its measurements and the reason for the status.

        Until the observation window ends, only the FAILED and OTHER_VERSION statuses are meaningful.
        """
        label = "Public URL" if self.source == PUBLIC_URL_SOURCE else f"{self.source.capitalize()} connection"
        finding = self._find_status()
        measurements = " ".join(filter(None, self._describe_figures(finding.status)))
        measurements_and_reason = f"{measurements} {finding.explanation}".strip()
        return Assessment(
            finding.status,
            figures=f"{label}: {measurements}" if measurements else "",
            text=f"{label}: {measurements_and_reason}",
        )

    def _find_status(self) -> Finding:
        """Decide whether this source's samples pass or fail the release, or are inconclusive."""
        # If half of the samples saw another version being served, they say nothing about this release.
        if self._count_problems(SampleProblem.OTHER_VERSION) >= len(self.samples) / 2:
            return Finding(Status.OTHER_VERSION, self._describe_problem(SampleProblem.OTHER_VERSION))
        if self._has_client_errors_without_baseline() and self.errors.percent > self.threshold_percent:
            # The URL may simply need a sign-in or not exist, which is not the fault of this release.
            advice = "No earlier release is known to have accepted these requests, so check the URL."
            return Finding(Status.IN_DOUBT, f"{self._describe_last_failure()} {advice}")

        if self._has_error_regression():
            return Finding(Status.FAILED, self._describe_last_failure())
        if self.latency.outcome is Outcome.REGRESSION:
            return Finding(Status.FAILED, f"Latency is significantly higher than with {self.baseline_version}.")
        if self.error_events.outcome is Outcome.REGRESSION:
            return Finding(Status.FAILED, f"Errors are far more frequent than with {self.baseline_version}.")

        # No regression is proven, but a pass also needs normal figures and enough data. Messages follow the figures.
        if self.errors.percent > self.threshold_percent:
            return Finding(Status.IN_DOUBT, "That is above the threshold, but too few failures to be sure.")
        if self._may_be_slower():
            return Finding(Status.IN_DOUBT, "Latency is higher, but there are too few samples to be sure.")
        if not self._covers_window():
            return self._assess_gaps()
        if self.error_comparison.outcome is not Outcome.NO_REGRESSION:  # a regression is neither proven nor ruled out
            return Finding(Status.NO_EVIDENCE, "Too few requests to judge the error rate.")
        return Finding(Status.PASSED)

    def _assess_gaps(self) -> Finding:
        """Return the finding for a source whose samples cover too little of the observation window.

        NO_EVIDENCE lets another source pass the release, whereas IN_DOUBT blocks a pass.
        """
        if self._count_problems(SampleProblem.SOURCE_ERROR):
            if self.source == PUBLIC_URL_SOURCE:
                status = Status.NO_EVIDENCE
            else:
                status = Status.IN_DOUBT  # probing the URL is no substitute for a broken monitor of real traffic
            return Finding(status, self._describe_problem(SampleProblem.SOURCE_ERROR))
        if self._count_problems(SampleProblem.NO_DATA):
            return Finding(Status.NO_EVIDENCE, self._describe_problem(SampleProblem.NO_DATA))
        return Finding(Status.NO_EVIDENCE, "The samples cover too little of the window.")

    @cached_property
    def measurements(self) -> list[VerificationSample]:
        return [sample for sample in self.samples if not sample.problem]

    @cached_property
    def errors(self) -> ErrorCounts:
        return count_errors(self.measurements)

    @cached_property
    def baseline_errors(self) -> ErrorCounts | None:
        counts = count_errors(self.baseline)
        return counts if counts.requests else None

    @cached_property
    def error_comparison(self) -> statistics.ErrorComparison:
        return statistics.compare_errors(
            self.errors, self.baseline_errors, threshold_percent=self.threshold_percent, progress=self.progress
        )

    @cached_property
    def latency(self) -> SeriesComparison:
        return statistics.compare_series(
            _list_latencies(self.measurements),
            _list_latencies(self.baseline),
            min_increase=statistics.MIN_LATENCY_INCREASE_MS,
            progress=self.progress,
            is_baseline_recent=self._is_baseline_recent(),
        )

    @cached_property
    def error_events(self) -> SeriesComparison:
        """The comparison of error events per minute with the baseline."""
        baseline_rates = _list_error_event_rates(self.baseline)
        usual_rate = median(baseline_rates) if baseline_rates else 0.0
        # A regression must multiply the usual rate by MIN_ERROR_EVENT_RATIO, and also exceed an absolute minimum.
        proportional_increase = (MIN_ERROR_EVENT_RATIO - 1) * usual_rate
        min_increase = max(MIN_ERROR_EVENT_INCREASE, proportional_increase)
        observed_rates = _list_error_event_rates(self.measurements)
        return statistics.compare_series(
            observed_rates, baseline_rates, min_increase=min_increase, progress=self.progress
        )

    def _is_baseline_recent(self) -> bool:
        return bool(self.baseline) and self.window.start - self.baseline[-1].measured_at <= MAX_RECENT_BASELINE_AGE

    def _has_error_regression(self) -> bool:
        if self.error_comparison.outcome is not Outcome.REGRESSION:
            return False
        has_window_ended = self.progress >= statistics.FINAL
        if has_window_ended:
            return True

        # To fail a release early, the errors must be ongoing and have lasted for some time.
        failing = [sample for sample in self.measurements if count_errors([sample]).percent > self.threshold_percent]
        is_still_failing = bool(failing) and failing[-1] is self.measurements[-1]
        if not is_still_failing:
            return False
        return failing[-1].measured_at - failing[0].measured_at >= MIN_FAILURE_DURATION

    def _has_client_errors_without_baseline(self) -> bool:
        """Return True if the URL may reject all releases, as when it needs a sign-in or has no page at its root."""
        client_errors = sum(sample.client_errors for sample in self.measurements)  # 4xx responses
        are_mostly_client_errors = client_errors > self.errors.failures / 2
        return self.baseline_errors is None and are_mostly_client_errors

    def _may_be_slower(self) -> bool:
        """Return True if latency looks much higher than the baseline, but there are too few samples to confirm it."""
        observed = self.latency.observed_median
        baseline = self.latency.baseline_median
        if self.latency.outcome is not Outcome.INSUFFICIENT_DATA or observed is None or baseline is None:
            return False
        is_large_ratio = observed > baseline * statistics.FINAL_SERIES_CRITERIA.min_ratio
        return is_large_ratio and observed - baseline >= statistics.MIN_LATENCY_INCREASE_MS

    def _covers_window(self) -> bool:
        return self.window.is_covered_by(
            Interval(sample.measured_at - timedelta(seconds=sample.span_seconds), sample.measured_at)
            for sample in self.measurements
        )

    def _count_problems(self, problem: SampleProblem) -> int:
        return sum(sample.problem == problem for sample in self.samples)

    def _describe_problem(self, problem: SampleProblem) -> str:
        affected = [sample for sample in self.samples if sample.problem == problem]
        detail = affected[-1].detail if self.source == PUBLIC_URL_SOURCE else CONNECTION_PROBLEMS[problem]
        return f"{len(affected)} of {len(self.samples)} samples were unusable. {detail}".strip()

    def _describe_last_failure(self) -> str:
        details = [sample.detail for sample in self.measurements if sample.failures and sample.detail]
        return f"Last failure: {details[-1].rstrip('.')}." if details else ""

    def _describe_figures(self, status: Status) -> list[str]:
        latency_title = "Median latency" if self.source == PUBLIC_URL_SOURCE else "Median of p95 latency"
        return [
            self._describe_errors(status),
            self._describe_series(latency_title, self.latency, "ms"),
            self._describe_series("Median error count", self.error_events, "a minute"),
        ]

    def _describe_errors(self, status: Status) -> str:
        errors = self.errors
        if not errors.requests:
            return ""
        notes = [f"{errors.percent:.3g}%", f"threshold {self.threshold_percent:g}%"]
        has_window_ended = self.progress >= statistics.FINAL
        if status is Status.PASSED and has_window_ended:
            notes.append(f"at most {statistics.compute_upper_bound_percent(errors):.2g}% at 95% confidence")
        if baseline := self.baseline_errors:
            notes.append(f"{baseline.failures:,} of {baseline.requests:,} with {self.baseline_version}")
        return f"{errors.failures:,} of {errors.requests:,} requests failed ({'; '.join(notes)})."

    def _describe_series(self, title: str, series: SeriesComparison, unit: str) -> str:
        if series.observed_median is None:
            return ""
        noun = "sample" if series.observed_count == 1 else "samples"
        text = f"{title} was {series.observed_median:,.0f} {unit} in {series.observed_count} {noun}"
        if series.baseline_median is None:
            return f"{text}, with no baseline to compare."
        return f"{text} ({series.baseline_median:,.0f} {unit} with {self.baseline_version})."


def _list_latencies(samples: Sequence[VerificationSample]) -> list[float]:
    return [sample.latency_ms for sample in samples if sample.latency_ms is not None]


def _list_error_event_rates(samples: Sequence[VerificationSample]) -> list[float]:
    return [sample.error_events_per_minute for sample in samples if sample.error_events_per_minute is not None]

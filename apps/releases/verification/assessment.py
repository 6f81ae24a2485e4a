"""Judges one series, a path of the public URL or a connection, and words its figures. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from itertools import dropwhile, takewhile
from statistics import median

from apps.deployments.models import PUBLIC_URL_SOURCE
from apps.health import statistics
from apps.health.edge_outages import overlaps_outage
from apps.health.metrics import MAX_CLOCK_SKEW
from apps.health.models import SampleProblem, VerificationSample
from apps.health.page_changes import find_change, list_fingerprints
from apps.health.page_comparison import Variants, is_placeholder_for
from apps.health.samples import SeriesKey, count_errors
from apps.health.statistics import ErrorCounts, Outcome, SeriesComparison
from apps.health.symptoms import SymptomKind
from apps.health.window import Interval, Window
from apps.releases.verification.findings import ACCEPT_ADVICE, LIVE_TRAFFIC, Assessment, Finding, Status
from apps.releases.verification.interruptions import Interruptions, is_affected
from apps.releases.verification.traffic import Traffic, assess_traffic, estimate_visitor_share
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES
from rollback_portal.sdk.durations import format_duration
from rollback_portal.text import format_count

MAX_RECENT_BASELINE_AGE = timedelta(minutes=15)
MIN_FAILURE_DURATION = timedelta(seconds=20)  # shorter bursts of errors do not end the window early
# The number of error events follows the traffic, and their baseline can be from another time of day.
MIN_ERROR_EVENT_RATIO = 10
MIN_ERROR_EVENT_INCREASE = 5.0  # per minute
MIN_OUTAGE_SAMPLES = 2
MIN_SLOW_SAMPLES = 8
MIN_SLOW_DURATION = timedelta(seconds=90)
MAX_FINAL_GAP = timedelta(seconds=30)  # between a path's last sample and the end of the window
LATE_DATA_SLACK = timedelta(seconds=20)
MAX_MISSED_REQUESTS = 5  # a connection's gap may be idle time if no more requests were to be expected in it
# A reason is shown to everyone who may see the release, so it does not quote a provider's message.
CONNECTION_PROBLEMS = {
    SampleProblem.SOURCE_ERROR: "Reading it failed.",
    SampleProblem.INCOMPLETE: "It lost data.",
    SampleProblem.UNCOUNTED_ERRORS: "Its error rate is above the threshold, but it states no request count.",
    SampleProblem.NO_DATA: "It had no data.",
    SampleProblem.TOO_EARLY: "Its data includes the time before the window.",
}
GAP_PROBLEMS = (SampleProblem.SOURCE_ERROR, SampleProblem.NO_DATA, SampleProblem.CACHED, SampleProblem.OTHER_VERSION)


@dataclass(frozen=True)
class Series:
    """The samples of the release, of the time before its window and of its baseline, each in time order.

    `progress` is from 0 to 1. Until the window ends, only a failure or another version is conclusive.
    """

    key: SeriesKey
    samples: Sequence[VerificationSample]
    prior: Sequence[VerificationSample]
    baseline: Sequence[VerificationSample]
    baseline_version: str
    threshold_percent: float
    window: Window
    progress: float
    interruptions: Interruptions
    known_page: Variants
    cpu_load: float = 0.0
    blocked_times: frozenset[datetime] = frozenset()  # when an edge failure may have kept visitors from some path

    def assess(self) -> Assessment:
        finding = self._find_regression() or self._find_doubt() or self._find_missing_evidence()
        finding = self._add_page_change(finding or Finding(Status.PASSED, self._describe_load()))
        latency_title = "Median latency" if self.is_url else "Median of p95 latency"
        figures = [
            self._describe_errors(finding.status),
            self._describe_series(latency_title, self.latency, "ms"),
            self._describe_series("Median error count", self.error_events, "a minute"),
        ]
        # Without a failure, the first figures do not show what is wrong.
        if finding.status in (Status.FAILED, Status.IN_DOUBT) and not self.errors.failures:
            finding = replace(finding, leads=True)
        since_first_failure = list(dropwhile(lambda sample: not sample.failures, self.measurements))
        return Assessment(
            self.key,
            finding,
            " ".join(filter(None, figures)),
            self._describe_briefly(),
            self._coverage,
            error_percent=count_errors(since_first_failure).percent,
            baseline_latency_ms=self.latency.baseline_median or 0.0,
        )

    def is_awaiting_data(self, now: datetime) -> bool:
        """Return True if a connection's data for the end of the window may still arrive."""
        known = [sample for sample in (*self.prior[:1], *self.samples) if sample.problem not in GAP_PROBLEMS]
        delay = timedelta(seconds=max((sample.delay_seconds for sample in known), default=0))
        span = timedelta(seconds=max((sample.span_seconds for sample in known), default=0))
        if now >= max(self.window.end, self.window.first_sample_at + span) + delay + LATE_DATA_SLACK:
            return False
        if not self.measurements:
            return self._normally_has_data or bool(self._filter(SampleProblem.TOO_EARLY))
        last = self.samples[-1]
        covered_until = self.measurements[-1].measured_at
        has_stopped = last.problem == SampleProblem.NO_DATA and last.measured_at - covered_until > delay
        return covered_until < self.window.end - MAX_CLOCK_SKEW and not has_stopped

    @property
    def is_url(self) -> bool:
        return self.key.source == PUBLIC_URL_SOURCE

    @property
    def is_final(self) -> bool:
        return self.progress >= statistics.FINAL

    @cached_property
    def measurements(self) -> list[VerificationSample]:
        """The samples with figures, apart from those of the start-up. A reading that was repeated counts once."""
        by_time = {
            sample.measured_at: sample
            for sample in self._filter(SampleProblem.NONE, SampleProblem.INCOMPLETE)
            if not is_affected(sample, self.interruptions.start_up)
        }
        return list(by_time.values())

    @cached_property
    def errors(self) -> ErrorCounts:
        return count_errors(self.measurements)

    @cached_property
    def baseline_errors(self) -> ErrorCounts | None:
        counts = count_errors(self.baseline)
        return counts if counts.requests else None

    @cached_property
    def latency_baseline(self) -> Sequence[VerificationSample]:
        """The baseline samples that timed the same page."""
        baseline = self.baseline
        if any(sample.was_redirected for sample in self.measurements):
            baseline = [sample for sample in baseline if sample.path]  # earlier versions did not time redirects
        else:  # a former redirect timed another page, such as the sign-in page before a secret header was added
            baseline = [sample for sample in baseline if not sample.was_redirected]
        if is_placeholder_for(list_fingerprints(baseline), list_fingerprints(self.measurements)):
            return []
        return baseline

    @cached_property
    def latency(self) -> SeriesComparison:
        baseline = self.latency_baseline
        is_recent = bool(baseline) and self.window.start - baseline[-1].measured_at <= MAX_RECENT_BASELINE_AGE
        usual_ms = statistics.compute_known_median(sample.latency_ms for sample in baseline) or 0.0
        return statistics.compare_series(
            _list_latencies(self.measurements),
            _list_latencies(baseline),
            min_increase=statistics.get_latency_limit(usual_ms, self.cpu_load) - usual_ms,
            progress=self.progress,
            is_baseline_recent=is_recent,
        )

    @cached_property
    def error_events(self) -> SeriesComparison:
        """The comparison of error events per minute with the baseline or, without one, the time before the window."""
        usual_rates = _list_error_event_rates(self.baseline) or _list_error_event_rates(self.prior)
        # A regression must multiply the usual rate by MIN_ERROR_EVENT_RATIO, and also exceed an absolute minimum.
        proportional_increase = (MIN_ERROR_EVENT_RATIO - 1) * median(usual_rates) if usual_rates else 0
        return statistics.compare_series(
            _list_error_event_rates(self.measurements),
            usual_rates,
            min_increase=max(MIN_ERROR_EVENT_INCREASE, proportional_increase),
            progress=self.progress,
        )

    @cached_property
    def _traffic_finding(self) -> Finding | None:
        if self.is_url:
            return None
        finding = assess_traffic(self.samples, self.prior, self.baseline, is_final=self.is_final)
        if finding is None:
            return None
        readings = self._filter(SampleProblem.NONE, SampleProblem.NO_DATA)
        silent = readings if finding.status is Status.FAILED else readings[-1:]  # it fails only if silent throughout
        if all(overlaps_outage(reading, self.blocked_times, self.window) for reading in silent):
            return Finding(Status.IN_DOUBT, "Traffic stopped during a TLS or DNS failure.")
        return finding

    def _find_regression(self) -> Finding | None:
        # If half of the samples saw another version being served, they say nothing about this release.
        if self.samples and len(self._filter(SampleProblem.OTHER_VERSION)) >= len(self.samples) / 2:
            return Finding(Status.OTHER_VERSION, self._describe_problem(SampleProblem.OTHER_VERSION))
        client_errors = sum(sample.client_errors for sample in self.measurements)
        may_reject_all_releases = self.baseline_errors is None and client_errors > self.errors.failures / 2
        if may_reject_all_releases and self.errors.percent > self.threshold_percent:
            limit = "No earlier release is known to have accepted these requests."
            return Finding(Status.IN_DOUBT, f"{self._describe_last_failure()} {limit}")
        if self._has_error_regression():
            return Finding(Status.FAILED, self._describe_last_failure(), kind=SymptomKind.ERRORS)
        if self.latency.outcome is Outcome.REGRESSION and self._is_slowdown_sustained():
            explanation = f"Latency is significantly higher than with {self.baseline_version}."
            return Finding(Status.FAILED, explanation, kind=SymptomKind.LATENCY)
        if self.error_events.outcome is Outcome.REGRESSION:
            return Finding(Status.FAILED, f"Errors are far more frequent than with {self.baseline_version}.")
        return self._traffic_finding

    def _is_slowdown_sustained(self) -> bool:
        """Return True if a path has been slow for long enough, and still is. A reading already covers minutes."""
        if not self.is_url:
            return True
        times = [sample.measured_at for sample in self.measurements if self._is_slow(sample.latency_ms or 0)]
        return len(times) >= MIN_SLOW_SAMPLES and times[-1] - times[0] >= MIN_SLOW_DURATION and self._is_still_slow()

    def _is_slow(self, latency_ms: float) -> bool:
        return latency_ms > statistics.get_latency_limit(self.latency.baseline_median or 0.0, self.cpu_load)

    def _is_still_slow(self) -> bool:
        latencies = _list_latencies(self.measurements)
        return self._is_slow(median(latencies[-len(latencies) // 3 :]))

    def _has_error_regression(self) -> bool:
        samples = self._without_restart
        if self._compare_errors(self._count_with_cache_hits(samples)).outcome is not Outcome.REGRESSION:
            return False
        if self.is_final:
            return True
        # To fail a release early, the errors must be ongoing and have lasted for some time.
        failing = [sample for sample in samples if count_errors([sample]).percent > self.threshold_percent]
        is_still_failing = bool(failing) and failing[-1] is samples[-1]
        return is_still_failing and failing[-1].measured_at - failing[0].measured_at >= MIN_FAILURE_DURATION

    def _find_doubt(self) -> Finding | None:
        """Return a finding if no regression is proven, but a figure is not normal either."""
        if self._count_with_cache_hits(self.measurements).percent > self.threshold_percent:
            other_errors = self._count_with_cache_hits(self._without_restart)
            if (restart := self.interruptions.restart) and other_errors.percent <= self.threshold_percent:
                duration = format_duration(restart.length + self.window.sample_interval)
                # Before the window ends, an outage in the last samples is usually the switch to the next release.
                is_ongoing = self.is_final and self.is_url and self.measurements[-1].measured_at == restart.end
                explanation = f"The service was unavailable once, for about {duration}."
                return Finding(
                    Status.IN_DOUBT, explanation, looks_faulty=is_ongoing, may_resolve=True, kind=SymptomKind.ERRORS
                )
            explanation = "That is above the threshold, but too few failures to be sure."
            looks_faulty = self.errors.failures >= statistics.MIN_FAILURES
            return Finding(
                Status.IN_DOUBT, explanation, looks_faulty=looks_faulty, may_resolve=True, kind=SymptomKind.ERRORS
            )
        if self.latency.outcome is Outcome.REGRESSION:
            explanation = "Latency was higher, but not for long enough to be sure."
            return Finding(
                Status.IN_DOUBT,
                explanation,
                looks_faulty=self._is_still_slow(),
                may_resolve=True,
                kind=SymptomKind.LATENCY,
            )
        for subject, comparison in (("Latency", self.latency), ("The error count", self.error_events)):
            if comparison.looks_higher:
                is_untested = comparison.p_value is None
                cause = "there are too few samples" if is_untested else "the baseline is too old"
                looks_faulty = comparison.observed_count >= statistics.MIN_BATCHES
                return Finding(
                    Status.IN_DOUBT,
                    f"{subject} is higher, but {cause} to be sure.",
                    looks_faulty,
                    is_untested,
                    kind=SymptomKind.LATENCY if comparison is self.latency else SymptomKind.OTHER,
                )
        return self._find_ongoing_outage() if self.is_url else self._find_diluted_errors()

    def _find_ongoing_outage(self) -> Finding | None:
        """Return a finding if the window ends with failures only, which the error rate of a long one can hide."""
        failed = list(takewhile(lambda sample: 0 < sample.failures == sample.requests, reversed(self.samples)))
        if len(failed) < MIN_OUTAGE_SAMPLES or not self.is_final:
            return None
        explanation = f"It was failing when the window ended. {self._describe_last_failure()}".strip()
        return Finding(
            Status.IN_DOUBT,
            explanation,
            len(failed) >= statistics.MIN_FAILURES,
            may_resolve=True,
            kind=SymptomKind.ERRORS,
        )

    def _find_diluted_errors(self) -> Finding | None:
        """Return a finding if the error rate is within the threshold only because of the portal's own requests."""
        errors = count_errors(self._without_restart)
        share = estimate_visitor_share(self.measurements, self.prior)
        visitor_errors = ErrorCounts(max(round(share * errors.requests), errors.failures), errors.failures)
        if not statistics.compare_errors(
            visitor_errors, None, threshold_percent=self.threshold_percent
        ).exceeds_threshold:
            return None
        explanation = f"Without the portal's own requests, that is about {visitor_errors.percent:.2g}%."
        return Finding(Status.IN_DOUBT, explanation, looks_faulty=True)

    def _add_page_change(self, finding: Finding) -> Finding:
        """Put the path in doubt if it now serves another page, such as one for maintenance or set-up."""
        change = find_change(self.known_page, self.samples)
        if change is None or finding.status in (Status.FAILED, Status.OTHER_VERSION):
            return finding
        explanation = f"The page has changed. {change.description} {ACCEPT_ADVICE} {finding.explanation}".strip()
        may_confirm_fault = finding.status is Status.IN_DOUBT and finding.may_resolve
        return Finding(
            Status.IN_DOUBT, explanation, looks_faulty=True, may_resolve=may_confirm_fault, is_page_change=True
        )

    def _find_missing_evidence(self) -> Finding | None:
        if uncounted := self._filter(SampleProblem.UNCOUNTED_ERRORS):
            looks_faulty = len(uncounted) > len(self.samples) / 2
            return Finding(Status.IN_DOUBT, self._describe_problem(SampleProblem.UNCOUNTED_ERRORS), looks_faulty)
        if self._filter(SampleProblem.INCOMPLETE):
            return Finding(Status.IN_DOUBT, self._describe_problem(SampleProblem.INCOMPLETE))
        if not self._covers_window():
            return self._explain_gap()
        if self._compare_errors(self.errors).outcome is Outcome.NO_REGRESSION:
            return None
        if not self.errors.requests:
            return Finding(Status.NO_EVIDENCE, "It counted no requests.")
        min_count = statistics.get_min_requests(self.threshold_percent)
        explanation = f"Too few requests to judge the error rate, which takes {min_count}."
        return Finding(Status.NO_EVIDENCE, explanation, may_resolve=True)

    def _covers_window(self) -> bool:
        """Return True if the measurements are spread across the window, and reach its end."""
        samples = self.measurements
        if any(sample.requests_per_minute for sample in (*self.prior, *samples)):  # error events are no substitute
            samples = [sample for sample in samples if sample.requests or sample.requests_per_minute is not None]
        if not self.window.is_covered_by(Interval(sample.started_at, sample.measured_at) for sample in samples):
            return False
        tolerance = MAX_CLOCK_SKEW
        if self.is_url:
            tolerance = max(2 * self.window.sample_interval, min(MAX_FINAL_GAP, self.window.length / 4))
        return samples[-1].measured_at >= self.window.end - tolerance

    def _explain_gap(self) -> Finding:
        """Return IN_DOUBT for a source that normally has data. Otherwise another source may pass the release."""
        problem = next((problem for problem in GAP_PROBLEMS if self._filter(problem)), None)
        if problem is None:  # no worker was running, the source is late, or the start-up took most of the window
            explanation = "The samples cover too little of the window."
            if self.samples and not self.measurements and not self.is_url:
                explanation = CONNECTION_PROBLEMS[SampleProblem.TOO_EARLY]
            elif self.measurements and self.measurements[-1].measured_at < self.window.end - MAX_FINAL_GAP:
                explanation = "Its data stopped before the window ended."
            return Finding(Status.IN_DOUBT, explanation, may_resolve=bool(self.measurements))
        is_harmless = problem == SampleProblem.CACHED or not self._normally_has_data
        if not self.is_url:  # probing the URL is no substitute for a broken monitor of real traffic
            is_harmless = problem == SampleProblem.NO_DATA and (is_harmless or self._may_be_idle())
        elif any(sample.edge_failure in EDGE_OUTAGES for sample in self.samples):
            is_harmless = False  # visitors could not open the path either, so no other source has measured it
        status = Status.NO_EVIDENCE if is_harmless else Status.IN_DOUBT
        may_resolve = problem == SampleProblem.SOURCE_ERROR and bool(self.measurements)
        return Finding(status, self._describe_problem(problem), may_resolve=may_resolve)

    def _may_be_idle(self) -> bool:
        """Return True if a connection has so little traffic that a reading without data is to be expected."""
        known = [*self.prior, *self.measurements, *self.baseline]
        counts_requests = any(sample.requests_per_minute is not None for sample in known)
        return counts_requests and Traffic.of(known).rate * self.window.reading_minutes <= MAX_MISSED_REQUESTS

    @property
    def _normally_has_data(self) -> bool:
        prior_values = [(sample.requests_per_minute, sample.error_events_per_minute) for sample in self.prior]
        return bool(self.measurements or self.baseline) or any(values != (None, None) for values in prior_values)

    @property
    def _without_restart(self) -> list[VerificationSample]:
        return [sample for sample in self.measurements if not is_affected(sample, self.interruptions.restart)]

    @property
    def _coverage(self) -> str:
        if self.is_url:
            return next((sample.page for sample in reversed(self.measurements) if sample.page), self.key.path)
        return LIVE_TRAFFIC if Traffic.of(self.measurements).has_visitors else ""

    def _count_with_cache_hits(self, samples: Sequence[VerificationSample]) -> ErrorCounts:
        """Count errors as visitors saw them. Otherwise the only failure of a cached path would be a rate of 100%."""
        errors = count_errors(samples)
        sample_size = max((sample.requests for sample in samples), default=0)
        return replace(errors, requests=errors.requests + sample_size * len(self._filter(SampleProblem.CACHED)))

    def _compare_errors(self, errors: ErrorCounts) -> statistics.ErrorComparison:
        return statistics.compare_errors(
            errors, self.baseline_errors, threshold_percent=self.threshold_percent, progress=self.progress
        )

    def _filter(self, *problems: SampleProblem) -> list[VerificationSample]:
        return [sample for sample in self.samples if sample.problem in problems]

    def _describe_problem(self, problem: SampleProblem) -> str:
        affected = self._filter(problem)
        detail = affected[-1].detail if self.is_url else CONNECTION_PROBLEMS[problem]
        if self.is_url and detail and len(affected) == len(self.samples):
            return detail
        return f"{len(affected)} of {len(self.samples)} samples were unusable. {detail}".strip()

    def _describe_load(self) -> str:
        observed_ms, usual_ms = self.latency.observed_median, self.latency.baseline_median
        if observed_ms is None or usual_ms is None:
            return ""
        if statistics.get_latency_limit(usual_ms) < observed_ms < statistics.get_latency_limit(usual_ms, self.cpu_load):
            return "Latency was higher, but every core of the portal's machine was busy at the time."
        return ""

    def _describe_last_failure(self) -> str:
        details = [sample.detail for sample in self.measurements if sample.failures and self.is_url and sample.detail]
        return f"Last failure: {details[-1].rstrip('.')}." if details else ""

    def _describe_errors(self, status: Status) -> str:
        errors = self.errors
        if not errors.requests:
            return ""
        notes = [f"{errors.percent:.3g}%", f"threshold {self.threshold_percent:g}%"]
        if status is Status.PASSED:
            notes.append(f"at most {statistics.compute_upper_bound_percent(errors):.2g}% at 95% confidence")
        if baseline := self.baseline_errors:
            notes.append(f"{baseline.failures:,} of {baseline.requests:,} with {self.baseline_version}")
        return f"{errors.failures:,} of {errors.requests:,} requests failed ({'; '.join(notes)})."

    def _describe_series(self, title: str, series: SeriesComparison, unit: str) -> str:
        if series.observed_median is None:
            return ""
        samples = format_count(series.observed_count, "sample")
        text = f"{title} was {series.observed_median:,.0f} {unit} in {samples}"
        if series.baseline_median is None:
            return f"{text}, with no baseline to compare."
        when = f"with {self.baseline_version}" if self.baseline else "before"
        return f"{text} ({series.baseline_median:,.0f} {unit} {when})."

    def _describe_briefly(self) -> str:
        text = f"{self.errors.failures:,} of {self.errors.requests:,} requests failed"
        if self.latency.observed_median is not None:
            text += f", {self.latency.observed_median:,.0f} ms"
            if self.latency.baseline_median is not None:
                text += f" (was {self.latency.baseline_median:,.0f})"
        return f"{text}."


def _list_latencies(samples: Sequence[VerificationSample]) -> list[float]:
    return [sample.latency_ms for sample in samples if sample.latency_ms is not None]


def _list_error_event_rates(samples: Sequence[VerificationSample]) -> list[float]:
    return [sample.error_events_per_minute for sample in samples if sample.error_events_per_minute is not None]

"""Selects the samples of an earlier release that a new one is compared with.

Weak evidence never replaces strong evidence: a release that was never judged is a baseline only if no verified one is.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import dropwhile
from uuid import UUID

from django.db.models import QuerySet

from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment, LivePeriod, VerificationState
from apps.health import statistics
from apps.health.edge_outages import drop_outage_readings
from apps.health.models import HOST_SOURCE, ReleaseObservation, VerificationSample
from apps.health.page_changes import drop_other_pages, load_known_variants
from apps.health.periods import get_serving_interval
from apps.health.round_queries import list_measured_rounds
from apps.health.samples import (
    MAX_FAILURE_GAP,
    count_errors,
    find_last_change,
    find_streak_start,
    group_by_series,
    to_samples,
)
from apps.health.statistics import compute_known_median
from apps.releases.dependencies import list_failures
from apps.releases.identity.resolving import is_reported_version
from apps.releases.targets.eligibility import get_eligibility
from apps.releases.tracking.live_history import find_previous_period

PROBE_HISTORY = timedelta(hours=1)
MAX_OBSERVATION_AGE = timedelta(days=30)
MIN_PROBE_ROUNDS = 12  # with fewer, the earlier release's own observation is the better baseline
RECENT_ROUNDS = 6
MAX_DETECTION_DELAY = timedelta(minutes=5)  # errors this close to the go-live may be the new release's
MAX_VERIFIED_CANDIDATES = 5
MAX_SAMPLES_PER_SERIES = 60


@dataclass(frozen=True)
class Baseline:
    """Unsaved samples of the release `version`. `previous_was_failing` is None if nothing is known about it."""

    samples: Sequence[VerificationSample] = ()
    version: str = ""
    previous_was_failing: bool | None = None
    deployment_id: UUID | None = None


def collect_baseline(period: LivePeriod, now: datetime) -> Baseline:
    """Return the samples to compare a release with, from the first of these that has any.

    1. The release's own earlier observation, if it is known good and is being observed again.
    2. The previous release, if it is known good and was not failing when it was replaced.
    3. The last verified release.
    4. The previous release, if nothing is known against it.
    """
    environment = period.environment
    loader = _SampleLoader(environment, find_last_change(environment, [PUBLIC_URL_SOURCE], now), now)
    previous = find_previous_period(period)
    was_failing = None
    if previous:
        final_samples = loader.load_rounds(previous, until=_get_replacement_start(previous, period))
        was_failing = _was_failing(previous.deployment, final_samples, environment.error_threshold_percent)
    usable_previous = previous if previous and not was_failing and not is_faulty(previous.deployment) else None

    known_pages = load_known_variants(environment)
    for candidate in _iter_candidates(period, usable_previous, loader.observations):
        samples = drop_other_pages(known_pages, loader.load_observed(candidate))
        # The last rounds of any other release may show why it was replaced.
        if candidate == usable_previous and (serving := get_serving_interval(candidate, period.started_at)):
            round_samples = _drop_restarts(loader.load_rounds(candidate, serving.end))
            samples = _prefer_rounds(samples, drop_other_pages(known_pages, round_samples))
        if samples:
            name = _name_baseline(candidate.deployment, period.deployment)
            return Baseline(_copy_as_baseline(samples), name, was_failing, candidate.deployment_id)
    return Baseline(previous_was_failing=was_failing)


def _name_baseline(baseline: Deployment, deployment: Deployment) -> str:
    if baseline == deployment:
        return "its earlier attempt"
    is_reconfigured = deployment.is_configuration_change and deployment.has_same_release(baseline)
    if is_reconfigured:
        return "the earlier configuration"
    return "another deployment of this version" if baseline.version == deployment.version else baseline.version


def _iter_candidates(
    period: LivePeriod, previous: LivePeriod | None, observations: QuerySet[ReleaseObservation]
) -> Iterator[LivePeriod]:
    own = observations.filter(live_period__deployment=period.deployment).exclude(finished_at=None)
    own_observation = own.filter(state=VerificationState.VERIFIED).first() or own.first()
    if own_observation and is_known_good(period.deployment):
        yield own_observation.live_period
    if previous and is_known_good(previous.deployment):
        yield previous
    if last_verified := _find_last_verified(observations, other_than=period.deployment):
        yield last_verified.live_period
    if previous:
        yield previous


def load_live_baseline(environment: Environment, role: str) -> Baseline:
    """Return a connection's baseline for the live release, as the release's first observation stored it."""
    observations = ReleaseObservation.objects.filter(
        live_period__environment=environment, live_period__deployment=environment.live_id, live_period__ended_at=None
    )
    observation = observations.exclude(started_at=None).order_by("created_at").first()
    if observation is None:
        return Baseline()
    return Baseline(list(observation.samples.filter(is_baseline=True, source=role)), observation.baseline_version)


def is_known_good(deployment: Deployment) -> bool:
    """Return True if the deployment is verified or marked as good, and nothing speaks against it."""
    return get_eligibility(deployment).is_known_good and not deployment.rolled_back_by


def is_faulty(deployment: Deployment) -> bool:
    """Return True if the deployment was rolled back, or other evidence excludes it as a rollback target."""
    return bool(deployment.rolled_back_by) or get_eligibility(deployment).is_excluded


def follows_failed_release(period: LivePeriod) -> bool:
    """Return True if the release is newer than a predecessor that failed verification without passing it first."""
    previous = find_previous_period(period)
    if previous is None or not previous.deployment.has_failed_verification or _failed_after_passing(previous):
        return False
    return previous.deployment.deployed_at <= period.deployment.deployed_at


def _failed_after_passing(period: LivePeriod) -> bool:
    """Such a failure began while nothing was being deployed, so its cause may outlast the release."""
    passes = period.observations.filter(state=VerificationState.VERIFIED)
    return period.deployment.has_failed_verification and passes.exists()


def began_during_outage(period: LivePeriod) -> bool:
    """Return True if synthetic checks were failing well before the release went live, and had not recovered."""
    previous = find_previous_period(period)
    if previous is None:
        return False
    threshold = period.environment.error_threshold_percent
    samples = _load_round_samples(previous, until=_get_replacement_start(previous, period))
    # The last failures may be those of this release before it was detected, unless a verdict says otherwise.
    cutoff = period.started_at if _failed_after_passing(previous) else period.started_at - MAX_DETECTION_DELAY
    for series in group_by_series(samples).values():
        earlier = [sample for sample in series if sample.measured_at < cutoff]
        if all(_exceeds_threshold(part[-RECENT_ROUNDS:], threshold) for part in (earlier, series)):
            return not follows_ended_outage(period)
    return False


def follows_ended_outage(period: LivePeriod) -> bool:
    """Return True if the previous release last failed during a dependency's outage, and passed its checks after it.

    Alone, a few passing checks may be a pause in an intermittent failure. The dependency's recovery confirms them.
    """
    previous = find_previous_period(period)
    if previous is None or previous.deployment.has_failed_verification:
        return False
    samples = _load_round_samples(previous, until=_get_replacement_start(previous, period))
    failure_times = [sample.measured_at for sample in reversed(samples) if sample.failures]
    if not failure_times or failure_times[0] == samples[-1].measured_at:
        return False
    outages = list_failures(period.environment, failure_times[0], period.started_at)
    if not outages or any(row.ended_at is None or row.ended_at > period.started_at for row in outages):
        return False
    # The checks can fail before the dependency's outage is seen.
    return find_streak_start(failure_times, failure_times[0]) >= outages[0].started_at - MAX_FAILURE_GAP


@dataclass(frozen=True)
class _SampleLoader:
    """Loads an environment's earlier samples, except those from before its public URL or version endpoint changed."""

    environment: Environment
    url_changed_at: datetime | None
    now: datetime

    @property
    def observations(self) -> QuerySet[ReleaseObservation]:
        """The environment's recent observations, newest first."""
        recent = ReleaseObservation.objects.filter(started_at__gte=self.now - MAX_OBSERVATION_AGE)
        return recent.filter(live_period__environment=self.environment).order_by("-started_at")

    def load_rounds(self, period: LivePeriod, until: datetime) -> list[VerificationSample]:
        return self._drop_outdated(_load_round_samples(period, until))

    def load_observed(self, period: LivePeriod) -> list[VerificationSample]:
        """Return the healthy series of the release's last verified observation, or else the period's last attempt."""
        attempts = self.observations.filter(live_period=period).exclude(finished_at=None, live_period__ended_at=None)
        passes = self.observations.filter(
            live_period__deployment=period.deployment_id, state=VerificationState.VERIFIED
        )
        observation = passes.first() or attempts.first()
        if observation is None or observation.window is None:
            return []
        samples = observation.samples.filter(is_baseline=False).exclude(source=HOST_SOURCE)
        if served_until := observation.live_period.last_seen_at:
            samples = samples.filter(measured_at__lt=served_until)
        if observation.public_url != self.environment.public_url:
            samples = samples.exclude(source=PUBLIC_URL_SOURCE)
        usable = drop_outage_readings(list(samples.order_by("measured_at")), observation.window)
        return [
            sample
            for series in group_by_series(self._drop_outdated([row for row in usable if not row.problem])).values()
            if not _exceeds_threshold(series, self.environment.error_threshold_percent)
            for sample in series
        ]

    def _drop_outdated(self, samples: list[VerificationSample]) -> list[VerificationSample]:
        if self.environment.monitoring_revision and self.environment.monitoring.paths:
            # Earlier versions stored no path, and requested other paths than those that were chosen since.
            samples = [sample for sample in samples if sample.source != PUBLIC_URL_SOURCE or sample.path]
        if (changed_at := self.url_changed_at) is None:
            return samples
        return [sample for sample in samples if sample.source != PUBLIC_URL_SOURCE or sample.measured_at > changed_at]


def _load_round_samples(period: LivePeriod, until: datetime) -> list[VerificationSample]:
    """Return the period's last synthetic checks before `until`, except those that another version answered."""
    serving = get_serving_interval(period, until)  # one that never started leaves its successor an outage
    since = max(serving.start if serving else period.started_at, until - PROBE_HISTORY)
    probe_rounds = list_measured_rounds(period.environment, since, until)
    versions = {probe_round.version for probe_round in probe_rounds}
    own_versions = {version for version in versions if not version or is_reported_version(period.deployment, version)}
    return to_samples(probe_round for probe_round in probe_rounds if probe_round.version in own_versions)


def _get_replacement_start(previous: LivePeriod, period: LivePeriod) -> datetime:
    """Return until when the synthetic checks show the state that the period's release inherited."""
    serving = get_serving_interval(previous, period.started_at)
    return max(serving.end if serving else period.started_at, period.started_at - MAX_DETECTION_DELAY)


def _find_last_verified(
    newest_first: QuerySet[ReleaseObservation], other_than: Deployment
) -> ReleaseObservation | None:
    """Return the latest observation of a release that passed verification and has not been found faulty since."""
    # Exclude rolled-back and known-bad releases in SQL first. The full check below costs a query per candidate.
    verified = newest_first.filter(state=VerificationState.VERIFIED, live_period__deployment__rolled_back_by="")
    verified = verified.exclude(live_period__deployment__good=False).exclude(live_period__deployment=other_than)
    for observation in verified.select_related("live_period__deployment")[:MAX_VERIFIED_CANDIDATES]:
        if not is_faulty(observation.live_period.deployment):
            return observation
    return None


def _drop_restarts(samples: list[VerificationSample]) -> list[VerificationSample]:
    """Return the samples from the first success to the last one before the next release."""
    started = list(dropwhile(lambda sample: sample.failures, samples))
    return list(dropwhile(lambda sample: sample.failures, reversed(started)))[::-1]


def _prefer_rounds(
    observed_samples: list[VerificationSample], round_samples: list[VerificationSample]
) -> list[VerificationSample]:
    """Combine a release's observation with its last synthetic checks. For each path, enough of those replace it."""
    samples_by_series = group_by_series(observed_samples)
    for key, series in group_by_series(round_samples).items():
        if len(series) >= min(MIN_PROBE_ROUNDS, len(samples_by_series.get(key, ()))):
            samples_by_series[key] = series
    return [sample for series in samples_by_series.values() for sample in series]


def _was_failing(deployment: Deployment, round_samples: list[VerificationSample], threshold: float) -> bool | None:
    """Return whether the release failed verification or exceeded the error threshold, or None if that is unknown."""
    if deployment.has_failed_verification and is_faulty(deployment):  # the failure has not been overruled since
        return True
    if not round_samples:
        return None
    return any(
        _exceeds_threshold(part, threshold)
        for series in group_by_series(round_samples).values()
        for part in (series, series[-RECENT_ROUNDS:])  # the overall error rate could hide a recent outage
    )


def _exceeds_threshold(series: Sequence[VerificationSample], threshold: float) -> bool:
    """Return True if the error rate is significantly above `threshold`, which is a percentage."""
    errors = count_errors(series)
    comparison = statistics.compare_errors(errors, baseline=None, threshold_percent=threshold)
    # With few samples, even a total outage is not statistically significant, so also accept a majority of failures.
    return comparison.exceeds_threshold or errors.percent > max(50, threshold)


def _copy_as_baseline(samples: Sequence[VerificationSample]) -> list[VerificationSample]:
    """Copy the samples, merging neighbours so that each series has at most MAX_SAMPLES_PER_SERIES."""
    copies = []
    for series in group_by_series(samples).values():
        group_size = math.ceil(len(series) / MAX_SAMPLES_PER_SERIES)
        copies += [_merge(series[start : start + group_size]) for start in range(0, len(series), group_size)]
    return copies


def _merge(samples: Sequence[VerificationSample]) -> VerificationSample:
    last = samples[-1]
    errors = count_errors(samples)
    return VerificationSample(
        source=last.source,
        path=last.path,
        page=last.page,
        fingerprint=last.fingerprint,
        is_baseline=True,
        measured_at=last.measured_at,
        span_seconds=round((last.measured_at - samples[0].started_at).total_seconds()) if last.span_seconds else 0,
        requests=errors.requests,
        failures=errors.failures,
        requests_per_minute=compute_known_median(sample.requests_per_minute for sample in samples),
        probes_per_minute=compute_known_median(sample.probes_per_minute for sample in samples) or 0,
        latency_ms=compute_known_median(sample.latency_ms for sample in samples),
        error_events_per_minute=compute_known_median(sample.error_events_per_minute for sample in samples),
    )

"""Selects the samples of an earlier release that a new one is compared with."""

from __future__ import annotations

import math
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db.models import QuerySet

from apps.deployments.history_models import LivePeriod
from apps.deployments.models import Deployment
from apps.deployments.targets.eligibility import get_eligibility
from apps.deployments.verification import VerificationState
from apps.detection.verification.assessment import count_errors
from apps.health import statistics
from apps.health.models import PUBLIC_URL_SOURCE, ProbeRound, ReleaseObservation, VerificationSample
from apps.health.served_version import matches_deployment
from apps.health.source_changes import find_last_change
from apps.health.statistics import compute_known_median

PROBE_HISTORY = timedelta(hours=1)
MAX_ROLLOUT_DURATION = timedelta(minutes=10)  # a release built this recently may have served before it was seen live
MAX_OBSERVATION_AGE = timedelta(days=30)
MIN_PROBE_ROUNDS = 12  # with fewer, the earlier release's own observation is the better baseline
RECENT_ROUNDS = 6
MAX_DETECTION_DELAY = timedelta(minutes=5)  # errors this close to the go-live may be the new release's
MAX_VERIFIED_CANDIDATES = 5
MAX_SAMPLES_PER_SOURCE = 60


@dataclass(frozen=True)
class Baseline:
    """Unsaved samples of the release `version`. `previous_was_failing` is None if nothing is known about it."""

    samples: Sequence[VerificationSample] = ()
    version: str = ""
    previous_was_failing: bool | None = None


def find_previous_period(period: LivePeriod) -> LivePeriod | None:
    """Return the latest period of another deployment that ended before this one started."""
    earlier = LivePeriod.objects.filter(environment=period.environment_id, ended_at__lte=period.started_at)
    others = earlier.exclude(deployment=period.deployment_id).select_related("deployment")
    return others.order_by("-started_at", "-ended_at").first()


def collect_baseline(period: LivePeriod, now: datetime) -> Baseline:
    """Return the samples to compare a new release with.

    They come from the previous release or, if that was faulty or has no samples, from the last verified release.
    """
    previous = find_previous_period(period)
    if previous is None:
        return Baseline()
    probe_samples = _drop_outdated(_load_probe_samples(previous, period), period, now)
    was_failing = _was_failing(previous.deployment, probe_samples, period.environment.error_limit_percent)
    observations = ReleaseObservation.objects.filter(
        live_period__environment=period.environment_id, started_at__gte=now - MAX_OBSERVATION_AGE
    ).order_by("-started_at")

    is_previous_healthy = not was_failing and not _is_known_faulty(previous.deployment)
    if is_previous_healthy:
        observed_samples = _load_observed_samples(observations.filter(live_period=previous).first(), period, now)
        samples = _prefer_probe_samples(observed_samples, probe_samples)
        if samples:
            return Baseline(_copy_as_baseline(samples), previous.deployment.version, was_failing)

    last_verified = _find_last_verified(observations, other_than=period.deployment)
    if last_verified is None:
        return Baseline(previous_was_failing=was_failing)
    samples = _load_observed_samples(last_verified, period, now)
    return Baseline(_copy_as_baseline(samples), last_verified.live_period.deployment.version, was_failing)


def _prefer_probe_samples(
    observed_samples: list[VerificationSample], probe_samples: list[VerificationSample]
) -> list[VerificationSample]:
    """Combine the samples taken when a release was verified with the synthetic checks (probes) from its last hour.

    Both measure the public URL. The probes are more recent, so they replace those samples unless they are too few.
    """
    other_samples = [sample for sample in observed_samples if sample.source != PUBLIC_URL_SOURCE]
    url_sample_count = len(observed_samples) - len(other_samples)
    has_enough_probes = len(probe_samples) >= MIN_PROBE_ROUNDS
    has_as_many_probes = len(probe_samples) >= url_sample_count
    if has_enough_probes or has_as_many_probes:
        return probe_samples + other_samples
    return observed_samples


def _find_last_verified(
    newest_first: QuerySet[ReleaseObservation], other_than: Deployment
) -> ReleaseObservation | None:
    """Return the latest observation of a release that passed verification and has not been found faulty since."""
    # Exclude rolled-back and known-bad releases in SQL first. The full check below costs a query per candidate.
    verified = newest_first.filter(state=VerificationState.VERIFIED, live_period__deployment__rolled_back_by="")
    verified = verified.exclude(live_period__deployment__good=False).exclude(live_period__deployment=other_than)
    for observation in verified.select_related("live_period__deployment")[:MAX_VERIFIED_CANDIDATES]:
        if not _is_known_faulty(observation.live_period.deployment):
            return observation
    return None


def follows_failed_release(period: LivePeriod) -> bool:
    """Return True if the release is newer than a predecessor that failed verification."""
    previous = find_previous_period(period)
    if previous is None or previous.deployment.verification_state != VerificationState.FAILED:
        return False
    return previous.deployment.deployed_at <= period.deployment.deployed_at


def began_during_outage(period: LivePeriod) -> bool:
    """Return True if synthetic checks were failing well before the release went live, and had not recovered."""
    previous = find_previous_period(period)
    if previous is None:
        return False
    samples = _load_probe_samples(previous, period)
    # A release is detected as live with a delay, so the errors just before that may be its own.
    earliest_go_live = period.started_at - MAX_DETECTION_DELAY
    earlier_samples = [sample for sample in samples if sample.measured_at < earliest_go_live]
    if not earlier_samples:
        return False
    threshold = period.environment.error_limit_percent
    was_failing_earlier = _exceeds_threshold(earlier_samples[-RECENT_ROUNDS:], threshold)
    samples_just_before_release = samples[-RECENT_ROUNDS:]
    return was_failing_earlier and _exceeds_threshold(samples_just_before_release, threshold)


def _was_failing(deployment: Deployment, probe_samples: list[VerificationSample], threshold: float) -> bool | None:
    """Return whether the release failed verification or exceeded the error threshold, or None if that is unknown."""
    has_failed_verification = deployment.verification_state == VerificationState.FAILED
    if has_failed_verification and _is_known_faulty(deployment):  # the failure has not been overruled since
        return True
    if not probe_samples:
        return None
    recent_samples = probe_samples[-RECENT_ROUNDS:]  # the overall error rate could hide a recent outage
    return _exceeds_threshold(probe_samples, threshold) or _exceeds_threshold(recent_samples, threshold)


def _exceeds_threshold(samples: Sequence[VerificationSample], threshold: float) -> bool:
    """Return True if the error rate is significantly above `threshold`, which is a percentage."""
    errors = count_errors(samples)
    comparison = statistics.compare_errors(errors, baseline=None, threshold_percent=threshold)
    # With few samples, even a total outage is not statistically significant, so also accept a majority of failures.
    most_requests_failed = errors.percent > 50 and errors.percent > threshold
    return comparison.exceeds_threshold or most_requests_failed


def _is_known_faulty(deployment: Deployment) -> bool:
    """Return True if the deployment was rolled back, or other evidence excludes it as a rollback target."""
    return bool(deployment.rolled_back_by) or get_eligibility(deployment).is_excluded


def _drop_outdated(samples: list[VerificationSample], period: LivePeriod, now: datetime) -> list[VerificationSample]:
    """Drop the samples of a former public URL or version endpoint."""
    changed_at = find_last_change(period.environment, [PUBLIC_URL_SOURCE], now)
    if changed_at is None:
        return samples
    return [sample for sample in samples if sample.source != PUBLIC_URL_SOURCE or sample.measured_at > changed_at]


def _load_probe_samples(previous: LivePeriod, period: LivePeriod) -> list[VerificationSample]:
    """Return the last synthetic check results of the `previous` release, before the one in `period` replaced it."""
    deployed_at = period.deployment.deployed_at
    detected_live_at = period.started_at
    # The new release may have answered checks between its deployment and its detection, so leave those out.
    was_just_deployed = detected_live_at - MAX_ROLLOUT_DURATION < deployed_at < detected_live_at
    until = deployed_at if was_just_deployed else detected_live_at
    since = max(previous.started_at, until - PROBE_HISTORY)
    rounds = ProbeRound.objects.filter(environment=period.environment_id, at__gte=since, at__lt=until, requests__gt=0)
    return [
        VerificationSample(
            measured_at=probe_round.at,
            requests=probe_round.requests,
            failures=probe_round.failures,
            latency_ms=probe_round.slowest_ms,
        )
        for probe_round in rounds.order_by("at")
        if not probe_round.version or matches_deployment(probe_round.version, previous.deployment)
    ]


def _load_observed_samples(
    observation: ReleaseObservation | None, period: LivePeriod, now: datetime
) -> list[VerificationSample]:
    """Return the observation's samples that can serve as a baseline.

    This omits the samples of a former public URL, and of any source whose error rate exceeded the threshold.
    """
    if observation is None:
        return []
    measurements = observation.samples.filter(is_baseline=False, problem="").order_by("measured_at")
    if observation.public_url != period.environment.public_url:
        measurements = measurements.exclude(source=PUBLIC_URL_SOURCE)
    current_samples = _drop_outdated(list(measurements), period, now)
    healthy_samples = []
    for source_samples in _group_by_source(current_samples):
        if not _exceeds_threshold(source_samples, period.environment.error_limit_percent):
            healthy_samples.extend(source_samples)
    return healthy_samples


def _group_by_source(samples: Sequence[VerificationSample]) -> list[list[VerificationSample]]:
    sources = sorted({sample.source for sample in samples})
    return [[sample for sample in samples if sample.source == source] for source in sources]


def _copy_as_baseline(samples: Sequence[VerificationSample]) -> list[VerificationSample]:
    """Copy the samples, merging neighbours so that each source has at most MAX_SAMPLES_PER_SOURCE."""
    copies = []
    for source_samples in _group_by_source(samples):
        group_size = math.ceil(len(source_samples) / MAX_SAMPLES_PER_SOURCE)
        for start in range(0, len(source_samples), group_size):
            copies.append(_merge(source_samples[start : start + group_size]))
    return copies


def _merge(samples: Sequence[VerificationSample]) -> VerificationSample:
    return VerificationSample(
        source=samples[-1].source,
        is_baseline=True,
        measured_at=samples[-1].measured_at,
        span_seconds=sum(sample.span_seconds for sample in samples),
        requests=sum(sample.requests for sample in samples),
        failures=sum(sample.failures for sample in samples),
        latency_ms=compute_known_median([sample.latency_ms for sample in samples]),
        error_events_per_minute=compute_known_median([sample.error_events_per_minute for sample in samples]),
    )

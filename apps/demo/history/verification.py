"""Verifies the demo's past releases by replaying generated samples through the real decision code."""

from __future__ import annotations

import math
from dataclasses import dataclass
from datetime import datetime, timedelta
from random import Random

from django.utils import timezone

from apps.deployments.models import Deployment
from apps.health.definition import list_paths
from apps.health.models import VerificationSample
from apps.releases.verification import observations

SAMPLE_INTERVAL = timedelta(minutes=1)
BASELINE_SAMPLE_COUNT = 15
REQUESTS_PER_SAMPLE = 12
RAMP_INTERVAL = timedelta(seconds=40)
HEALTHY_LATENCY_MS, FAILING_LATENCY_MS = 180, 410
LATENCY_NOISE = 0.06  # standard deviation, relative to the mean


@dataclass(frozen=True)
class Outage:
    """From `started_at`, one more request per sample fails every 40 seconds, up to `failure_percent`."""

    started_at: datetime
    failure_percent: float

    def count_failures(self, timestamp: datetime) -> int:
        """Return how many requests of a sample taken at `timestamp` fail."""
        if timestamp < self.started_at:
            return 0
        max_failures = math.ceil(REQUESTS_PER_SAMPLE * self.failure_percent / 100)
        ramped_failures = (timestamp - self.started_at) // RAMP_INTERVAL + 1  # one more failure in each interval
        return min(max_failures, ramped_failures)


def verify_release(deployment: Deployment, outage: Outage | None = None) -> None:
    """Verify a live deployment with generated samples. Workers finish a verification window that is still open."""
    period = deployment.live_periods.select_related("environment").get(ended_at=None)
    has_previous = period.environment.live_periods.exclude(pk=period.pk).exists()
    # Samples are numbered from go-live. Those with negative numbers are the previous release's baseline.
    first_number = -BASELINE_SAMPLE_COUNT if has_previous else 0
    last_number = timedelta(minutes=period.environment.verification_minutes) // SAMPLE_INTERVAL
    noise = Random(deployment.version)  # noqa: S311 # sample data
    path = list_paths(period.environment)[0]
    samples = []
    for number in range(first_number, last_number):
        measured_at = period.started_at + (number + 0.5) * SAMPLE_INTERVAL  # the middle of its interval
        failures = outage.count_failures(measured_at) if outage else 0
        latency_ms = FAILING_LATENCY_MS if failures else HEALTHY_LATENCY_MS
        sample = VerificationSample(
            path=path,
            page=path,
            is_baseline=number < 0,
            measured_at=measured_at,
            requests=REQUESTS_PER_SAMPLE,
            failures=failures,
            latency_ms=round(latency_ms * noise.gauss(1, LATENCY_NOISE)),
        )
        samples.append(sample)
    observations.replay(period, samples, now=timezone.now())

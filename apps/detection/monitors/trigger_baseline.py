"""The baseline of a relative trigger: the median of its readings at the end of the previous release.

Provider checks only measure windows that end now, so a watch stores its readings and fixes the baseline when the live
release changes. A watch that started later falls back to the baseline samples of the release's verification, and
then to its own first readings of a release that is no longer under test.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from datetime import timedelta
from statistics import median
from typing import Any

from django.utils import timezone

from apps.deployments.models import Environment
from apps.health.metrics import ERROR_RATE_CHECK, LATENCY_CHECK, get_period_start
from apps.health.models import VerificationSample
from apps.health.statistics import MIN_ERROR_INCREASE_PERCENT, MIN_FAILURES
from apps.health.window import MINUTE
from apps.releases.verification import is_faulty, is_known_good, load_live_baseline
from rollback_portal.sdk.contract import CheckResult
from rollback_portal.stored_json import parse_stored

MAX_READINGS = 120  # one hour of polls
MIN_READINGS = 3
PERCENT_UNIT = "%"
EVENTS_UNIT = "events"


@dataclass(frozen=True)
class Baseline:
    """A metric's median under an earlier release."""

    value: float
    version: str


@dataclass(frozen=True)
class MetricHistory:
    """The latest readings from one `source` while one deployment was live, and the baseline for that deployment."""

    source: str = ""
    deployment_id: str = ""
    values: tuple[float, ...] = ()
    baseline: Baseline | None = None

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> MetricHistory:
        """Deserialize an entry of `Watch.metric_histories`."""
        baseline = parse_stored(Baseline, stored["baseline"]) if stored["baseline"] else None
        return cls(stored["source"], stored["deployment_id"], tuple(stored["values"]), baseline)

    def as_json(self) -> dict[str, object]:
        """Serialize the history for `Watch.metric_histories`."""
        return asdict(self)


def update_history(
    history: MetricHistory | None, environment: Environment, source: str, result: CheckResult, window: timedelta
) -> MetricHistory:
    """Return the live release's metric readings, adding `result` if it was measured entirely during that release.

    The history restarts when the source or the release changes. A new release gets its baseline from the old history.
    """
    live_id = str(environment.live_id or "")
    if history is None or history.source != source:
        history = MetricHistory(source, live_id)
    elif history.deployment_id != live_id:
        history = MetricHistory(source, live_id, baseline=_compute_baseline(history, environment))
    if result.value is None or result.incomplete_reason or not _covers_only_live_release(environment, result, window):
        return history
    values = (*history.values, result.value)
    return replace(history, values=values[-MAX_READINGS:])


def find_verification_baseline(environment: Environment, role: str, check_name: str) -> Baseline | None:
    """Return the metric's median before the live release, from the samples stored to verify that release.

    `role` identifies the connection that measured it. Return None if there are too few error-free samples.
    """
    baseline = load_live_baseline(environment, role)
    values = [value for sample in baseline.samples if (value := _get_sample_value(sample, check_name)) is not None]
    if len(values) < MIN_READINGS:
        return None
    return Baseline(median(values), baseline.version or "the previous release")


def find_established_baseline(history: MetricHistory, environment: Environment) -> Baseline | None:
    """Return the live release's own median, as a fallback baseline when earlier releases have no readings.

    Return None if the release is too new or too faulty to represent normal behaviour.
    """
    live = environment.live
    live_since = environment.live_since
    if live is None or live_since is None or len(history.values) < MIN_READINGS:
        return None
    is_in_verification_window = timezone.now() - live_since < timedelta(minutes=environment.verification_minutes)
    if is_in_verification_window or is_faulty(live):
        return None
    return Baseline(median(history.values), live.version)


def compute_threshold(
    baseline: float, increase_percent: float, *, unit: str, sample_count: int | None, error_threshold_percent: float
) -> float | None:
    """Return the threshold `increase_percent` above `baseline`, or None if a zero baseline leaves it undefined."""
    relative_threshold = baseline * (1 + increase_percent / 100)
    # Errors are usually near zero, where a single one would exceed a relative threshold, so require MIN_FAILURES.
    # Allow half an error of slack, because providers extrapolate and their counts are not exact.
    tolerated_errors = MIN_FAILURES - 0.5
    if unit == EVENTS_UNIT:  # an error count
        return max(relative_threshold, tolerated_errors)
    if unit != PERCENT_UNIT:  # another metric, such as latency
        return relative_threshold if baseline else None

    # An error rate. Any relative increase over 0% is still 0%, so a zero baseline gets an absolute threshold.
    if not sample_count:  # the number of requests is unknown or zero
        return relative_threshold if baseline else error_threshold_percent
    threshold = relative_threshold if baseline else MIN_ERROR_INCREASE_PERCENT
    tolerated_percent = 100 * tolerated_errors / sample_count
    return max(threshold, tolerated_percent)


def _compute_baseline(history: MetricHistory, environment: Environment) -> Baseline | None:
    """Return the previous release's median as the new baseline.

    The existing baseline is kept if that release is faulty or has too few readings, or if only the existing one is from
    a release that is known good.
    """
    if len(history.values) < MIN_READINGS:
        return history.baseline
    previous = environment.deployments.filter(pk=history.deployment_id).first()
    if previous is None or is_faulty(previous):
        return history.baseline
    if history.baseline and not is_known_good(previous):
        earlier = environment.deployments.filter(version=history.baseline.version).order_by("-deployed_at").first()
        if earlier and is_known_good(earlier):
            return history.baseline
    return Baseline(median(history.values), previous.version)


def _get_sample_value(sample: VerificationSample, check_name: str) -> float | None:
    if check_name == LATENCY_CHECK:
        return sample.latency_ms
    if check_name == ERROR_RATE_CHECK and sample.requests:
        return 100 * sample.failures / sample.requests
    return None


def _covers_only_live_release(environment: Environment, result: CheckResult, window: timedelta) -> bool:
    """Return whether the live release was the only one running during the period that `result` measured."""
    if environment.live_id is None or environment.live_since is None:
        return False
    if environment.desired_id is not None:  # the next release is rolling out
        return False
    return get_period_start(result, window / MINUTE, timezone.now()) >= environment.live_since

"""View models for the charts that compare a release's error rate and latency with the time before it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from uuid import UUID

from django.core.cache.backends.locmem import LocMemCache
from django.db.models import F
from django.utils import timezone

from apps.deployments.models import PUBLIC_URL_SOURCE, Deployment, Environment
from apps.health.definition import describe_paths
from apps.health.models import HOST_SOURCE, IS_SMOKE_TEST_FAILURE, ReleaseObservation, VerificationSample
from apps.health.periods import MAX_ROLLOUT_DURATION
from apps.health.samples import count_errors, get_error_threshold_at, group_by_series
from apps.health.statistics import compute_known_median
from apps.health.window import Window
from apps.releases.verification import assessment
from apps.releases.verification.stored_series import list_judged_series

# In the units of the SVG's view box, which is 300 by 60. The release starts at RELEASE_X.
WIDTH, RELEASE_X = 300, 100
TOP_Y, ZERO_Y = 4, 56
BUCKET_WIDTH = 8
MAX_GAP_WIDTH = 50  # a longer gap breaks the line
HEADROOM = 1.15
MIN_LINE_POINTS = 3

# Selecting a verdict's samples is most of the cost of a deployment history, which an open page keeps reloading.
_settled_charts = LocMemCache("verification charts", {"TIMEOUT": 3600})


@dataclass(frozen=True)
class Metric:
    """A charted quantity. `aggregate` returns None if the samples do not measure it."""

    title: str
    unit: str
    aggregate: Callable[[Sequence[VerificationSample]], float | None]

    def format(self, value: float | None) -> str:
        """Format a value with its unit, keeping small error rates distinct from zero."""
        if value is None:
            return "no data"
        number = f"{value:.0f}" if value >= 100 else f"{value:.3g}"
        return f"{number}{self.unit}"


@dataclass(frozen=True)
class Point:
    """The value of one bucket of samples, at its horizontal position."""

    x: float
    value: float


@dataclass(frozen=True)
class Series:
    """One side of a chart: its overall value as text, and its SVG path."""

    summary: str
    path: str
    point_count: int

    @property
    def has_line(self) -> bool:
        """Whether a chart shows more than `summary` does. A quick verdict leaves only a dot or two."""
        return self.point_count >= MIN_LINE_POINTS


@dataclass(frozen=True)
class Chart:
    """One metric from one source. `threshold` is empty if the metric has none."""

    title: str
    source: str
    baseline_version: str
    before: Series
    after: Series
    window: Window
    axis_maximum: str  # empty if every value is zero
    threshold: str
    threshold_y: int


def _compute_error_percent(samples: Sequence[VerificationSample]) -> float | None:
    counts = [count_errors(series) for series in group_by_series(samples).values()]
    requests = sum(row.requests for row in counts)
    return 100 * sum(row.failures for row in counts) / requests if requests else None


ERROR_RATE = Metric("Error rate", "%", _compute_error_percent)
LATENCY = Metric("Latency", " ms", lambda samples: compute_known_median(sample.latency_ms for sample in samples))
ERROR_EVENTS = Metric(
    "Error events", "/min", lambda samples: compute_known_median(sample.error_events_per_minute for sample in samples)
)


def load_charts(environments: Iterable[Environment], deployments: Iterable[Deployment]) -> dict[UUID, list[Chart]]:
    """Map deployment IDs to the metric charts of their health verification. Normally two queries."""
    observed_ids = [deployment.pk for deployment in deployments if deployment.verification_state]
    # Select each deployment's latest observation whose result matches its current verification state.
    observations = list(
        ReleaseObservation.objects.filter(~IS_SMOKE_TEST_FAILURE, live_period__deployment__in=observed_ids)
        .filter(state=F("live_period__deployment__verification_state"))
        .select_related("live_period")
        .annotate(deployment_id=F("live_period__deployment"))
        .order_by("deployment_id", "-created_at")
        .distinct("deployment_id")
    )
    charts = {row.pk: _settled_charts.get(str(row.pk)) for row in observations}
    environments_by_id = {environment.pk: environment for environment in environments}
    for observation in observations:
        observation.live_period.environment = environments_by_id[observation.live_period.environment_id]
    charts |= _compute_charts([row for row in observations if charts[row.pk] is None])
    return {observation.deployment_id: charts[observation.pk] for observation in observations}


def _compute_charts(observations: Sequence[ReleaseObservation]) -> dict[UUID, list[Chart]]:
    """Return the charts by observation ID, and cache those that can no longer change."""
    rows = (
        VerificationSample.objects.filter(observation__in=observations)
        .exclude(source=HOST_SOURCE)
        .defer("organisation", "processes", "detail")
        .order_by("measured_at")
    )
    samples_by_observation = defaultdict(list)
    for sample in rows:
        samples_by_observation[sample.observation_id].append(sample)
    charts = {}
    for observation in observations:
        charts[observation.pk] = _build_charts(observation, samples_by_observation[observation.pk])
        ended_at, finished_at = observation.live_period.ended_at, observation.finished_at
        if ended_at and finished_at and timezone.now() - max(ended_at, finished_at) > MAX_ROLLOUT_DURATION:
            _settled_charts.set(str(observation.pk), charts[observation.pk])
    return charts


def _build_charts(observation: ReleaseObservation, samples: Sequence[VerificationSample]) -> list[Chart]:
    """Return a chart for each metric that each source (the public URL or a monitoring connection) has measured."""
    if observation.window is None:
        return []
    error_threshold = get_error_threshold_at(observation.live_period.environment, observation.finished_at)
    judged_series = list_judged_series(observation, samples)
    charts = []
    # Reverse alphabetical order puts the public URL, whose source is "url", first.
    for source in sorted({sample.source for sample in samples}, reverse=True):
        source_series = [series for series in judged_series if series.key.source == source]
        baseline = [sample for sample in samples if sample.source == source and sample.is_baseline]
        for metric in (ERROR_RATE, LATENCY, ERROR_EVENTS):
            charted_samples = _select_worst_path(
                metric, _list_judged_samples(metric, source_series) if source_series else baseline
            )
            if metric.aggregate(charted_samples) is None:
                continue
            threshold = error_threshold if metric is ERROR_RATE else None
            label = _describe_source(charted_samples)
            charts.append(
                _build_chart(
                    metric, label, charted_samples, observation.window, observation.baseline_version, threshold
                )
            )
    return charts


def _describe_source(samples: Sequence[VerificationSample]) -> str:
    """Return what the samples measured. A single path is named, so that it is not taken for the whole site."""
    if samples[0].source != PUBLIC_URL_SOURCE:
        return f"{samples[0].source} connection"
    paths = {sample.path for sample in samples if not sample.is_baseline}
    return describe_paths(sorted(paths)) if paths and "" not in paths else "public URL"


def _list_judged_samples(metric: Metric, source_series: Sequence[assessment.Series]) -> list[VerificationSample]:
    """Return the samples that the verdict compared, in time order. Paths can share a baseline, which counts once."""
    samples = {
        sample.pk: sample
        for series in source_series
        for sample in (*(series.latency_baseline if metric is LATENCY else series.baseline), *series.measurements)
    }
    return sorted(samples.values(), key=lambda sample: sample.measured_at)


def _select_worst_path(metric: Metric, samples: Sequence[VerificationSample]) -> Sequence[VerificationSample]:
    """Return the samples of the path whose value rose most, or all samples if none rose or there are no paths."""

    def get_increase(path: str) -> float:
        before = metric.aggregate([sample for sample in samples if sample.path == path and sample.is_baseline])
        after = metric.aggregate([sample for sample in samples if sample.path == path and not sample.is_baseline])
        return (after or 0) - (before or 0)

    paths = sorted({sample.path for sample in samples if not sample.is_baseline})
    worst_path = max(paths, key=get_increase, default="")
    if metric is ERROR_RATE and get_increase(worst_path) <= 0:  # unlike latencies, error rates can be combined
        return samples
    return [sample for sample in samples if sample.path in (worst_path, "")]


def _build_chart(
    metric: Metric,
    source_label: str,
    samples: Sequence[VerificationSample],
    window: Window,
    baseline_version: str,
    threshold: float | None,
) -> Chart:
    """Chart one source's samples, with the baseline to the left of RELEASE_X and the release to its right."""
    before = [sample for sample in samples if sample.is_baseline]
    after = [sample for sample in samples if not sample.is_baseline]
    # Baseline samples can be from any earlier time, so space them evenly. The release's are positioned by time.
    before_xs = [RELEASE_X * (index + 0.5) / len(before) for index in range(len(before))]
    after_width = WIDTH - RELEASE_X
    after_xs = [RELEASE_X + after_width * window.get_progress(sample.measured_at) for sample in after]
    before_points = _aggregate_buckets(metric, before, before_xs)
    after_points = _aggregate_buckets(metric, after, after_xs)

    highest_point = max(point.value for point in (*before_points, *after_points))
    y_axis_top = max(highest_point, threshold or 0)
    scale = HEADROOM * y_axis_top if y_axis_top else 1  # values are divided by it, so it must not be zero
    return Chart(
        title=metric.title,
        source=source_label,
        baseline_version=baseline_version,
        before=Series(metric.format(metric.aggregate(before)), _build_path(before_points, scale), len(before_points)),
        after=Series(metric.format(metric.aggregate(after)), _build_path(after_points, scale), len(after_points)),
        window=window,
        axis_maximum=metric.format(y_axis_top) if y_axis_top else "",
        threshold="" if threshold is None else metric.format(threshold),
        threshold_y=round(_to_y(threshold or 0, scale)),
    )


def _aggregate_buckets(metric: Metric, samples: Sequence[VerificationSample], xs: Sequence[float]) -> list[Point]:
    """Return one point per BUCKET_WIDTH of the x axis, placed at its last sample. `xs` are the samples' positions."""
    samples_by_bucket: dict[float, list[VerificationSample]] = defaultdict(list)
    last_x_by_bucket = {}
    for sample, x in zip(samples, xs, strict=True):
        bucket = x // BUCKET_WIDTH
        samples_by_bucket[bucket].append(sample)
        last_x_by_bucket[bucket] = x
    points = []
    for bucket, bucket_samples in samples_by_bucket.items():
        value = metric.aggregate(bucket_samples)
        if value is not None:
            points.append(Point(last_x_by_bucket[bucket], value))
    return points


def _build_path(points: Sequence[Point], scale: float) -> str:
    """Return SVG path data. Each segment starts with a zero-length line, so that a single point is drawn as a dot."""
    commands = []
    for index, point in enumerate(points):
        position = f"{point.x:.0f} {_to_y(point.value, scale):.1f}"
        starts_segment = index == 0 or point.x - points[index - 1].x > MAX_GAP_WIDTH
        commands.append(f"M{position}h0" if starts_segment else f"L{position}")
    return "".join(commands)


def _to_y(value: float, scale: float) -> float:
    return ZERO_Y - (ZERO_Y - TOP_Y) * value / scale

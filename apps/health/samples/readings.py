"""Read-only metrics from the external probe: the chart's time series and its summary values."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import NamedTuple
from uuid import UUID

from django.db import connection
from django.db.models import OuterRef, Subquery
from django.utils import timezone

from apps.deployments.models import DEFAULT_INTERVAL_SECONDS, Deployment, Environment
from apps.health.models import ProbeRound
from apps.health.samples.current_errors import CurrentErrors, RecentRound, summarize_rounds
from apps.health.samples.error_rate import MAX_ROUNDS_PER_WINDOW, MAX_WINDOW, MIN_SAMPLE_SIZE, ErrorSample, sum_window
from apps.health.samples.rounds import get_baseline
from rollback_portal.runner.network.edge_failures import EDGE_OUTAGES

MAX_CHART_POINTS = 240
SPARKLINE_SPAN = timedelta(minutes=30)
MAX_CHART_GAP = timedelta(seconds=60)  # a longer gap breaks the chart's line
STALE_AFTER = timedelta(seconds=90)  # extended for probes with a longer interval
MAX_CHART_GAP_BUCKETS = 4  # replaces MAX_CHART_GAP on a chart with wide buckets
STALE_AFTER_INTERVALS = 2.5
OVERDUE_AFTER_INTERVALS = 2
AWAITING_CHECK_TEXT = "Waiting for the first synthetic check of the live release"
# Returns naive times, which psycopg parses in C. Django parses aware ones in Python, which is slow for so many rows.
LATEST_ROUNDS_SQL = """
SELECT e.id, r.requests, r.failures, r.at AT TIME ZONE 'UTC', r.live_since AT TIME ZONE 'UTC', r.edge_failure,
  CASE WHEN r.failures > 0 OR r.detail <> '' THEN jsonb_build_array(r.paths, r.responses)::text END
FROM deployments_environment e CROSS JOIN LATERAL (
  SELECT requests, failures, at, live_since, edge_failure, detail, paths, responses FROM checks_proberound
  WHERE environment_id = e.id AND NOT is_set_aside ORDER BY at DESC
  LIMIT CASE WHEN %(count_requests)s OR 0 < ANY (
    SELECT failures FROM checks_proberound
    WHERE environment_id = e.id AND NOT is_set_aside ORDER BY at DESC LIMIT %(max_rounds)s
  ) THEN %(max_rounds)s ELSE 1 END) r
WHERE e.id = ANY(%(environments)s) ORDER BY r.at DESC
"""

Point = tuple[datetime, float | None]


class FailureRate(NamedTuple):
    """A recent error rate above the threshold. `is_replaced` means that the live release has not been checked yet."""

    percent: float
    is_replaced: bool


@dataclass(frozen=True)
class Readings:
    """The error rate and maximum latency, now and before the release. None where nothing was measured."""

    error_percent: float | None = None
    baseline_error_percent: float | None = None
    max_latency_ms: int | None = None
    baseline_max_latency_ms: int | None = None
    version: str = ""
    at: datetime | None = None
    stale: bool = True
    is_overdue: bool = False  # a round was missed, as during a restart, so pages state when this was measured
    detail: str = ""
    sample_description: str = ""  # the sample size and window of `error_percent`
    has_failing_path: bool = False  # even if the other paths keep `error_percent` within the threshold
    has_invalid_certificate: bool = False  # `error_percent` omits the requests that it blocked
    failure_rate: FailureRate | None = None  # unlike `error_percent`, it lasts until a new release's first check


def get_error_rate_series(environment: Environment, since: datetime, until: datetime | None = None) -> list[Point]:
    """Return (timestamp, error rate) points from `since`, oldest first, downsampled for the chart.

    Each point is the rolling window that ends there. Gaps in the data get a point with no value, so that the line is
    not drawn across them.
    """
    until = until or timezone.now()
    bucket_seconds = max(DEFAULT_INTERVAL_SECONDS, (until - since).total_seconds() / MAX_CHART_POINTS)
    buckets = _load_buckets(environment, since, until, bucket_seconds)  # newest first

    windows = []
    for index, bucket in enumerate(buckets):
        if bucket.measured_at < since:  # older buckets are loaded only to fill the earliest windows
            break
        this_and_older_buckets = buckets[index:]
        if window := sum_window(this_and_older_buckets):
            windows.append(window)
    windows.reverse()

    max_gap = max(MAX_CHART_GAP, timedelta(seconds=MAX_CHART_GAP_BUCKETS * bucket_seconds))
    return list(_iter_points(windows, max_gap))


def _load_buckets(
    environment: Environment, since: datetime, until: datetime, bucket_seconds: float
) -> list[ErrorSample]:
    """Sum the probe requests and failures per time bucket, newest first.

    A bucket in which a release went live is split, so that it does not mix releases.
    """
    parameters: dict[str, UUID | datetime | float] = {
        "environment": environment.pk,
        "earliest": since - MAX_WINDOW,  # the first chart point's rolling window reaches back before `since`
        "since": since,
        "until": until,
        "bucket_seconds": bucket_seconds,
    }
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT sum(requests), sum(failures), max(at), live_since FROM checks_proberound
               WHERE environment_id = %(environment)s AND at >= %(earliest)s AND at <= %(until)s AND requests > 0
                 AND NOT is_set_aside
               GROUP BY date_bin(make_interval(secs => %(bucket_seconds)s), at, %(since)s), live_since
               ORDER BY max(at) DESC""",
            parameters,
        )
        return [ErrorSample(*row) for row in cursor.fetchall()]


def get_recent_error_rates(environment_ids: Collection[UUID]) -> dict[UUID, list[Point]]:
    """Return each environment's error rate per minute for a sparkline, oldest first. One query."""
    samples_by_environment = defaultdict(list)
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT environment_id, sum(requests), sum(failures), max(at) FROM checks_proberound
               WHERE environment_id = ANY(%s) AND at >= %s AND requests > 0 AND NOT is_set_aside
               GROUP BY environment_id, date_trunc('minute', at) ORDER BY max(at)""",
            [list(environment_ids), timezone.now() - SPARKLINE_SPAN],
        )
        for pk, request_count, failure_count, measured_at in cursor.fetchall():
            samples_by_environment[pk].append(ErrorSample(request_count, failure_count, measured_at))
    max_gap = timedelta(minutes=MAX_CHART_GAP_BUCKETS)
    return {pk: list(_iter_points(samples, max_gap)) for pk, samples in samples_by_environment.items()}


def get_current_errors(environments: Collection[Environment], *, count_requests: bool) -> dict[UUID, CurrentErrors]:
    """Return the latest rolling window of each environment whose last round measured something. One query."""
    thresholds = {environment.pk: environment.error_threshold_percent for environment in environments}
    return {
        pk: errors
        for pk, rounds in load_recent_rounds(environments, count_requests=count_requests).items()
        if (errors := summarize_rounds(rounds, thresholds[pk]))
    }


def get_failure_rates(environments: Collection[Environment], now: datetime) -> dict[UUID, FailureRate]:
    """Return the error rate of each environment whose latest check is recent and failing. At most one query."""
    errors_by_environment = get_current_errors(environments, count_requests=False) if environments else {}
    return {
        environment.pk: rate
        for environment in environments
        if (rate := _find_failure_rate(environment, errors_by_environment.get(environment.pk), now))
    }


def _find_failure_rate(environment: Environment, errors: CurrentErrors | None, now: datetime) -> FailureRate | None:
    if errors is None:
        return None
    readings = Readings(
        error_percent=errors.total.percent,
        stale=is_stale(environment, errors.total.measured_at, now),
        has_failing_path=bool(errors.failing_paths),
    )
    if not exceeds_threshold(readings, environment.error_threshold_percent):
        return None
    return FailureRate(errors.total.percent, is_awaiting_check(environment, errors.total.measured_at, now))


def load_recent_rounds(environments: Collection[Environment], *, count_requests: bool) -> dict[UUID, list[RecentRound]]:
    """Return the rounds of each probed environment's rolling window, newest first. One query.

    Without `count_requests`, a window that has no failures is reduced to its latest round, which has the same rate.
    """
    parameters: dict[str, list[UUID] | int] = {
        "environments": [environment.pk for environment in environments],
        "count_requests": count_requests,
        "max_rounds": MAX_ROUNDS_PER_WINDOW,
    }
    rounds_by_environment = defaultdict(list)
    with connection.cursor() as cursor:
        cursor.execute(LATEST_ROUNDS_SQL, parameters)
        for pk, requests, failures, at, live_since, edge_failure, results in cursor.fetchall():
            paths, responses = json.loads(results) if results else ({}, {})
            since = live_since and live_since.replace(tzinfo=UTC)
            row = RecentRound(requests, failures, at.replace(tzinfo=UTC), since, paths, responses, edge_failure)
            rounds_by_environment[pk].append(row)
    return {
        environment.pk: _assign_to_live_release(environment, rounds_by_environment[environment.pk])
        for environment in environments
        if environment.pk in rounds_by_environment
    }


def _assign_to_live_release(environment: Environment, rounds: list[RecentRound]) -> list[RecentRound]:
    """Start a new window with the rounds that measured the live release before the portal knew that it was live."""
    since = environment.live_since
    return [
        row._replace(live_since=since) if since and row.live_since and row.live_since < since <= row.at else row
        for row in rounds
    ]


def is_awaiting_check(environment: Environment, checked_at: datetime, now: datetime) -> bool:
    """Return whether checks are running, but the latest one measured a release that has since been replaced."""
    is_replaced = environment.live_since is not None and checked_at < environment.live_since
    return is_replaced and not is_stale(environment, checked_at, now)


def is_stale(environment: Environment, measured_at: datetime, now: datetime) -> bool:
    """Return whether a measurement is several probe intervals old, or is dated in the future because of clock skew."""
    max_age = max(STALE_AFTER, timedelta(seconds=STALE_AFTER_INTERVALS * environment.monitoring.interval_seconds))
    if now - measured_at > max_age:
        return True

    # Read the clock again: a measurement taken after the caller read `now` is not in the future.
    latest_plausible_time = max(now, timezone.now()) + STALE_AFTER
    return measured_at > latest_plausible_time


def get_readings(environment: Environment, now: datetime | None = None) -> Readings:
    """Return the live release's current error rate and latency. One query."""
    rows = environment.probe_rounds.values_list(*RecentRound._fields, "slowest_ms", "version", "detail", named=True)
    rounds = list(rows.order_by("-at")[:MAX_ROUNDS_PER_WINDOW])
    if not rounds:
        return Readings(stale=True)
    latest_round, now = rounds[0], now or timezone.now()
    has_invalid_certificate = latest_round.edge_failure in EDGE_OUTAGES
    recent = [
        RecentRound(row.requests, row.failures, row.at, row.live_since, row.paths, row.responses) for row in rounds
    ]
    current = summarize_rounds(_assign_to_live_release(environment, recent), environment.error_threshold_percent)
    failure_rate = _find_failure_rate(environment, current, now)
    if is_awaiting_check(environment, latest_round.at, now):
        return Readings(
            at=latest_round.at,
            stale=False,
            detail=f"{AWAITING_CHECK_TEXT}.",
            has_invalid_certificate=has_invalid_certificate,
            failure_rate=failure_rate,
        )
    return Readings(
        error_percent=current.total.percent if current else None,
        max_latency_ms=latest_round.slowest_ms,
        version=latest_round.version,
        at=latest_round.at,
        stale=is_stale(environment, latest_round.at, now),
        is_overdue=(now - latest_round.at).total_seconds()
        > OVERDUE_AFTER_INTERVALS * environment.monitoring.interval_seconds,
        detail=latest_round.detail,
        sample_description=current.total.description if current else "",
        has_failing_path=bool(current and current.failing_paths),
        has_invalid_certificate=has_invalid_certificate,
        failure_rate=failure_rate,
    )


def add_baseline(readings: Readings, environment: Environment, release: Deployment, live_at: datetime) -> Readings:
    """Return the readings with those from before a release. No query if the environment was never checked."""
    if readings.at is None:
        return readings
    baseline = get_baseline(environment, release, live_at)
    return replace(
        readings,
        baseline_error_percent=baseline.error_percent,
        baseline_max_latency_ms=baseline.median_latency_ms,
    )


def list_latest_rounds(environments: Collection[Environment]) -> list[ProbeRound]:
    """Return the latest round of each environment that has a URL and was probed. Two queries."""
    probed_ids = [environment.pk for environment in environments if environment.public_url]
    latest = ProbeRound.objects.filter(environment=OuterRef("pk")).order_by("-at").values("pk")[:1]
    round_ids = Environment.objects.filter(pk__in=probed_ids).values_list(Subquery(latest), flat=True)
    return list(ProbeRound.objects.filter(pk__in=list(round_ids)))  # with a subquery, Postgres may hash every round


def find_paused(environments: Collection[Environment], now: datetime) -> set[UUID]:
    """Return the IDs of the environments whose checks are not continuous and have not run recently.

    Runs a query only if some are not continuous.
    """
    pausable = {row.pk: row for row in environments if not row.monitoring.is_continuous and row.public_url}
    if not pausable:
        return set()
    latest_rounds = list_latest_rounds(pausable.values())
    return pausable.keys() - {
        row.environment_id for row in latest_rounds if not is_stale(pausable[row.environment_id], row.at, now)
    }


def exceeds_threshold(readings: Readings, threshold: float) -> bool:
    """Return True if a fresh reading shows an error rate above the threshold, in total or on one path."""
    if readings.error_percent is None or readings.stale:
        return False
    return readings.has_failing_path or readings.error_percent > threshold


def _iter_points(windows: Sequence[ErrorSample], max_gap: timedelta) -> Iterator[Point]:
    """Yield a (time, error rate) chart point for each window of probe results.

    Windows with few requests are too noisy to plot, unless several rounds all passed or all failed. The latest is
    plotted regardless, to show the current rate.
    """
    # With infrequent probes or a short-lived release, even the release's largest window is below MIN_SAMPLE_SIZE.
    largest_by_release: dict[datetime | None, int] = defaultdict(int)
    for window in windows:
        largest_by_release[window.live_since] = max(largest_by_release[window.live_since], window.request_count)

    previous_at: datetime | None = None
    for window in windows:
        if previous_at and window.measured_at - previous_at > max_gap:
            yield previous_at + max_gap, None  # a point without a value leaves a gap in the line
        is_half_full = window.request_count >= min(MIN_SAMPLE_SIZE, largest_by_release[window.live_since]) / 2
        is_uniform = window.span > timedelta(0) and window.failure_count in (0, window.request_count)
        is_latest = window is windows[-1]
        if is_half_full or is_uniform or is_latest:
            yield window.measured_at, window.percent
        previous_at = window.measured_at

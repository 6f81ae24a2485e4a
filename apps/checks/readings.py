"""Read-only metrics from the external probe: the chart's time series and its summary values."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Sequence
from datetime import datetime, timedelta
from typing import Any, NamedTuple
from uuid import UUID

from django.db import connection
from django.db.models import Count, Q, Sum
from django.utils import timezone

from apps.checks.models import ProbeRound
from apps.deployments.models import Environment
from apps.incidents.health import Measurement
from apps.incidents.page.chart import Point, Readings

MAX_CHART_POINTS = 240
DEFAULT_PROBE_INTERVAL = timedelta(seconds=10)
CURRENT_WINDOW = timedelta(seconds=60)  # a small latest round is topped up from this window
RECENT_ROUND_COUNT = 6  # one minute at the default interval
LATEST_ROUND_WINDOW = timedelta(seconds=9)  # covers only the latest round
MIN_SAMPLE_SIZE = 20  # smaller samples are shown as "1 of 6"
MAX_CHART_GAP = timedelta(seconds=60)  # a longer gap breaks the chart's line
STALE_AFTER = timedelta(seconds=90)  # extended for probes with a longer interval
BASELINE_WINDOW = timedelta(hours=1)  # the period before the release went live


def get_error_rate_series(environment: Environment, since: datetime, until: datetime | None = None) -> list[Point]:
    """Return (timestamp, error rate) points from `since`, oldest first, downsampled for the chart.

    Gaps in the data get a point with no value, so that the line is not drawn across them.
    """
    until = until or timezone.now()
    bucket_seconds = max(DEFAULT_PROBE_INTERVAL.total_seconds(), (until - since).total_seconds() / MAX_CHART_POINTS)
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT max(at), 100.0 * sum(failures) / nullif(sum(requests), 0) FROM checks_proberound
               WHERE environment_id = %s AND at >= %s AND at <= %s
               GROUP BY date_bin(make_interval(secs => %s), at, %s) ORDER BY 1""",
            [environment.pk, since, until, bucket_seconds, since],
        )
        points = [(timestamp, float(percent)) for timestamp, percent in cursor.fetchall() if percent is not None]
    return list(_insert_gap_markers(points, max(MAX_CHART_GAP, timedelta(seconds=4 * bucket_seconds))))


def get_error_rates_since(environments: Iterable[Any], since: datetime) -> dict[Any, tuple[float, int]]:
    """Map environment ids to (error rate from 0 to 100, number of rounds with failures) since `since`.

    Environments without requests are omitted.
    """
    rounds = ProbeRound.objects.filter(environment__in=list(environments), at__gte=since).values("environment")
    totals = rounds.annotate(
        failed=Sum("failures"), total=Sum("requests"), failed_rounds=Count("pk", filter=Q(failures__gt=0))
    ).order_by()
    return {
        row["environment"]: (100.0 * row["failed"] / row["total"], row["failed_rounds"])
        for row in totals
        if row["total"]
    }


class ErrorSample(NamedTuple):
    """Recent request and failure counts. `measured_at` is the time of the latest round."""

    request_count: int
    failure_count: int
    measured_at: datetime

    @property
    def percent(self) -> float:
        """The error rate, 0 to 100."""
        return 100.0 * self.failure_count / self.request_count


def iter_measurements(environments: Collection[Environment], now: datetime) -> Iterator[tuple[UUID, Measurement]]:
    """Yield each environment's current error rate together with its threshold. One query."""
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT e.id, r.at, r.requests, r.failures FROM deployments_environment e CROSS JOIN LATERAL
                 (SELECT at, requests, failures FROM checks_proberound
                  WHERE environment_id = e.id ORDER BY at DESC LIMIT %s) r
               WHERE e.id = ANY(%s) ORDER BY r.at DESC""",
            [RECENT_ROUND_COUNT, [environment.pk for environment in environments]],
        )
        samples_by_environment = defaultdict(list)
        for pk, measured_at, request_count, failure_count in cursor.fetchall():
            samples_by_environment[pk].append(ErrorSample(request_count, failure_count, measured_at))
    for environment in environments:
        if sample := _sum_latest_rounds(samples_by_environment[environment.pk], environment.live_since):
            threshold = environment.error_limit_percent
            text = f"{format_error_rate(sample)} (threshold {threshold:g}%)"
            yield (
                environment.pk,
                Measurement(
                    sample.percent, threshold, text, sample.measured_at, _is_stale(environment, sample.measured_at, now)
                ),
            )


def format_error_rate(sample: ErrorSample) -> str:
    """Format the error rate as a percentage, or as counts if the sample is small."""
    if sample.request_count < MIN_SAMPLE_SIZE:
        return f"{sample.failure_count} of {sample.request_count} requests failed"
    return f"{sample.percent:.3g}% error rate"


def _sum_latest_rounds(rounds: Sequence[ErrorSample], live_since: datetime | None) -> ErrorSample | None:
    """Sum the latest rounds within CURRENT_WINDOW until the sample reaches MIN_SAMPLE_SIZE.

    Rounds from earlier releases are ignored once the live release has been probed.
    """
    rounds = [sample for sample in rounds if live_since and sample.measured_at >= live_since] or rounds
    request_count = failure_count = 0
    for sample in rounds:
        if request_count >= MIN_SAMPLE_SIZE or rounds[0].measured_at - sample.measured_at >= CURRENT_WINDOW:
            break
        request_count, failure_count = request_count + sample.request_count, failure_count + sample.failure_count
    return ErrorSample(request_count, failure_count, rounds[0].measured_at) if request_count else None


def _is_stale(environment: Environment, measured_at: datetime, now: datetime) -> bool:
    """Return True if newer rounds are overdue, or if the timestamp is in the future because of clock skew."""
    interval_seconds = (environment.probe or {}).get("every_seconds")
    max_age = (
        timedelta(seconds=2.5 * min(interval_seconds, 3600))
        if isinstance(interval_seconds, int | float)
        else STALE_AFTER
    )
    return now - measured_at > max(STALE_AFTER, max_age) or measured_at > max(now, timezone.now()) + STALE_AFTER


def get_chart_metrics(
    environment: Environment, before: datetime | None = None, now: datetime | None = None
) -> Readings:
    """Return the summary metrics for the chart. `before` is when the suspect release went live. Two queries."""
    now = now or timezone.now()
    rounds = list(ProbeRound.objects.filter(environment=environment).order_by("-at")[:RECENT_ROUND_COUNT])
    if not rounds:
        return Readings(None, None, None, None, "", None, stale=True)
    latest_round = rounds[0]
    sample = _sum_latest_rounds(
        [ErrorSample(probe_round.requests, probe_round.failures, probe_round.at) for probe_round in rounds],
        environment.live_since,
    )
    with connection.cursor() as cursor:
        cursor.execute(
            """SELECT max(slowest_ms) FILTER (WHERE at > %(recent)s),
                      percentile_cont(0.5) WITHIN GROUP (ORDER BY 100.0 * failures / nullif(requests, 0))
                        FILTER (WHERE at < %(before)s),
                      percentile_cont(0.5) WITHIN GROUP (ORDER BY slowest_ms) FILTER (WHERE at < %(before)s)
               FROM checks_proberound WHERE environment_id = %(environment)s
                 AND (at > %(recent)s OR (at >= %(from)s AND at < %(before)s))""",
            {
                "environment": environment.pk,
                "recent": latest_round.at - LATEST_ROUND_WINDOW,
                "before": before or latest_round.at - LATEST_ROUND_WINDOW,
                "from": (before or latest_round.at - LATEST_ROUND_WINDOW) - BASELINE_WINDOW,
            },
        )
        max_latency, baseline_error_rate, baseline_latency = cursor.fetchone()
    return Readings(
        sample.percent if sample else None,
        baseline_error_rate,
        max_latency,
        None if baseline_latency is None else round(baseline_latency),
        latest_round.version,
        latest_round.at,
        stale=_is_stale(environment, latest_round.at, now),
        detail=latest_round.detail,
    )


def _insert_gap_markers(points: list[tuple[datetime, float]], max_gap: timedelta) -> Iterator[Point]:
    previous_at: datetime | None = None
    for timestamp, percent in points:
        if previous_at and timestamp - previous_at > max_gap:
            yield previous_at + max_gap, None
        yield timestamp, percent
        previous_at = timestamp

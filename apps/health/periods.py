"""Divides an environment's time into periods, which decide the release that a sample counts for.

A release is deploying from the last sighting of its predecessor until it has started and warmed up. Samples from that
time count for neither release, but they do count as downtime. Nor does a run's maintenance page count for a release.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from uuid import UUID

from apps.core.array_lookups import match_ids
from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.health.window import Interval

MAX_ROLLOUT_DURATION = timedelta(minutes=15)
MAX_START_UP_DURATION = timedelta(minutes=1)  # after this, a live release that does not respond has stopped serving
PRE_RELEASE_PERIOD = timedelta(minutes=15)
WARM_UP_DETAIL = "The release is within its start-up time."
MAINTENANCE_DETAIL = "Maintenance mode is on."
# What `get_current_period` reads of an environment.
PERIOD_FIELDS = (
    "created_at",
    "live_id",
    "live_since",
    "desired_id",
    "stuck_reason",
    "serving_since",
    "waiting_since",
    "waiting_reason",
    "maintenance_started_at",
    "maintenance_ended_at",
    "probe_settings",
    "error_threshold_percent",
)


class PeriodKind(StrEnum):
    DEPLOYING = "deploying"
    SERVING = "serving"
    MAINTENANCE = "maintenance"  # only a current period, because its rounds are stored without measurements
    NOT_OBSERVED = "not_observed"  # the release is unknown; there may still be samples


@dataclass(frozen=True)
class Period:
    """A part of an environment's timeline. `deployment_id` is the release that serves or is being deployed.

    For a deployment in progress, `detail` says what it waits for or, if it `is_stalled`, why it is stuck.
    """

    kind: PeriodKind
    start: datetime
    end: datetime
    deployment_id: UUID | None = None
    detail: str = ""
    is_stalled: bool = False


def get_current_period(environment: Environment, now: datetime) -> Period:
    """Return the period in progress, which ends at `now`. No query."""
    live_id, live_since = environment.live_id, environment.live_since
    if environment.maintenance_started_at and environment.is_under_maintenance and not environment.stuck_reason:
        start = min(environment.maintenance_started_at, now)
        return Period(PeriodKind.MAINTENANCE, start, now, live_id, MAINTENANCE_DETAIL)
    if live_id is None or live_since is None:
        return Period(PeriodKind.NOT_OBSERVED, min(environment.created_at, now), now)
    if environment.waiting_since and environment.is_waiting_to_start:
        start = min(environment.waiting_since, now)
        detail = environment.stuck_reason or environment.waiting_reason
        return Period(PeriodKind.DEPLOYING, start, now, live_id, detail, is_stalled=bool(environment.stuck_reason))
    serving_start = get_serving_start(environment, live_since, environment.serving_since)
    if serving_start > max(now, live_since):
        return Period(PeriodKind.DEPLOYING, min(live_since, now), now, live_id, WARM_UP_DETAIL)
    serving_start = max(serving_start, environment.maintenance_ended_at or serving_start)
    return Period(PeriodKind.SERVING, min(serving_start, now), now, live_id)


def get_current_periods(environments: Collection[Environment], now: datetime) -> dict[UUID, Period]:
    """Return each environment's current period. One query if any of PERIOD_FIELDS is deferred, and otherwise none."""
    rows = {environment.pk: environment for environment in environments}
    if deferred_ids := [pk for pk, row in rows.items() if row.get_deferred_fields().intersection(PERIOD_FIELDS)]:
        rows |= {row.pk: row for row in Environment.objects.filter(match_ids("pk", deferred_ids)).only(*PERIOD_FIELDS)}
    return {pk: get_current_period(row, now) for pk, row in rows.items()}


def has_traffic_split(environment: Environment) -> bool:
    """Return True if the host last reported several releases as serving, split by percentage or by URL."""
    host = environment.host_state
    serving_releases = {release for release, percent in host.percent_by_reference.items() if percent}
    is_split = len(serving_releases or set(host.reference_by_url.values())) > 1
    return is_split and environment.connections.filter(role="hosting").exists()  # a report outlives its connection


def is_rolling_out(environment: Environment) -> bool:
    """Return True if two requests may be answered by different releases."""
    return environment.desired_id is not None or has_traffic_split(environment)


def get_serving_start(environment: Environment, live_since: datetime, serving_since: datetime | None) -> datetime:
    """Return when a release had both started and warmed up."""
    return max(live_since + timedelta(seconds=environment.monitoring.warm_up_seconds), serving_since or live_since)


def get_serving_interval(live_period: LivePeriod, now: datetime) -> Interval | None:
    """Return the time up to `now` whose samples count for the period's release, or None if it has not served."""
    environment = live_period.environment
    start = get_serving_start(environment, live_period.started_at, live_period.serving_since)
    end = live_period.last_seen_at or live_period.ended_at
    if end is None and environment.is_waiting_to_start:
        end = environment.waiting_since
    if start > now or (end and end <= start):
        return None
    return Interval(start, min(end or now, now))


def list_periods(environment: Environment, since: datetime, until: datetime) -> list[Period]:
    """Return the contiguous periods from `since` to `until`, oldest first. One query."""
    periods: list[Period] = []
    for period in _iter_periods(environment, since, until):
        start, end = periods[-1].end if periods else since, min(period.end, until)
        if start >= end:
            continue
        if periods and (periods[-1].kind, periods[-1].deployment_id) == (period.kind, period.deployment_id):
            start = periods.pop().start
        periods.append(replace(period, start=start, end=end))
    return periods


def list_periods_before(environment: Environment, release: Deployment, live_at: datetime) -> list[Period]:
    """Return the PRE_RELEASE_PERIOD before a release's rollout, without any deployment's downtime. One query.

    It starts no earlier than the previous release began to serve, so that an older release's outage does not count.
    """
    # It may have served requests since it was deployed. A longer wait means that the build was promoted later.
    was_promoted_later = live_at - release.deployed_at > MAX_ROLLOUT_DURATION
    until = live_at if was_promoted_later else min(release.deployed_at, live_at)
    periods = [
        period
        for period in list_periods(environment, until - MAX_ROLLOUT_DURATION - PRE_RELEASE_PERIOD, until)
        if period.kind is not PeriodKind.DEPLOYING and period.deployment_id != release.pk
    ]
    if not periods:
        return []
    serving_starts = [period.start for period in periods if period.kind is PeriodKind.SERVING]
    since = max([periods[-1].end - PRE_RELEASE_PERIOD, *serving_starts])
    return [replace(period, start=max(period.start, since)) for period in periods if period.end > since]


def _iter_periods(environment: Environment, since: datetime, until: datetime) -> Iterator[Period]:
    """Yield periods in order. They can be empty, overlap their predecessor, or exceed the range."""
    rows = environment.live_periods.exclude(ended_at__lt=since).filter(started_at__lte=until + MAX_ROLLOUT_DURATION)
    last_seen_at = None
    for row in rows.order_by("started_at", "ended_at"):
        if last_seen_at and row.started_at - last_seen_at <= MAX_ROLLOUT_DURATION:
            yield Period(PeriodKind.DEPLOYING, last_seen_at, row.started_at, row.deployment_id)
        else:
            yield Period(PeriodKind.NOT_OBSERVED, since, row.started_at)
        if serving := get_serving_interval(row, until):
            yield Period(PeriodKind.DEPLOYING, row.started_at, serving.start, row.deployment_id)
            yield Period(PeriodKind.SERVING, serving.start, serving.end, row.deployment_id)
        elif row.ended_at:
            yield Period(PeriodKind.DEPLOYING, row.started_at, row.ended_at, row.deployment_id)
        if row.ended_at is None:
            yield get_current_period(environment, until)
        last_seen_at = row.last_seen_at or row.ended_at
    yield Period(PeriodKind.NOT_OBSERVED, since, until)

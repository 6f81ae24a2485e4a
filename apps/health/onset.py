"""When a failure began, which is the start of the incident that is declared for it."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.deployments.models import Environment, VerificationState
from apps.health.models import ReleaseObservation
from apps.health.path_types import UNAVAILABLE_STATUSES
from apps.health.periods import MAX_START_UP_DURATION, get_current_period
from apps.health.samples import MAX_WINDOW, filter_measured, list_failure_times, to_samples
from apps.health.samples.error_rate import find_streak_start, get_max_failure_gap
from apps.health.status import get_health
from apps.health.warning_kinds import WarningKind

MAX_BACKDATING = timedelta(days=1)


def find_failure_start(environment: Environment, now: datetime) -> datetime:
    """Return when the live release's current failure began, or `now` if the portal has measured none.

    It is never before the release went live, which would rule out its predecessor as a rollback target.
    """
    health = get_health(environment, now)
    earliest = max(now - MAX_BACKDATING, environment.live_since or now - MAX_BACKDATING)
    starts = [now]
    if health.exceeds_threshold:
        starts.append(find_first_failed_check(environment, earliest, now))
    if health.has_warning(WarningKind.VERIFICATION_FAILED):
        observations = ReleaseObservation.objects.filter(
            live_period__environment=environment, live_period__ended_at=None
        ).order_by("created_at")
        last_pass = observations.filter(state=VerificationState.VERIFIED).last()
        if last_pass is None and earliest == environment.live_since:
            return min(earliest, now)
        since = max(earliest, last_pass.created_at) if last_pass else earliest
        starts += observations.filter(found_regression=True, created_at__gt=since).values_list("created_at", flat=True)
    return min(starts)


def find_first_failed_check(environment: Environment, since: datetime, until: datetime) -> datetime:
    """Return the start of the failed synthetic checks that lead up to `until`, or `until` if there are none."""
    max_gap = get_max_failure_gap(environment.monitoring.interval_seconds)
    return find_streak_start(list_failure_times(environment, since, until), until, max_gap)


def may_be_unreported_deployment(environment: Environment, since: datetime, now: datetime) -> bool:
    """Return whether the only failure after `since` is that a working release has just stopped responding.

    A deployment often stops the old release before the host reports the new one.
    """
    period_start = get_current_period(environment, now).start
    failed_at = find_first_failed_check(environment, max(since, period_start, now - MAX_WINDOW), now)
    if now - failed_at >= MAX_START_UP_DURATION:
        return False
    rounds = filter_measured(period_start, now).filter(environment=environment).order_by("at")
    previous = rounds.filter(at__lt=failed_at).last()
    failed = rounds.filter(at__gte=failed_at, failures__gt=0).exclude(responses={})
    statuses = {sample.status for sample in to_samples(failed) if sample.failures}
    return bool(previous and not previous.failures and statuses) and statuses <= {None, *UNAVAILABLE_STATUSES}

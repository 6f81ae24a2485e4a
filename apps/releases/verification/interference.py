"""Finds what disturbs a window: rollouts, traffic splits, rollbacks, maintenance, incidents and outages."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.deployments.models import MONITORING_SOURCE, PUBLIC_URL_SOURCE, Environment, LivePeriod, VerificationState
from apps.deployments.scheduling import find_maintenance
from apps.health.metrics import METRIC_ROLES
from apps.health.models import ReleaseObservation
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.periods import get_serving_interval, has_traffic_split
from apps.health.samples import MAX_WINDOW, find_last_change
from apps.health.window import Window
from apps.incidents.causes import get_present_failure
from apps.releases import dependencies
from apps.releases.verification.baseline import follows_ended_outage, follows_failed_release
from apps.releases.verification.decision import DependencyContext, IncidentContext
from apps.releases.verification.hooks import find_registered_blocker
from apps.releases.verification.open_incidents import IncidentOverlap, list_overlaps


def find_blocker(environment: Environment, now: datetime) -> str:
    """Return what must end before a release can be observed, such as "the rollback", or "" if there is nothing.

    The rollback or maintenance is not identified, because some viewers of the release may not be allowed to see it.
    """
    if environment.desired:  # the host is still switching to this release
        return f"the rollout of {environment.desired}"
    if has_traffic_split(environment):
        return "the traffic split"
    if blocker := find_registered_blocker(environment):
        return blocker
    if environment.pk in find_maintenance([environment.pk], now):
        return "the maintenance"
    return ""


def has_new_sources(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    """Return True if the public URL, the monitoring settings or a metric connection changed since the warm-up began."""
    environment = observation.live_period.environment
    if observation.public_url != environment.public_url:
        return True
    changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE, MONITORING_SOURCE, *METRIC_ROLES], now)
    warm_up_start = window.start - timedelta(seconds=environment.monitoring.warm_up_seconds)
    is_warm_up_shortened = warm_up_start > now
    return is_warm_up_shortened or (changed_at is not None and changed_at > warm_up_start)


def has_ended_incident(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    """Return True if an incident that prevented a pass has ended in the window, and does not suspect the release."""
    period = observation.live_period
    return any(
        row.ended_at and window.start < row.ended_at <= now and row.incident.suspect_id != period.deployment_id
        for row in list_overlaps(period.environment_id, window.start, now)
        if row.recovery is None or _prevents_pass(row, observation, window)
    )


def load_incident_context(observation: ReleaseObservation, window: Window) -> IncidentContext:
    """Report what the incidents during the verification window mean for a pass and for a failure."""
    period = observation.live_period
    overlaps = list_overlaps(period.environment_id, window.start, window.end)
    if not overlaps:
        return IncidentContext()
    has_earlier_incident = any(_is_inherited(row, period, window) for row in overlaps)
    was_failing = observation.previous_was_failing
    if has_earlier_incident and was_failing:  # an incident's recovery is stored only after a healthy minute
        was_failing = not follows_ended_outage(period)
    return IncidentContext(
        prevents_pass=any(_prevents_pass(row, observation, window) for row in overlaps),
        has_earlier_incident=has_earlier_incident,
        previous_was_failing=was_failing,
        follows_failed_release=follows_failed_release(period),
        previously_passing_paths=_find_previously_passing_paths(period) if has_earlier_incident else frozenset(),
    )


def _is_inherited(overlap: IncidentOverlap, period: LivePeriod, window: Window) -> bool:
    """Return True if the incident's failure may have been going on when the release went live."""
    # If the failure ended only because this release replaced another, it may turn out to continue.
    had_ended = overlap.ended_at is not None and overlap.ended_at < period.started_at
    had_begun = overlap.incident.started_at < period.started_at
    return had_begun and not had_ended and not _has_passed_since(overlap, period, window)


def _prevents_pass(overlap: IncidentOverlap, observation: ReleaseObservation, window: Window) -> bool:
    if overlap.blind_spot:
        return True
    if overlap.ended_at and overlap.ended_at <= window.start:
        return False
    period = observation.live_period
    if overlap.incident.started_at >= period.started_at:
        return True
    # A fix need not wait for a stored recovery: its own window shows the end of the previous release's failure.
    return not observation.previous_was_failing and not _has_passed_since(overlap, period, window)


def _has_passed_since(overlap: IncidentOverlap, period: LivePeriod, window: Window) -> bool:
    """Return True if a release was verified between the start of the incident's latest failure and the window."""
    failure = get_present_failure(overlap.incident, period.environment_id)
    return ReleaseObservation.objects.filter(
        live_period__environment=period.environment_id,
        state=VerificationState.VERIFIED,
        started_at__gt=failure.started_at if failure.is_first else failure.detected_at,
        started_at__lt=window.start,
    ).exists()


def _find_previously_passing_paths(period: LivePeriod) -> frozenset[str]:
    """Return the paths that were passing in the previous release's last minutes."""
    previous = period.environment.live_periods.filter(started_at__lt=period.started_at).order_by("started_at").last()
    serving = get_serving_interval(previous, period.started_at) if previous else None
    if serving is None:
        return frozenset()
    verdicts = judge_paths(period.environment, max(serving.start, serving.end - MAX_WINDOW), serving.end)
    return frozenset(path for path, verdict in verdicts.items() if verdict.state is PathState.PASSING)


def load_dependency_context(observation: ReleaseObservation, window: Window, now: datetime) -> DependencyContext:
    """Report the dependencies that have failed since the window started."""
    period = observation.live_period
    failures = dependencies.list_failures(period.environment, window.start, now)
    if not failures:
        return DependencyContext()
    # Ignore an outage during which a release has been verified, such as that of an optional data store.
    passed = ReleaseObservation.objects.filter(
        live_period__environment=period.environment_id, state=VerificationState.VERIFIED
    )
    failures = [failure for failure in failures if not passed.filter(started_at__gt=failure.started_at).exists()]
    return DependencyContext(
        description=" ".join(dict.fromkeys(failure.description for failure in failures)),
        may_be_cause=any(failure.is_data_store and failure.started_at >= period.started_at for failure in failures),
        is_repeat=period.observations.filter(had_failing_dependency=True).exists(),
    )


def find_awaited_outage(observation: ReleaseObservation, now: datetime) -> str:
    """Like `find_blocker`, for the repeat of an observation that a failing dependency made inconclusive."""
    period = observation.live_period
    if observation.window:
        return ""
    previous = period.observations.exclude(finished_at=None).order_by("-finished_at").first()
    if previous is None or not previous.had_failing_dependency:
        return ""
    failures = dependencies.list_failures(period.environment, now, now)
    return next((f"the outage of {failure.subject}" for failure in failures if failure.ended_at is None), "")

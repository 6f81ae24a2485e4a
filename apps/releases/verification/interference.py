"""Finds what disturbs a window: rollouts, traffic splits, rollbacks, maintenance, incidents and outages."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import MONITORING_SOURCE, PUBLIC_URL_SOURCE, Environment, LivePeriod, VerificationState
from apps.deployments.scheduling import find_maintenance
from apps.health.metrics import METRIC_ROLES
from apps.health.models import ReleaseObservation
from apps.health.path_types import PathState
from apps.health.paths import judge_paths
from apps.health.periods import get_serving_interval, has_traffic_split
from apps.health.samples import MAX_WINDOW, find_last_change
from apps.health.window import Window
from apps.incidents.causes import select_impact_end
from apps.incidents.models import Incident
from apps.releases import dependencies
from apps.releases.verification.baseline import follows_failed_release
from apps.releases.verification.decision import DependencyContext, IncidentContext
from apps.releases.verification.hooks import find_registered_blocker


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


def has_resolved_incident(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    """Return True if an incident has ended since the window started, and this release is not its suspected cause."""
    period = observation.live_period
    return bool(_fetch_resolved_ids(period.environment_id, period.deployment_id, window.start, now))


@compiled_query
def _fetch_resolved_ids(
    environment_id: UUID, deployment_id: UUID, start: datetime, end: datetime
) -> QuerySet[Any, UUID]:
    incidents = _filter_incidents(environment_id).exclude(suspect=deployment_id)
    return incidents.filter(impact_end__gt=start, impact_end__lte=end).values_list("pk", flat=True)


@compiled_query
def _fetch_overlapping(environment_id: UUID, start: datetime, end: datetime) -> QuerySet[Incident]:
    incidents = _filter_incidents(environment_id).filter(started_at__lte=end)
    return incidents.filter(Q(impact_end=None) | Q(impact_end__gt=start)).order_by("-started_at")


def _filter_incidents(environment_id: UUID) -> QuerySet[Any]:
    """Return the environment's incidents, with when their impact on it ended."""
    return Incident.objects.unmerged().affecting(environment_id).alias(impact_end=select_impact_end(environment_id))


def load_incident_context(observation: ReleaseObservation, window: Window) -> IncidentContext:
    """Report whether incidents during the verification window began before or after the release went live."""
    period = observation.live_period
    overlapping = _fetch_overlapping(period.environment_id, window.start, window.end)
    if not overlapping:
        return IncidentContext()
    passed_verifications = ReleaseObservation.objects.filter(
        live_period__environment=period.environment_id, state=VerificationState.VERIFIED, started_at__lt=window.start
    )
    has_new_incident = False
    has_earlier_incident = False
    for incident in overlapping:
        if incident.started_at >= period.started_at:
            has_new_incident = True
            continue
        # Ignore an earlier incident if a release has been verified while it was open.
        was_verified_despite_incident = passed_verifications.filter(started_at__gt=incident.started_at).exists()
        if not was_verified_despite_incident:
            has_earlier_incident = True
    return IncidentContext(
        has_new_incident=has_new_incident,
        has_earlier_incident=has_earlier_incident,
        previous_was_failing=observation.previous_was_failing,
        follows_failed_release=follows_failed_release(period),
        previously_passing_paths=_find_previously_passing_paths(period) if has_earlier_incident else frozenset(),
    )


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

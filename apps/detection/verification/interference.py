"""Finds what mixes other effects into a window: rollouts, traffic splits, rollbacks, maintenance and incidents."""

from __future__ import annotations

from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet

from apps.deployments.models import Environment
from apps.deployments.production.host import get_hosting_connection
from apps.deployments.verification import VerificationState
from apps.detection.maintenance import find_maintenance
from apps.detection.verification.baseline import follows_failed_release
from apps.detection.verification.decision import IncidentContext
from apps.detection.verification.models import PUBLIC_URL_SOURCE, ReleaseObservation
from apps.detection.verification.source_changes import find_last_change
from apps.detection.verification.window import Window
from apps.incidents.models import Incident
from apps.incidents.release_evidence import select_impact_end
from apps.rollbacks.environment_queue import is_only_monitoring
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import EXCLUSIVE_STATES


def find_blocker(environment: Environment, now: datetime) -> str:
    """Return what must end before a window can start, as a noun phrase, or an empty string.

    It names no run or maintenance, because not everyone who may see the release may see those.
    """
    if environment.desired:
        return f"the rollout of {environment.desired}"
    if _has_traffic_split(environment):
        return "the traffic split"
    # This includes maintenance mode, which a run must turn off before it finishes or only monitors.
    for run in Rollback.objects.filter(environment=environment, state__in=EXCLUSIVE_STATES):
        if not is_only_monitoring(run):
            return "the rollback"
    if environment.pk in find_maintenance([environment.pk], now):
        return "the maintenance"
    return ""


def _has_traffic_split(environment: Environment) -> bool:
    """Return True if the hosting provider serves several releases, split by percentage or by URL."""
    shares = environment.host_report.get("shares") or {}
    references_by_url = environment.host_report.get("addresses") or {}
    serving = {reference for reference, percent in shares.items() if percent}
    if not serving:
        serving = set(references_by_url.values())
    return len(serving) > 1 and get_hosting_connection(environment) is not None


def has_new_url(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    """Return True if the public URL or its version endpoint has changed since the window started."""
    environment = observation.live_period.environment
    if observation.public_url != environment.public_url:
        return True
    changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE], now)
    return changed_at is not None and changed_at > window.start


def has_resolved_incident(observation: ReleaseObservation, window: Window, now: datetime) -> bool:
    """Return True if an incident that does not suspect the release has ended since the window started."""
    period = observation.live_period
    incidents = _filter_incidents(period.environment_id).exclude(suspect=period.deployment_id)
    return incidents.filter(impact_end__gt=window.start, impact_end__lte=now).exists()


def _filter_incidents(environment_id: UUID) -> QuerySet[Any]:
    """Return the environment's incidents, with when their impact on it ended."""
    return Incident.objects.unmerged().affecting(environment_id).alias(impact_end=select_impact_end(environment_id))


def load_incident_context(observation: ReleaseObservation, window: Window) -> IncidentContext:
    """Summarise the incidents that overlap the window.

    An incident that began before this release is ignored if a release has been verified since it began.
    """
    period = observation.live_period
    incidents = _filter_incidents(period.environment_id).filter(started_at__lte=window.end)
    overlapping = list(incidents.filter(Q(impact_end=None) | Q(impact_end__gt=window.start)).order_by("-started_at"))
    if not overlapping:
        return IncidentContext()
    verified = ReleaseObservation.objects.filter(
        live_period__environment=period.environment_id, state=VerificationState.VERIFIED, started_at__lt=window.start
    )
    has_new_incident = False
    has_earlier_incident = False
    for incident in overlapping:
        if incident.started_at >= period.started_at:
            has_new_incident = True
        elif not verified.filter(started_at__gt=incident.started_at).exists():
            has_earlier_incident = True
    return IncidentContext(
        has_new_incident, has_earlier_incident, observation.previous_was_failing, follows_failed_release(period)
    )

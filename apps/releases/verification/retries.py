"""Observes a live release again when what made its verdict inconclusive may have changed."""

from __future__ import annotations

from datetime import datetime, timedelta
from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.core.clock import database_now
from apps.core.leases import Lease, process_due
from apps.core.periodic_tasks import periodic_task
from apps.deployments import events as deployment_events
from apps.deployments.models import IDLE_INTERVAL, Environment, VerificationState
from apps.deployments.services import find_probe_route, lock_environment
from apps.health.metrics import load_metric_sources, sample_metrics
from apps.health.models import ReleaseObservation, SampleProblem
from apps.health.probes import probe_paths
from apps.incidents import events as incident_events
from apps.incidents.models import AffectedEnvironment, Incident
from apps.releases.tracking.live_release import request_verification
from apps.releases.verification.open_incidents import list_overlaps
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

ENVIRONMENT_EVENT_KINDS = {deployment_events.ENVIRONMENT_CHANGED.name, deployment_events.ENVIRONMENT_RESTORED.name}
SCOPE_EVENT_KINDS = {
    incident_events.RECOVERED.name,
    incident_events.ENVIRONMENT_RECOVERED.name,
    incident_events.ENVIRONMENT_REMOVED.name,
}
MIN_RETRY_DELAY, MAX_RETRY_DELAY = timedelta(seconds=10), timedelta(minutes=10)
RETRY_LEASE = timedelta(minutes=3)
BATCH_SIZE = 20


@event_handler(
    "retry inconclusive verifications",
    deployment_events.ENVIRONMENT_CHANGED,
    deployment_events.ENVIRONMENT_RESTORED,
    deployment_events.SERVICE_RESTORED,
    incident_events.RESOLVED,
    incident_events.RECOVERED,
    incident_events.ENVIRONMENT_RECOVERED,
    incident_events.ENVIRONMENT_REMOVED,
    eager=True,
)
def retry_inconclusive(event: Event) -> None:
    """Retry inconclusive verifications after an environment is changed or restored, or an incident in it ends."""
    environments = _filter_environments(event).order_by("pk")
    for environment in environments.filter(archived_at=None, live__verification_state=VerificationState.INCONCLUSIVE):
        _retry(environment)


def _filter_environments(event: Event) -> QuerySet[Environment]:
    """Return the environments in which an event calls for another verification attempt."""
    if event.kind in ENVIRONMENT_EVENT_KINDS:
        return Environment.objects.filter(pk=event.subject_id)
    if event.kind == deployment_events.SERVICE_RESTORED.name:
        return Environment.objects.filter(service=UUID(event.subject_id))
    return _filter_incident_environments(event)


def _filter_incident_environments(event: Event) -> QuerySet[Environment]:
    """Return the environments in which this event ends an incident, which may have disturbed their verification.

    Those that still run the release suspected of causing the incident are left out.
    """
    assert event.incident_id is not None
    incident = Incident.objects.filter(pk=event.incident_id, drill__schedule=None).first()
    if incident is None:  # it was opened by a scheduled drill, which must not change a verification result
        return Environment.objects.none()
    if event.kind == incident_events.RECOVERED.name:  # measured, so the incident may still prevent a pass
        now = database_now()
        if any(row.ended_at is None for row in list_overlaps(UUID(event.subject_id), now, now)):
            return Environment.objects.none()
    if event.kind in SCOPE_EVENT_KINDS:  # one environment recovered or was removed from the incident
        return Environment.objects.filter(pk=event.subject_id).exclude(live=incident.suspect_id)
    additional_ids = AffectedEnvironment.objects.filter(incident=incident).values("environment")
    affected = Environment.objects.filter(Q(pk=incident.environment_id) | Q(pk__in=additional_ids))
    return affected.exclude(live=incident.suspect_id)


@transaction.atomic
def _retry(environment: Environment) -> None:
    live = lock_environment(environment).live
    if live and live.verification_state == VerificationState.INCONCLUSIVE:
        request_verification(live)


def get_due_retries(now: datetime | None = None) -> QuerySet[ReleaseObservation]:
    return ReleaseObservation.objects.filter(retry_at__lte=now or Now())


@periodic_task("retry unmeasured verifications", interval_seconds=10, due=[get_due_retries])
def retry_unmeasured() -> None:
    """Observe releases again once the sources that their last observation could not read respond."""
    due = get_due_retries(database_now()).order_by("retry_at")
    process_due(due, "retry_at", RETRY_LEASE, _retry_if_readable, limit=BATCH_SIZE)


def _retry_if_readable(lease: Lease[ReleaseObservation]) -> None:
    now = database_now()
    observation = lease.row
    current = lease.held.filter(
        live_period__ended_at=None,
        live_period__environment__archived_at=None,
        live_period__deployment__verification_attempt=observation.attempt,
    )
    if current.exists() and not _can_read_sources(observation, now):
        waited = now - (observation.finished_at or now)
        max_delay = MAX_RETRY_DELAY if observation.live_period.environment.monitoring.is_continuous else IDLE_INTERVAL
        lease.held.update(retry_at=now + min(max(waited / 10, MIN_RETRY_DELAY), max_delay))
        return
    with transaction.atomic():
        live = lock_environment(observation.live_period.environment).live
        if live and current.exists():
            request_verification(live)
        lease.held.update(retry_at=None)


def _can_read_sources(observation: ReleaseObservation, now: datetime) -> bool:
    """Request each path and connection that the observation could not read. A site that is down counts as read."""
    environment = observation.live_period.environment
    unread = set(observation.samples.filter(problem=SampleProblem.SOURCE_ERROR).values_list("source", "path"))
    paths = [path for _, path in unread if path]
    if paths and environment.public_url:
        results = probe_paths(environment, find_probe_route(environment), paths)
        if not all(result.chain.final.is_measured for result in results):
            return False
    sources = [source for source in load_metric_sources(environment) if (source.role, "") in unread]
    return all(sample_metrics(source, 1, now).problem != SampleProblem.SOURCE_ERROR for source in sources)

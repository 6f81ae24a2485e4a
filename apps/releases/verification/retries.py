"""Observes a live release again when what made its verdict inconclusive may have changed."""

from __future__ import annotations

from uuid import UUID

from django.db import transaction
from django.db.models import Q, QuerySet

from apps.deployments import events as deployment_events
from apps.deployments.models import Environment, VerificationState
from apps.deployments.services import lock_environment
from apps.incidents import events as incident_events
from apps.incidents.models import AffectedEnvironment, Incident
from apps.releases.tracking.live_release import request_verification
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event

ENVIRONMENT_EVENT_KINDS = {deployment_events.ENVIRONMENT_CHANGED.name, deployment_events.ENVIRONMENT_RESTORED.name}
SCOPE_EVENT_KINDS = {incident_events.ENVIRONMENT_RECOVERED.name, incident_events.ENVIRONMENT_REMOVED.name}


@event_handler(
    "retry inconclusive verifications",
    deployment_events.ENVIRONMENT_CHANGED,
    deployment_events.ENVIRONMENT_RESTORED,
    deployment_events.SERVICE_RESTORED,
    incident_events.RESOLVED,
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

"""The releases that an incident is blamed on or that failed during it, and their events for the timeline."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime

from django.db.models import Exists, OuterRef, Q

from apps.deployments.events import DEPLOYMENT_REGISTERED, LIVE_AFTER_RUN, OBSERVED_LIVE, VERIFICATION_FAILED, WENT_LIVE
from apps.deployments.models import Deployment, RunPurpose, VerificationState
from apps.health.models import ReleaseObservation
from apps.incidents.causes import get_causes
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import SUSPECT_CLEARED
from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import RollbackState
from apps.timeline.models import Event

GO_LIVE_KINDS = (WENT_LIVE.name, OBSERVED_LIVE.name, LIVE_AFTER_RUN.name)


def list_suspects(incident: Incident) -> list[Deployment]:
    """Return the releases blamed for the incident or, unless they were withdrawn since, for its duplicates."""
    duplicates = get_causes().filter(merged_into=incident).select_related("suspect").order_by("number")
    suspects = [source.suspect for source in (incident, *duplicates) if source.suspect]
    return list(dict.fromkeys(suspects))


def list_failed(incident: Incident) -> list[Deployment]:
    """Return the releases that failed verification while live in `incident.environment` during the incident.

    They are in the order of their failures. There are none if a user has withdrawn the blame.
    """
    if incident.suspect is None and incident.events.filter(kind=SUSPECT_CLEARED.name).exists():
        return []
    passes_before_start = ReleaseObservation.objects.filter(
        live_period=OuterRef("live_period"),
        state=VerificationState.VERIFIED,
        finished_at__range=(OuterRef("finished_at"), incident.started_at),
    )
    failures = ReleaseObservation.objects.filter(
        Q(live_period__ended_at=None) | Q(live_period__ended_at__gt=incident.started_at),
        ~Exists(passes_before_start),
        live_period__environment=incident.environment_id,
        state=VerificationState.FAILED,
    )
    if incident.resolved_at:
        failures = failures.filter(finished_at__lte=incident.resolved_at)
    failures = failures.select_related("live_period__deployment").order_by("finished_at")
    return list(dict.fromkeys(failure.live_period.deployment for failure in failures))


def list_cause_seqs(incident: Incident) -> list[int]:
    """Return the sequence numbers of each blamed release's deployment and failed verification.

    If no one has blamed a release, use those that failed, or else those that were rolled back.
    These events usually precede the incident, so they are not part of its history.
    """
    seqs = []
    for suspect in list_suspects(incident) or list_failed(incident) or _list_rolled_back(incident):
        events = Event.objects.filter(
            organisation_id=incident.organisation_id,
            subject_kind="deployment",
            subject_id__in=[str(pk) for pk in (suspect.pk, *suspect.merged_ids)],
            kind__in=[*GO_LIVE_KINDS, DEPLOYMENT_REGISTERED.name, VERIFICATION_FAILED.name],
        )
        selected = _iter_cause_events(list(events.order_by("occurred_at", "seq")), incident.started_at)
        seqs += [event.seq for event in selected if event.seq]
    return seqs


def _list_rolled_back(incident: Incident) -> list[Deployment]:
    """Only the primary environment counts, because a coordinated rollback would repeat the events for each member."""
    runs = Rollback.objects.with_purpose(RunPurpose.ROLL_BACK).filter(build_incident_filter(incident.pk))
    runs = runs.filter(state=RollbackState.SUCCEEDED, environment=incident.environment_id)
    return list(Deployment.objects.filter(pk__in=runs.values("previous")))


def _iter_cause_events(events: Sequence[Event], started_at: datetime) -> Iterator[Event]:
    """Yield the go-live that led to the incident, and the first failure since. A release can go live several times."""
    deployments = [event for event in events if event.kind in GO_LIVE_KINDS]
    if not deployments:  # it was registered as live, or its rollout never finished
        deployments = [event for event in events if event.kind == DEPLOYMENT_REGISTERED.name]
    if deployments:
        # An estimated start can precede the release that caused it.
        deployment = next((event for event in reversed(deployments) if event.occurred_at <= started_at), deployments[0])
        yield deployment
        events = events[events.index(deployment) :]
    if failure := next((event for event in events if event.kind == VERIFICATION_FAILED.name), None):
        yield failure

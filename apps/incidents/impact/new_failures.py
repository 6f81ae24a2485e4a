"""Recognises a new failure in an open incident, stores its start, and returns the incident to Investigating.

A new failure is a relapse, a later release that fails, or an outage that returns after a change had ended it. Each is
recorded once, when it is observed, so it cannot undo a state that the incident enters afterwards.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django.db import transaction
from django.db.models import Max

from apps.core.clock import database_now
from apps.deployments.models import (
    BACKWARD_PURPOSES,
    REMEDY_PURPOSES,
    Deployment,
    Environment,
    VerificationState,
    build_purpose_filter,
)
from apps.health.models import Condition, ConditionKind, Failure, ReleaseObservation
from apps.health.onset import may_be_unreported_deployment
from apps.health.outages import was_passing
from apps.health.samples import MAX_FAILURE_GAP
from apps.health.status import Health
from apps.health.warning_kinds import WarningKind
from apps.incidents import events
from apps.incidents.impact import scope
from apps.incidents.models import AffectedEnvironment, Incident
from apps.incidents.states import IncidentState, transition
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import corrected_time

DIAGNOSIS_KINDS = (events.IDENTIFIED.name, events.SUSPECTED.name, events.RECOVERY_HALTED.name)


class NewFailure(NamedTuple):
    """A failure after the incident's first. It starts with its release, unless that had worked."""

    started_at: datetime
    detected_at: datetime


def get_new_failure(incident: Incident, environment_id: UUID) -> NewFailure | None:
    """Return the environment's latest new failure, or None if it has had only the incident's first. No query."""
    stored = incident.new_failures.get(str(environment_id))
    if stored is None:
        return None
    return NewFailure(datetime.fromisoformat(stored["started_at"]), datetime.fromisoformat(stored["detected_at"]))


def find_earlier_start(incident: Incident, environment_id: UUID, at: datetime) -> datetime:
    """Return the start of the failure that the incident had at that time. The incident stores only its latest."""
    detections = incident.events.filter(kind=events.FAILURE_DETECTED.name, subject_id=str(environment_id))
    detected_at: datetime | None = (
        detections.alias(time=corrected_time()).filter(time__lte=at).aggregate(at=Max(corrected_time()))["at"]
    )
    # A row from before the declaration is the first failure, whose start a person may have corrected.
    failures = Failure.objects.filter(environment=environment_id, started_at__range=(incident.declared_at, at))
    failure = failures.order_by("started_at").last()
    if failure and not (detected_at and failure.ended_at and failure.ended_at < detected_at):
        return failure.started_at
    # A failure that a user or an alert reported has no row, and nor has one from before rows were kept.
    return detected_at or incident.started_at


def find_stuck_rollout(row: AffectedEnvironment) -> datetime | None:
    """Return the start of a later deployment that is stuck and has not been recorded."""
    stuck = row.environment.stuck_release
    if stuck is None or not _is_later(row, stuck.deployed_at) or _find_restoring_run(row, stuck):
        return None
    return stuck.deployed_at


def find_failed_release(row: AffectedEnvironment, health: Health) -> datetime | None:
    """Return when a later release went live, if it has failed verification or a smoke test and was not recorded."""
    live_since = row.environment.live_since
    has_failed_verification = health.has_warning(WarningKind.VERIFICATION_FAILED)
    if not (has_failed_verification or health.smoke_test_failed_at) or not _is_later(row, live_since):
        return None
    live = row.environment.live
    if live is None:
        return None
    # A smoke test can also fail because the incident's own failure continues, unless that was thought to be fixed.
    is_blamed = has_failed_verification or live.adverse_evidence_at or row.incident.state == IncidentState.MONITORING
    return live_since if is_blamed and not _find_restoring_run(row, live) else None


def find_returned_outage(row: AffectedEnvironment, health: Health, breaches: Sequence[Condition]) -> datetime | None:
    """Return the start of checks that began to fail after the last release or run, and were not recorded.

    This needs no stored recovery, which an alert or a warning can prevent.
    """
    outages = [breach for breach in breaches if breach.kind == ConditionKind.CHECKS]
    onset = min((outage.since for outage in outages if outage.is_open), default=None)
    if onset is None or not health.failing_path_breach:
        return None
    if any(not outage.is_open and onset - outage.last_seen_at <= MAX_FAILURE_GAP for outage in outages):
        return None  # it continues the previous one
    changed_at = max(filter(None, (row.environment.live_since, _find_fix_time(row))), default=None)
    if changed_at is None or onset < changed_at or not _is_later(row, changed_at):
        return None
    return None if may_be_unreported_deployment(row.environment, onset, database_now()) else _find_start(row, onset)


def record_relapse(row: AffectedEnvironment, onset: datetime, recovered_at: datetime) -> None:
    """Record a failure that follows the environment's recovery. The incident must be locked."""
    previous = get_new_failure(row.incident, row.environment_id)
    is_recorded = previous and previous.detected_at > recovered_at and not _is_later(row, row.environment.live_since)
    if not is_recorded and (started_at := _find_start(row, onset, recovered_at)):
        record(row, started_at)
    elif row.incident.state == IncidentState.MONITORING:  # even if it is a rollback's own fault
        _resume_investigation(row.incident)


def record_trigger(row: AffectedEnvironment) -> None:
    """Record a met trigger or a failed verification, if it is about a later release. The incident must be locked."""
    live = row.environment.live
    is_later = live and _is_later(row, row.environment.live_since) and not _find_restoring_run(row, live)
    if is_later and (started_at := _find_start(row, database_now())):
        record(row, started_at)


def record_new_outage(environment: Environment, started_at: datetime) -> None:
    """Record an outage with another cause than the last, in each open incident that has not noticed it. Idempotent.

    It can follow a fix so closely that the checks alone do not tell it from the earlier one.
    """
    for incident in Incident.objects.active().affecting(environment):
        with transaction.atomic():
            for row in scope.list_affected_environments(scope.lock_incident(incident)):
                if row.environment_id == environment.pk and _is_later(row, started_at):
                    record(row, started_at)


def record(row: AffectedEnvironment, started_at: datetime) -> None:
    """Store and log a new failure, and withdraw a state that describes an earlier one. The incident must be locked."""
    incident, environment = row.incident, row.environment
    _save(incident, environment.pk, NewFailure(started_at, database_now()))
    record_event(events.FAILURE_DETECTED, environment, by=SYSTEM, incident=incident, environment=str(environment))
    if incident.state == IncidentState.MONITORING or _is_diagnosis_outdated(row):
        _resume_investigation(incident)


def merge(duplicate: Incident, survivor: Incident, environment_id: UUID) -> None:
    """Give the locked survivor the later new failure of the two."""
    failures = [get_new_failure(incident, environment_id) for incident in (duplicate, survivor)]
    if latest := max(filter(None, failures), default=None):
        _save(survivor, environment_id, latest)


def _save(incident: Incident, environment_id: UUID, failure: NewFailure) -> None:
    stored = {"started_at": failure.started_at.isoformat(), "detected_at": failure.detected_at.isoformat()}
    incident.new_failures[str(environment_id)] = stored
    incident.save(update_fields=["new_failures"])


def _resume_investigation(incident: Incident) -> None:
    transition(incident, IncidentState.INVESTIGATING)
    incident.save(update_fields=["state"])
    record_event(events.INVESTIGATION_RESUMED, incident, by=SYSTEM, incident=incident)


def _is_diagnosis_outdated(row: AffectedEnvironment) -> bool:
    """Return whether the cause was identified under an earlier release. Under the same one, a relapse can share it."""
    stuck = row.environment.stuck_release
    changed_at = stuck.deployed_at if stuck else row.environment.live_since
    if row.incident.state != IncidentState.IDENTIFIED or changed_at is None:
        return False
    diagnoses = row.incident.events.filter(kind__in=DIAGNOSIS_KINDS).alias(time=corrected_time())
    return not diagnoses.filter(time__gte=changed_at).exists()


def _is_later(row: AffectedEnvironment, changed_at: datetime | None) -> bool:
    """Return whether a change came after the open incident's present failure was detected."""
    previous = get_new_failure(row.incident, row.environment_id)
    detected_at = previous.detected_at if previous else row.incident.declared_at
    return row.incident.resolved_at is None and changed_at is not None and changed_at > detected_at


def _find_start(row: AffectedEnvironment, onset: datetime, recovered_at: datetime | None = None) -> datetime | None:
    """Return when the failure with this onset began, or None if it is the result of a rollback or an undo."""
    environment, live, live_since = row.environment, row.environment.live, row.environment.live_since
    if live is None or live_since is None:
        return onset
    onset = max(onset, live_since)
    if not _is_later(row, live_since):
        return onset
    has_recovered = recovered_at is not None and recovered_at >= live_since
    if run := _find_restoring_run(row, live):
        is_undo = run.purpose.restores_known_fault
        had_passed = onset - live_since > MAX_FAILURE_GAP and was_passing(environment, live_since, onset)
        has_worked = has_recovered or (had_passed and not is_undo)
        return onset if has_worked and not run.is_still_worse else None
    if live.has_failed_verification:
        return live_since
    observations = ReleaseObservation.objects.filter(live_period__environment=environment, live_period__ended_at=None)
    return onset if has_recovered or observations.filter(state=VerificationState.VERIFIED).exists() else live_since


def _find_fix_time(row: AffectedEnvironment) -> datetime | None:
    """Return when the run that is being monitored ended. It may have changed no release."""
    if row.incident.state != IncidentState.MONITORING:
        return None
    runs = scope.get_runs_with_duplicates(row.incident).filter(environment=row.environment_id, state="succeeded")
    fixed_at: datetime | None = runs.filter(build_purpose_filter(*REMEDY_PURPOSES)).aggregate(at=Max("finished_at"))[
        "at"
    ]
    return fixed_at


def _find_restoring_run(row: AffectedEnvironment, deployment: Deployment) -> Any:
    """Return the rollback or undo that restored the deployment, or None. `Rollback` belongs to a higher app."""
    environment = row.environment
    runs = environment.rollbacks.filter(build_purpose_filter(*BACKWARD_PURPOSES))
    runs = runs.filter(approved_at__gte=row.incident.started_at, first_call_at__isnull=False)
    if deployment.pk == environment.live_id:
        runs = runs.filter(approved_at__lte=environment.live_since)
    for run in runs.order_by("-approved_at"):
        assert run.approved_at is not None
        # Some hosts roll back by deploying or building the target again.
        is_own_deployment = run.approved_at <= deployment.deployed_at <= (run.finished_at or deployment.deployed_at)
        pins = environment.pins.filter(rollback_id=run.pk, deployment=deployment)
        is_pinned = pins.exists() and not deployment.reconfigures_release()  # a pin follows such a change too
        if run.target_id == deployment.pk or is_own_deployment or is_pinned:
            return run
    return None

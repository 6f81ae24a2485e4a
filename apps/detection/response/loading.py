"""Reads an environment's present state from the database. It writes nothing and calls no provider."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import Max, Q, QuerySet

from apps.core.clock import database_now
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Deployment, Environment, FreezeSwitch, VerificationState
from apps.detection import events
from apps.detection.models import PreApproval, Proposal, Watch
from apps.detection.pre_approvals import explain_uncovered_verification
from apps.detection.pre_approvals.status import PreApprovalState, PreApprovalStatus, load_statuses
from apps.detection.response.outages import SiteChecks
from apps.detection.response.release_problems import (
    find_breach,
    find_stuck_rollout,
    find_unproven_change,
    find_verdict_problem,
    have_smoke_tests_recovered,
)
from apps.detection.response.state import Authority, EnvironmentState, Monitor, Problem
from apps.health.models import ReleaseObservation
from apps.health.periods import get_current_period
from apps.health.status import Health, get_health
from apps.incidents.duplicates import get_survivor
from apps.incidents.models import Incident
from apps.releases.dependencies import list_failures
from apps.rollbacks.diagnosis import Cause, ProblemKind, Run, RunPhase, list_rollbacks, load_runs, was_withdrawn
from apps.rollbacks.models import Rollback
from apps.rollbacks.proposals import get_default_severity
from apps.timeline.audit_log import get_events_about
from apps.timeline.clock_state import select_adjusted_time


@dataclass(frozen=True)
class Snapshot:
    """The state, and the rows that are needed to act on it. `pre_approvals` is by monitor ID."""

    environment: Environment
    state: EnvironmentState
    watches: Mapping[UUID, Watch]
    pre_approvals: Mapping[UUID, PreApprovalStatus]
    rollbacks: Mapping[UUID, Rollback]


def load_snapshot(environment_id: UUID) -> Snapshot:
    (environment,) = _fetch_environment(environment_id)
    now = database_now()
    if environment.archived_at:
        return Snapshot(environment, EnvironmentState(now, get_current_period(environment, now)), {}, {}, {})

    if environment.live:
        environment.live.environment = environment
    watches = _fetch_active_watches(environment_id)
    for watch in watches:
        watch.environment = environment
    statuses = load_statuses(watches)
    health = get_health(environment, now)
    rollbacks = list_rollbacks(environment)
    state = _load_facts(environment, health, rollbacks, now)
    severity = min((watch.severity for watch in watches), default=get_default_severity(environment))
    problems = [
        _find_worse_outcome(rollbacks),
        find_stuck_rollout(environment, now),
        find_verdict_problem(environment, state, severity),
        *SiteChecks(environment, health, state).list_problems(),
    ]
    state = replace(state, problems=tuple(filter(None, problems)))
    if watches:
        proposals = list(Proposal.objects.filter(release=environment.rollback_source()).select_related("rollback"))
        proposals = [proposal for proposal in proposals if not was_withdrawn(proposal.rollback)]
        state = replace(
            state,
            monitors=tuple(_load_monitor(watch, statuses[watch.pk], state, proposals) for watch in watches),
            is_frozen=FreezeSwitch.objects.filter(environment=environment, frozen=True).exists(),
            has_started_automatically=any(proposal.pre_approval_id for proposal in proposals),
            has_rolled_back_for_open_incident=any(map(_has_run_for_open_incident, rollbacks)),
        )
    return Snapshot(
        environment, state, {watch.pk: watch for watch in watches}, statuses, {row.pk: row for row in rollbacks}
    )


@compiled_query
def _fetch_environment(environment_id: UUID) -> QuerySet[Environment]:
    return Environment.objects.select_related("service", "live", "organisation").filter(pk=environment_id)


@compiled_query
def _fetch_active_watches(environment_id: UUID) -> QuerySet[Watch]:
    watches = Watch.objects.filter(environment=environment_id, ended_at=None)
    return watches.select_related("playbook__published", "person")


def _load_facts(
    environment: Environment, health: Health, rollbacks: Sequence[Rollback], now: datetime
) -> EnvironmentState:
    live = environment.live
    verified_at = None
    if live and live.verification_state == VerificationState.VERIFIED:
        observations = ReleaseObservation.objects.filter(live_period__deployment=live, live_period__ended_at=None)
        verified_at = observations.aggregate(at=Max(select_adjusted_time("finished_at")))["at"]
    resolved = Incident.objects.unmerged().affecting(environment).filter(resolved_at__isnull=False, drill=None)
    return EnvironmentState(
        now,
        get_current_period(environment, now),
        is_production=environment.is_production,
        live_version=live.version if live else "",
        live_since=environment.live_since,
        is_configuration_change=bool(live and live.is_configuration_change),
        is_being_replaced=environment.desired_id not in (None, environment.live_id),
        is_being_verified=bool(live and _is_being_verified(live)),
        has_failed_verification=bool(live and live.has_failed_verification),
        verified_at=verified_at,
        have_smoke_tests_recovered=verified_at is None and have_smoke_tests_recovered(environment, now),
        is_healthy=health.is_healthy,
        is_unhealthy=health.is_failing,
        has_failing_checks=health.has_failing_checks,
        notifies_outages=environment.notifies_outages,
        failing_dependency=" ".join(row.description for row in list_failures(environment, now, now)[:1]),
        incident_resolved_at=resolved.aggregate(at=Max(select_adjusted_time("marked_resolved_at")))["at"],
        runs=tuple(map(_add_proposal, load_runs(rollbacks), rollbacks)),
    )


def _add_proposal(run: Run, rollback: Rollback) -> Run:
    """Say why a monitor's proposal is waiting."""
    if not run.is_automatic or run.phase is not RunPhase.PROPOSED:
        return run
    proposal = rollback.automatic_proposal
    wait_reason = _find_wait_reason(proposal)
    return replace(run, wait_reason=wait_reason, suggested_by=None if wait_reason else proposal.watch_id)


def _find_wait_reason(proposal: Proposal) -> str:
    denials = get_events_about(proposal.watch).filter(kind=events.AUTO_START_DENIED.name)
    # Earlier versions did not store the run.
    is_legacy = ~Q(details__has_key="rollback") & Q(incident=proposal.rollback.incident_id)
    denial = denials.filter(Q(details__rollback=str(proposal.rollback_id)) | is_legacy).first()
    return events.AutoStartDenial.parse(denial.details).reason if denial else ""


def _is_being_verified(live: Deployment) -> bool:
    if live.verification_state == VerificationState.FAILED:  # the observation continues after a failed smoke test
        return ReleaseObservation.objects.filter(live_period__deployment=live, finished_at=None).exists()
    return live.verification_state == VerificationState.PENDING


def _find_worse_outcome(rollbacks: Sequence[Rollback]) -> Problem | None:
    for rollback in rollbacks:
        if rollback.outcome and rollback.approved_at and rollback.purpose.is_backward and rollback.is_still_worse:
            return Problem(
                ProblemKind.WORSE_OUTCOME,
                key=f"worse:{rollback.pk}",
                since=rollback.approved_at,
                title=f"{rollback.reference} made things worse",
                figures=rollback.outcome.reason,
                cause=Cause.ROLLBACK,
                is_known=True,
            )
    return None


def _has_run_for_open_incident(rollback: Rollback) -> bool:
    """A fix that was deployed for the incident is a new release, and can be rolled back like any other."""
    is_fix = rollback.purpose.deploys_fix and rollback.target_id != rollback.previous_id
    return rollback.is_target_in_place and not is_fix and get_survivor(rollback.incident).resolved_at is None


def _load_monitor(
    watch: Watch, status: PreApprovalStatus, state: EnvironmentState, proposals: Sequence[Proposal]
) -> Monitor:
    return Monitor(
        watch.pk,
        authority=_load_authority(watch, status, state.now),
        no_authority_reason="" if status.state is PreApprovalState.NONE else status.reason,
        breach=find_breach(watch, state),
        has_proposed=any(proposal.watch_id == watch.pk for proposal in proposals),
    )


def build_authority(watch: Watch, pre_approval: PreApproval, since: datetime) -> Authority:
    """Return the pre-approval's terms, without what has happened since it was granted."""
    exclusion = explain_uncovered_verification(watch, pre_approval)
    return Authority(
        since,
        pre_approval.until,
        accepts_unknown_migrations=pre_approval.accepts_unknown_migrations,
        verification_exclusion=exclusion,
    )


def _load_authority(watch: Watch, status: PreApprovalStatus, now: datetime) -> Authority | None:
    pre_approval, since = status.pre_approval, status.covers_since
    if pre_approval is None or since is None or not status.allows_proposal:
        return None
    starts = watch.proposals.filter(pre_approval__isnull=False, rollback__approved_at__gte=since)
    last_start_at = starts.aggregate(at=Max(select_adjusted_time("rollback__approved_at")))["at"]
    return replace(
        build_authority(watch, pre_approval, since),
        suspension=status.reason,
        unproven_change=find_unproven_change(watch.environment, since, now),
        next_start_at=last_start_at and last_start_at + timedelta(minutes=pre_approval.every_minutes),
    )

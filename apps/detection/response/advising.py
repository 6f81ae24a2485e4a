"""Loads the input of `recommend` for the pages that are about one environment. Calls no provider."""

from __future__ import annotations

from dataclasses import dataclass, replace

from django.utils import timezone

from apps.deployments.models import Deployment, Environment, VerificationState
from apps.detection.response.decision import defer_to_runs
from apps.detection.response.display import StoredDecision, find_decision
from apps.detection.response.recommendation import LiveFacts, Recommendation, recommend
from apps.detection.response.runs import list_rollbacks, load_runs
from apps.detection.response.state import Cause, EnvironmentState
from apps.health.periods import get_current_period
from apps.health.status import Health
from apps.incidents.impact import EnvironmentStatus
from apps.incidents.models import Incident
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.planning import RecentChanges, TargetChoice, choose_target, needs_fix


@dataclass(frozen=True)
class IncidentRecommendation:
    """A recommendation, with the evidence that a page shows beside it."""

    recommendation: Recommendation
    changes: RecentChanges
    choice: TargetChoice


def recommend_for_environment(environment: Environment) -> Recommendation:
    """Advise without an incident, and so without a suggestion or a target."""
    decision = find_decision(environment)
    return recommend(decision, _load_facts(environment, decision, Health()))


def recommend_for_incident(
    incident: Incident, status: EnvironmentStatus, health: Health, changes: RecentChanges
) -> IncidentRecommendation:
    """Advise on an open incident's `environment`, which `status`, `health` and `changes` describe."""
    environment = incident.environment
    decision = find_decision(environment)
    facts = _add_incident(_load_facts(environment, decision, health), incident, status, changes)
    choice = choose_target(environment, incident, changes=changes)
    return IncidentRecommendation(recommend(decision, facts, changes.suggestion, choice), changes, choice)


def recommend_briefly(status: EnvironmentStatus, health: Health, *, has_runs: bool) -> Recommendation:
    """Advise on one of an incident's many environments. Without runs, only the stored decision is read."""
    environment = status.environment
    decision = find_decision(environment)
    facts = _load_facts(environment, decision, health) if has_runs else _describe_live(environment, decision, health)
    has_recovered = has_runs and status.failure_ended_at is not None
    return recommend(decision, replace(facts, is_mitigated=status.is_mitigated or has_recovered))


def _describe_live(environment: Environment, decision: StoredDecision | None, health: Health) -> LiveFacts:
    live = environment.live
    return LiveFacts(
        run_decision=decision,
        live_version=live.version if live else "",
        is_failing=health.is_failing,
        is_verified=bool(live and live.verification_state == VerificationState.VERIFIED),
        is_being_verified=bool(live and live.verification_state == VerificationState.PENDING),
    )


def _load_facts(environment: Environment, decision: StoredDecision | None, health: Health) -> LiveFacts:
    facts, now = _describe_live(environment, decision, health), timezone.now()
    state = EnvironmentState(
        now,
        get_current_period(environment, now),
        live_version=facts.live_version,
        live_since=environment.live_since,
        has_failed_verification=bool(environment.live and environment.live.has_failed_verification),
        runs=load_runs(list_rollbacks(environment), now),
    )
    is_dependency_failing = decision is not None and decision.cause == Cause.DEPENDENCY
    run_decision = defer_to_runs(state, Cause.DEPENDENCY if is_dependency_failing else Cause.UNKNOWN)
    has_ended = health.is_healthy and decision is None and not state.has_failed_verification
    if has_ended and run_decision and run_decision.run and run_decision.run.result is RunResult.STILL_FAILING:
        run_decision = None  # the loop keeps a failure open for some minutes after its last sign
    was_restored = any(run.result is RunResult.RECOVERED and run.is_backward for run in state.runs)
    return replace(facts, run_decision=run_decision, was_restored=was_restored, needs_fix=needs_fix(environment))


def _add_incident(facts: LiveFacts, incident: Incident, status: EnvironmentStatus, changes: RecentChanges) -> LiveFacts:
    live = incident.environment.live
    suspect = changes.suspect.deployment if changes.suspect else None
    is_replaced = _is_replaced(suspect, incident.environment)
    # A failure can come and go, so a recovery under the suspect is no reason to keep it.
    has_recovered = status.failure_ended_at is not None and (suspect is None or is_replaced)
    return replace(
        facts,
        is_mitigated=status.is_mitigated or has_recovered,
        is_suspect_replaced=is_replaced,
        is_live_blamed=live is not None
        and (live.good is False or (live == suspect and live.pk == incident.suspect_id)),
    )


def _is_replaced(suspect: Deployment | None, environment: Environment) -> bool:
    return suspect is not None and suspect.pk not in (environment.live_id, environment.desired_id)

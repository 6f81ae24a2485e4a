"""Loads the input of `recommend` for the pages that are about one environment. Calls no provider."""

from __future__ import annotations

from dataclasses import dataclass, replace

from django.utils import timezone

from apps.deployments.models import Environment, VerificationState
from apps.detection.response.decision import defer_to_runs
from apps.detection.response.display import StoredDecision, find_decision
from apps.detection.response.recommendation import LiveFacts, Recommendation, object_to_rollback, recommend
from apps.detection.response.runs import list_rollbacks, load_runs
from apps.detection.response.state import Cause, EnvironmentState
from apps.health.periods import get_current_period
from apps.health.status import Health, get_health
from apps.incidents.causes import get_present_failure
from apps.incidents.impact import EnvironmentStatus
from apps.incidents.models import Incident
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.planning import RecentChanges, Suggestion, TargetChoice, choose_target, needs_fix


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
    incident: Incident, status: EnvironmentStatus, health: Health, changes: RecentChanges, *, has_runs: bool
) -> IncidentRecommendation:
    """Advise on an open incident's `environment`, which `status`, `health` and `changes` describe."""
    environment = incident.environment
    decision = find_decision(environment)
    facts = _add_suspect(_load_facts(environment, decision, health, has_runs=has_runs), incident, health, changes)
    # A failure can come and go, so a recovery under the suspect is no reason to keep it.
    has_recovered = status.failure_ended_at is not None and (changes.suspect is None or facts.is_suspect_replaced)
    facts = replace(facts, is_mitigated=status.is_mitigated or has_recovered)
    choice = choose_target(environment, get_present_failure(incident, environment.pk), changes=changes)
    return IncidentRecommendation(recommend(decision, facts, changes.suggestion, choice), changes, choice)


def find_objection(incident: Incident, changes: RecentChanges) -> Suggestion | None:
    """Return what to do instead of the rollback that `changes` suggest in `incident.environment`, if anything."""
    environment = incident.environment
    decision, health = find_decision(environment), get_health(environment)
    facts = _add_suspect(_load_facts(environment, decision, health), incident, health, changes)
    return object_to_rollback(recommend(decision, facts, changes.suggestion), changes.suggestion)


def recommend_briefly(status: EnvironmentStatus, health: Health, *, has_runs: bool) -> Recommendation:
    """Advise on one of an incident's many environments. Without runs, only the stored decision is read."""
    environment = status.environment
    decision = find_decision(environment)
    facts = _load_facts(environment, decision, health, has_runs=has_runs)
    has_changed = has_runs or _has_later_release(status.affected.incident, environment)
    has_recovered = has_changed and status.failure_ended_at is not None
    return recommend(decision, replace(facts, is_mitigated=status.is_mitigated or has_recovered))


def _describe_live(environment: Environment, decision: StoredDecision | None, health: Health) -> LiveFacts:
    live = environment.live
    return LiveFacts(
        run_decision=decision,
        live_version=live.version if live else "",
        is_failing=health.is_failing,
        is_verified=bool(live and live.verification_state == VerificationState.VERIFIED),
        is_being_verified=bool(live and live.verification_state == VerificationState.PENDING),
        is_rollout_suspected=environment.stuck_upgrade is not None,
    )


def _load_facts(
    environment: Environment, decision: StoredDecision | None, health: Health, *, has_runs: bool = True
) -> LiveFacts:
    facts, now = _describe_live(environment, decision, health), timezone.now()
    if not has_runs:  # saves a query
        return facts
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


def _add_suspect(facts: LiveFacts, incident: Incident, health: Health, changes: RecentChanges) -> LiveFacts:
    environment, live = incident.environment, incident.environment.live
    suspect = changes.suspect.deployment if changes.suspect else None
    is_replaced = suspect is not None and suspect.pk not in (environment.live_id, environment.desired_id)
    is_rolling_out = suspect is not None and suspect != live and suspect.pk == environment.desired_id
    # If only timing points at the suspect, the release that replaced it must have shown that it works.
    is_improvement = facts.is_verified or facts.was_restored or bool(changes.suspect and changes.suspect.has_failed)
    return replace(
        facts,
        is_rollout_suspected=facts.is_rollout_suspected or is_rolling_out,
        is_suspect_replaced=is_replaced,
        may_be_fixed=is_replaced
        and is_improvement
        and not health.has_fault
        and _has_later_release(incident, environment),
        is_live_blamed=live is not None
        and (live.good is False or (live == suspect and live.pk == incident.suspect_id)),
    )


def _has_later_release(incident: Incident, environment: Environment) -> bool:
    """Return whether the live release went live after the present failure was detected."""
    live_since = environment.live_since
    return live_since is not None and live_since > get_present_failure(incident, environment.pk).detected_at

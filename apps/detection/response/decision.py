"""Decides what the portal does next about an environment. Pure functions.

It does not advise people: `diagnose` does.

A decision grants no authority: Postgres checks every automatic start against its pre-approval, and nothing here stops a
person from proposing.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import timedelta

from apps.detection.response.actions import Decision, Need
from apps.detection.response.state import CaseKey, EnvironmentState, Evidence, Monitor, Problem
from apps.health.confirmation import Confirmation
from apps.health.periods import PeriodKind
from apps.rollbacks.diagnosis import Action, Cause, ProblemKind, Reason, Run, RunPhase
from apps.rollbacks.outcomes import RunResult

MAX_FAILURE_AGE = timedelta(hours=1)  # after this, a failed verification no longer starts a rollback
VERDICT_WAIT = timedelta(minutes=2)  # how long an outage waits for a verdict, which would name its cause
NOTHING = Decision(Action.NOTHING, Reason.NO_PROBLEM)
UNCONFIRMED_PROBLEMS = (ProblemKind.UNREACHABLE, ProblemKind.SIGNED_OUT)


def decide(state: EnvironmentState) -> Decision:
    """Return the environment's main problem and the one next action."""
    return next(iter(list_decisions(state)), NOTHING)


def list_decisions(state: EnvironmentState) -> list[Decision]:
    """Return a decision for each problem and each monitor that responds to it, the most important first."""
    decisions = []
    for problem in state.problems:
        if problem.is_smoke_test:
            decisions.append(replace(_decide_for_smoke_test(state, problem), problem=problem))
        elif problem.kind is ProblemKind.FAILED_VERIFICATION and state.monitors:
            decisions += [_decide_for_monitor(state, problem, monitor) for monitor in state.monitors]
        else:
            decisions.append(replace(_decide_without_monitor(state, problem), problem=problem))
    decisions += [_decide_for_monitor(state, row.breach.problem, row) for row in state.monitors if row.breach]
    return sorted((_attribute_restored_fault(state, decision) for decision in decisions), key=_get_rank)


def list_withdrawals(state: EnvironmentState) -> list[Run]:
    """Return the portal's own stale proposals. A person's stays, so that they can update its plan."""
    return [run for run in state.runs if run.phase is RunPhase.STALE and run.is_automatic]


def _attribute_restored_fault(state: EnvironmentState, decision: Decision) -> Decision:
    """An undo that restores a failed release explains whatever still fails, unless something else does."""
    run, problem = state.find_result(RunResult.MEASURING, RunResult.STILL_FAILING), decision.problem
    if not (run and run.is_undo and state.has_failed_verification and problem):
        return decision
    if problem.cause is not Cause.UNKNOWN or problem.kind in UNCONFIRMED_PROBLEMS:
        return decision
    cause = Cause.CONFIGURATION if state.is_configuration_change else Cause.RELEASE
    return replace(decision, problem=replace(problem, cause=cause))


def _get_rank(decision: Decision) -> tuple[bool, bool, bool, bool, int, bool]:
    assert decision.problem is not None
    return (
        decision.action is not Action.START,
        decision.action is not Action.PROPOSE,
        decision.is_signed_out,
        decision.reason is Reason.PREDATES_RELEASE,
        list(ProblemKind).index(decision.problem.kind),
        decision.reason in (Reason.NOT_PRE_APPROVED, Reason.NOT_COVERED),
    )


def _decide_without_monitor(state: EnvironmentState, problem: Problem) -> Decision:
    if problem.is_expected:
        return Decision(Action.WAIT, Reason.MAINTENANCE)
    if problem.kind is ProblemKind.INVALID_CERTIFICATE:
        return Decision(Action.TELL, Reason.NEEDS_DIAGNOSIS, Need.INVESTIGATE)
    if problem.kind in UNCONFIRMED_PROBLEMS:
        return Decision(Action.TELL, Reason.UNCONFIRMED, Need.CHECK if state.is_production else Need.NONE)
    if problem.kind is ProblemKind.OUTAGE:
        decision = _decide_for_outage(state, problem)
        return decision if state.is_production and state.notifies_outages else replace(decision, need=Need.NONE)
    if problem.kind is ProblemKind.STUCK_ROLLOUT and not problem.is_known:
        return _defer_to_open_run(state, state.runs) or _ask_to_decide(Reason.NEEDS_DIAGNOSIS)
    if deferred := defer_to_runs(state, problem.cause):
        return deferred
    if problem.kind is ProblemKind.DEPENDENCY_REGRESSION:
        if state.is_being_verified and not state.failing_dependency:
            return Decision(Action.WAIT, Reason.VERIFYING, Need.KNOW)
        return Decision(Action.TELL, Reason.NEEDS_DIAGNOSIS, Need.INVESTIGATE)
    return _defer_to_people(state, problem) or _ask_to_decide(Reason.NOT_PRE_APPROVED)


def _decide_for_outage(state: EnvironmentState, outage: Problem) -> Decision:
    if decision := defer_to_runs(state, outage.cause):
        # The run may be about something else, and must not hide an outage that no one knows of.
        return replace(decision, need=max(decision.need, Need.KNOW))
    if outage.cause is Cause.DEPENDENCY or not state.is_being_verified:
        return Decision(Action.TELL, Reason.NEEDS_DIAGNOSIS, Need.INVESTIGATE)
    if state.now - outage.since < VERDICT_WAIT:
        return Decision(Action.WAIT, Reason.VERIFYING)
    return _ask_to_decide(Reason.VERIFYING)


def _decide_for_smoke_test(state: EnvironmentState, failure: Problem) -> Decision:
    """Offer a rollback without proposing one, because a waiting proposal would block a pre-approved start."""
    if decision := defer_to_runs(state, failure.cause) or _defer_to_people(state, failure):
        return decision
    if state.is_being_verified and state.has_failing_checks and state.now - failure.since < VERDICT_WAIT:
        return Decision(Action.WAIT, Reason.VERIFYING)
    return _ask_to_decide(Reason.SMOKE_TEST)


def _decide_for_monitor(state: EnvironmentState, problem: Problem, monitor: Monitor) -> Decision:
    """A pre-approved start takes the place of what the portal has only suggested, so that the promise is kept."""
    suggesting_ids = {run.suggested_by for run in state.runs if run.suggested_by}
    if suggesting_ids and monitor.authority and monitor.authority.since <= problem.since:
        decision = _apply_monitor_rules(
            replace(state, runs=tuple(run for run in state.runs if not run.suggested_by)),
            problem,
            replace(monitor, has_proposed=monitor.has_proposed and monitor.id not in suggesting_ids),
        )
        if decision.action is Action.START:
            return decision
    return _apply_monitor_rules(state, problem, monitor)


def _apply_monitor_rules(state: EnvironmentState, problem: Problem, monitor: Monitor) -> Decision:
    evidence = state.evidence.get(CaseKey(monitor.id, problem.key), Evidence())
    if problem.kind is ProblemKind.MET_TRIGGER:
        # A met trigger declares an incident whether or not a rollback can follow.
        raises_alarm = not monitor.has_proposed
        decision = (
            _require_confirmation(problem, evidence)
            or _check_timing(state, problem)
            or defer_to_runs(state, problem.cause)
            or _check_earlier_proposal(state, problem, monitor)
        )
    else:
        decision = (
            defer_to_runs(state, problem.cause)
            or _defer_to_people(state, problem)
            or _check_coverage(state, problem, monitor)
            or _check_earlier_proposal(state, problem, monitor)
        )
        raises_alarm = decision is None
        decision = decision or _require_confirmation(problem, evidence)
    return replace(
        decision or _choose_rollback(state, problem, monitor, evidence),
        problem=replace(problem, incident_id=evidence.incident_id),
        monitor_id=monitor.id,
        raises_alarm=raises_alarm and evidence.confirmation is Confirmation.CONFIRMED,
    )


def defer_to_runs(state: EnvironmentState, cause: Cause) -> Decision | None:
    """Return the decision if a run or its outcome rules out a proposal. A run announces its own outcome."""
    if worse := state.find_result(RunResult.WORSE):
        # The rollback itself may have stopped at a failing check, and only an undo or a later run takes over from it.
        later_runs = [run for run in state.runs if run.id != worse.id and (run.is_undo or run.approved_at)]
        if decision := _defer_to_open_run(state, later_runs):
            return replace(decision, need=Need.NONE)
        return Decision(Action.TELL if worse.undo_refusal else Action.OFFER_UNDO, Reason.WORSE_OUTCOME, run=worse)
    if decision := _defer_to_open_run(state, state.runs):
        has_outcome = state.find_result(RunResult.MEASURING, RunResult.STILL_FAILING)
        return replace(decision, need=Need.NONE) if has_outcome else decision
    if run := state.find_result(RunResult.MEASURING):
        return Decision(Action.WAIT, Reason.MEASURING_OUTCOME, run=run)
    if cause is not Cause.DEPENDENCY and (run := state.find_result(RunResult.STILL_FAILING)):
        return Decision(Action.TELL, Reason.ROLLBACK_DID_NOT_HELP, run=run)
    return None


def _defer_to_open_run(state: EnvironmentState, runs: Sequence[Run]) -> Decision | None:
    newest_by_phase = {run.phase: run for run in reversed(runs)}
    if run := newest_by_phase.get(RunPhase.STOPPED):
        # A run announces its own stop, but not a release that fails while it is still stopped.
        is_older = bool(state.live_since and run.proposed_at < state.live_since)
        return Decision(Action.TELL, Reason.RUN_STOPPED, Need.DECIDE if is_older else Need.KNOW, run)
    if run := newest_by_phase.get(RunPhase.RUNNING):
        return Decision(Action.WAIT, Reason.RUN_IN_PROGRESS, Need.KNOW, run)
    if run := newest_by_phase.get(RunPhase.PROPOSED):
        # A person's proposal asks for its own approval.
        return Decision(Action.TELL, Reason.AWAITING_APPROVAL, Need.DECIDE if run.is_automatic else Need.KNOW, run)
    return None


def _defer_to_people(state: EnvironmentState, problem: Problem) -> Decision | None:
    """Never override a decision: a rollback of this problem was rejected or cancelled, has expired, or has run."""
    for run in state.runs:
        if run.phase is RunPhase.DONE and run.replaces_live and run.proposed_at >= problem.since:
            return Decision(Action.TELL, Reason.ALREADY_PROPOSED, run=run)
    return None


def _check_earlier_proposal(state: EnvironmentState, problem: Problem, monitor: Monitor) -> Decision | None:
    """A release gets one proposal, so that a rollback whose metrics lag never leads to a second."""
    if not monitor.has_proposed:
        return None
    return _defer_to_people(state, problem) or _ask_to_decide(Reason.ALREADY_PROPOSED)


def _check_timing(state: EnvironmentState, breach: Problem) -> Decision | None:
    """Return the decision if a trigger's readings cannot be held against the live release."""
    if not state.live_version:
        return Decision(Action.TELL, Reason.UNKNOWN_RELEASE, Need.INVESTIGATE)
    if state.period.kind is PeriodKind.DEPLOYING and not state.period.is_stalled:
        return Decision(Action.WAIT, Reason.DEPLOYING)
    if state.live_since and breach.since < state.live_since:
        return Decision(Action.WAIT, Reason.PREDATES_RELEASE)
    return None


def _check_coverage(state: EnvironmentState, failure: Problem, monitor: Monitor) -> Decision | None:
    """A monitor responds to a failed verification only under a pre-approval. Return the decision if it does not."""
    authority = monitor.authority
    if authority is None:
        return _ask_to_decide(Reason.NOT_PRE_APPROVED, monitor.no_authority_reason)
    if authority.verification_exclusion:
        return _ask_to_decide(Reason.NOT_COVERED, authority.verification_exclusion)
    if failure.since < authority.since:
        return _ask_to_decide(Reason.NOT_COVERED, "The pre-approval was granted after the failure.")
    if state.now - failure.since > MAX_FAILURE_AGE:
        return _ask_to_decide(Reason.NOT_COVERED, "The failure is more than an hour old.")
    if state.is_being_replaced:
        return Decision(Action.WAIT, Reason.DEPLOYING, Need.KNOW)
    return None


def _require_confirmation(problem: Problem, evidence: Evidence) -> Decision | None:
    if evidence.confirmation is Confirmation.NOT_REPRODUCED:
        # A failed verdict stands until the release is verified again, whereas a trigger simply stops being met.
        need = Need.NONE if problem.kind is ProblemKind.MET_TRIGGER else Need.CHECK
        return Decision(Action.WAIT, Reason.NOT_REPRODUCED, need)
    if evidence.confirmation is Confirmation.UNKNOWN:
        return Decision(Action.TELL, Reason.UNCONFIRMED, Need.CHECK, blocker=evidence.doubt)
    return None


def _choose_rollback(state: EnvironmentState, problem: Problem, monitor: Monitor, evidence: Evidence) -> Decision:
    if evidence.obstacle:
        return _ask_to_decide(Reason.NO_PLAN, evidence.obstacle)
    if evidence.is_incomplete:
        return Decision(Action.WAIT, Reason.GATHERING_EVIDENCE)
    if objection := _find_objection(state, problem, monitor, evidence):
        reason, blocker = objection
        return Decision(Action.PROPOSE, reason, blocker=blocker)
    return Decision(Action.START, Reason.PRE_APPROVED)


def _find_objection(
    state: EnvironmentState, problem: Problem, monitor: Monitor, evidence: Evidence
) -> tuple[Reason, str] | None:
    """Return why the rollback may not start without a person, with any details that the code does not give."""
    authority = monitor.authority
    if authority is None:
        return Reason.NOT_PRE_APPROVED, monitor.no_authority_reason
    if monitor.breach and monitor.breach.problem == problem and not monitor.breach.may_start:
        return Reason.PROPOSE_ONLY, ""
    if authority.suspension:
        return Reason.SUSPENDED, authority.suspension
    if doubt := evidence.doubt or problem.doubt:
        return Reason.DOUBT, doubt
    if (change := authority.unproven_change) and change.start <= problem.since <= change.end:
        return Reason.DOUBT, f"What is measured has changed, and {state.live_version} has not been seen to pass since."
    if state.has_rolled_back_for_open_incident or state.has_started_automatically:
        return Reason.ALREADY_ROLLED_BACK, ""
    if state.is_frozen:
        return Reason.FROZEN, ""
    if authority.next_start_at and state.now < authority.next_start_at:
        allowed_at = f"{authority.next_start_at:%-d %b %Y, %H:%M} UTC"
        return Reason.TOO_SOON, f"An automatic rollback started recently, so the next is allowed after {allowed_at}."
    if evidence.unknown_migrations and not authority.accepts_unknown_migrations:
        return Reason.DOUBT, f"The pre-approval does not cover unknown migrations. {evidence.unknown_migrations}"
    return None


def _ask_to_decide(reason: Reason, blocker: str = "") -> Decision:
    return Decision(Action.TELL, reason, Need.DECIDE, blocker=blocker)

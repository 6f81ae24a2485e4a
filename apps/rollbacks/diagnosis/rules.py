"""Selects the next step from the facts. A rule reads only the facts that it needs, so the order also saves queries."""

from __future__ import annotations

from apps.rollbacks.diagnosis.codes import Cause, ProblemKind, Reason
from apps.rollbacks.diagnosis.facts import Facts
from apps.rollbacks.diagnosis.recommendation import Advice, Recommendation
from apps.rollbacks.diagnosis.stored_decision import StoredDecision
from apps.rollbacks.planning import ROLLBACK_ACTIONS, RefusalCode, SuggestedAction, Suggestion
from apps.rollbacks.planning.schema_changes import format_names

URGENT_RUN_ADVICE = (Advice.UNDO, Advice.REVIEW_WORSE_OUTCOME, Advice.FOLLOW_RUN)
UNCONFIRMED_PROBLEMS = (ProblemKind.UNREACHABLE, ProblemKind.SIGNED_OUT)
OUTAGE_ADVICE = "Check the service and its dependencies, and roll back if a release is the cause."


def recommend(facts: Facts) -> Recommendation | None:
    """Return the next step, or None if nothing is known to be wrong."""
    if not facts.has_problem:
        return facts.run_advice if facts.run_advice and facts.run_advice.is_about_outcome else None
    if is_recovering(facts):
        return Recommendation(Advice.MONITOR)
    return find_objection(facts) or _check_evidence(facts, _check_fit(facts, _recommend_target(facts)))


def is_recovering(facts: Facts) -> bool:
    """Return whether a fix is in place, and nothing shows that it was not enough."""
    if not facts.is_mitigated or facts.health.is_failing or facts.needs_fix or facts.is_rollout_suspected:
        return False
    return facts.run_advice is None or facts.run_advice.advice is Advice.AWAIT_OUTCOME


def find_dependency_outage(facts: Facts) -> Suggestion | None:
    """Return the suggestion to fix a dependency while one is failing. Without an outage it loads no changes."""
    if facts.has_failing_dependency and facts.changes.suggestion.action is SuggestedAction.FIX_DEPENDENCY:
        return facts.changes.suggestion
    return None


def find_objection(facts: Facts) -> Recommendation | None:
    """Return what to do instead of a rollback, or None if the evidence points at the live release."""
    run_advice = facts.run_advice
    if facts.is_proposal_next and (outage := find_dependency_outage(facts)):
        return _follow(outage)
    if run_advice and run_advice.advice in URGENT_RUN_ADVICE:
        return run_advice
    suggestion = facts.changes.suggestion
    if facts.are_flags_off:
        return _follow_flags(facts)
    if suggestion.action not in (*ROLLBACK_ACTIONS, SuggestedAction.INVESTIGATE):
        # Only timing points at a flag, as it does at code.
        is_by_timing = suggestion.action is SuggestedAction.TURN_OFF_FLAGS and not facts.is_live_blamed
        return (_find_other_problem(facts) if is_by_timing else None) or _follow(suggestion)
    if facts.needs_fix:
        return Recommendation(Advice.DEPLOY_FIX, f"{facts.live_version} is live again, with its known fault.")
    if run_advice is None:
        return _doubt_rollback(facts)
    # Restoring the code can leave the faulty configuration in place.
    has_other_half = suggestion.action is SuggestedAction.RESTORE_CONFIGURATION
    if run_advice.advice is Advice.REVIEW_OUTCOME and has_other_half and _restores_configuration(facts):
        return _doubt_rollback(facts)
    return run_advice


def _follow_flags(facts: Facts) -> Recommendation:
    """The suggested flags are off. Only a release switch gets a measured outcome, so present health decides."""
    change = f"The portal has turned off {format_names(facts.changes.suggestion.flags)}."
    if facts.health.is_failing:
        return Recommendation(Advice.DIAGNOSE, f"{change} If the failure continues, find its cause or deploy a fix.")
    return Recommendation(Advice.CONFIRM_RECOVERY, f"{change} Check that the problem is gone.")


def _follow(suggestion: Suggestion) -> Recommendation:
    advice = Advice.DEPLOY_FIX if suggestion.action is SuggestedAction.DEPLOY_FIX else Advice.FOLLOW_SUGGESTION
    return Recommendation(advice, suggestion.reason, heading=suggestion.title)


def _doubt_rollback(facts: Facts) -> Recommendation | None:
    """Return what to do instead, if nothing points at the live release."""
    if facts.is_suspect_replaced and facts.is_being_verified and not facts.health.is_failing:
        explanation = f"{_describe_replacement(facts)}, and {facts.live_version} is being verified."
        return Recommendation(Advice.AWAIT_VERIFICATION, explanation)
    if not facts.is_live_blamed and not facts.is_rollout_suspected:
        if facts.may_be_fixed and facts.run_advice is None:
            explanation = f"{_describe_replacement(facts)}. Check that the problem is gone on {facts.live_version}."
            return Recommendation(Advice.CONFIRM_RECOVERY, explanation)
        if recommendation := _follow_decision(facts):
            return recommendation
        # The loop decides only while an outage is sustained, but the error rate shows it sooner and for longer.
        if facts.decision is None and facts.failure.incident is None and facts.is_verified and facts.health.is_failing:
            return Recommendation(Advice.DIAGNOSE, OUTAGE_ADVICE)
        if facts.was_restored and facts.health.is_failing:
            explanation = f"{facts.live_version} was healthy after its rollback."
            return Recommendation(Advice.DIAGNOSE, f"{explanation} Check the service and its dependencies.")
    suggestion = facts.changes.suggestion
    return _follow(suggestion) if suggestion.action is SuggestedAction.INVESTIGATE else None


def _describe_replacement(facts: Facts) -> str:
    """It names no successor, because other releases may have been live since the suspect."""
    assert facts.suspect is not None
    if facts.suspect.version == facts.live_version:
        return f"The earlier deployment of {facts.live_version} is no longer live"
    return f"{facts.suspect.version} is no longer live"


def _follow_decision(facts: Facts) -> Recommendation | None:
    """Return the next step if the loop has found that the problem lies elsewhere, or could not find it again."""
    decision = facts.decision
    if decision is None:
        return None
    if decision.cause == Cause.DEPENDENCY:
        if decision.reason == Reason.VERIFYING:
            return Recommendation(Advice.AWAIT_VERIFICATION, decision.action_note)
        return Recommendation(Advice.DIAGNOSE, "Check the dependency first.")
    if decision.is_about_verdict and decision.reason == Reason.NOT_REPRODUCED and not facts.health.is_failing:
        return Recommendation(Advice.CONFIRM_RECOVERY, decision.action_note)
    # An outage points only at a release that has never been seen to work.
    if decision.is_unexplained_outage and (facts.is_verified or facts.was_restored):
        return Recommendation(Advice.DIAGNOSE, OUTAGE_ADVICE)
    return _find_other_problem(facts)


def _find_other_problem(facts: Facts) -> Recommendation | None:
    """Return the next step if no recent change explains the loop's problem, such as announced maintenance."""
    decision = facts.decision
    if decision is None:
        return None
    # The portal's own checks are at fault, which does not explain what a person has reported.
    is_unconfirmed = decision.problem in UNCONFIRMED_PROBLEMS and facts.failure.incident is None
    is_elsewhere = decision.cause == Cause.CERTIFICATE or decision.reason in (
        Reason.PREDATES_RELEASE,
        Reason.MAINTENANCE,
    )
    return Recommendation(Advice.DIAGNOSE, decision.action_note) if is_unconfirmed or is_elsewhere else None


def _recommend_target(facts: Facts) -> Recommendation:
    suggestion, choice = facts.changes.suggestion, facts.choice
    if _restores_configuration(facts):
        return Recommendation(Advice.RESTORE_CONFIGURATION, suggestion.reason, target=choice.target)
    if suggestion.action is SuggestedAction.RESTORE_CONFIGURATION:
        return _follow(suggestion)
    if conflict := choice.schema_conflict:
        if conflict.recommended is None:
            return Recommendation(Advice.DEPLOY_FIX, conflict.explanation)
        target = conflict.recommended.target
        explanation = f"{conflict.explanation} Review the rollback to {target.deployment.version}."
        return Recommendation(Advice.ROLL_BACK, explanation, target=target)
    if refusal := choice.refusal:
        lacks_candidate = refusal.code is RefusalCode.NO_CANDIDATE
        remedy = "Mark a release as known good, or roll forward with a fix." if lacks_candidate else refusal.remedy
        return Recommendation(Advice.NO_TARGET, f"{refusal.reason} {remedy}")
    return Recommendation(Advice.ROLL_BACK, _describe_rollback(facts.decision), target=choice.target)


def _check_fit(facts: Facts, recommendation: Recommendation) -> Recommendation:
    """A target that does not fit may need work on the server first, and the portal cannot see when that is done."""
    if recommendation.is_rollback and (mismatch := facts.target_mismatch):
        return Recommendation(Advice.REVIEW_RISKS, f"{mismatch} Deal with that before you propose the rollback.")
    return recommendation


def _check_evidence(facts: Facts, recommendation: Recommendation) -> Recommendation:
    """This is no objection, so a plan carries no warning: the checks miss many faults that a rollback repairs."""
    if recommendation.advice is Advice.ROLL_BACK and facts.is_live_established:
        explanation = f"{facts.live_version} passed verification, and had been live for over a day when this started."
        return Recommendation(Advice.DIAGNOSE, f"{explanation} Roll back if it is the cause.")
    return recommendation


def _describe_rollback(decision: StoredDecision | None) -> str:
    """It names no target, because a target is shown only together with its risks."""
    if decision and decision.problem == ProblemKind.STUCK_ROLLOUT:
        return "Check its logs on the host, then deploy again or roll back."
    return OUTAGE_ADVICE if decision and decision.is_unexplained_outage else "Review it, and roll back if needed."


def _restores_configuration(facts: Facts) -> bool:
    return facts.choice.target is not None and facts.choice.target.restores_configuration

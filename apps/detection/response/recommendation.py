"""Advises people what to do next about an environment. Pure functions.

`decide` says what the portal does. `recommend` builds on that decision, and every page that advises calls it.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from uuid import UUID

from django.urls import reverse

from apps.detection.response.actions import Action, Decision, Reason
from apps.detection.response.display import StoredDecision
from apps.detection.response.state import Cause, ProblemKind
from apps.releases.targets import Target
from apps.rollbacks.planning import ROLLBACK_ACTIONS, RefusalCode, SuggestedAction, Suggestion, TargetChoice

OPEN_RUN_REASONS = (Reason.RUN_STOPPED, Reason.RUN_IN_PROGRESS, Reason.AWAITING_APPROVAL)
OTHER_CAUSES = (Cause.DEPENDENCY, Cause.CERTIFICATE)


class Advice(StrEnum):
    UNDO = "undo"
    REVIEW_WORSE_OUTCOME = "review_worse_outcome"  # the rollback cannot be undone
    FOLLOW_RUN = "follow_run"
    MONITOR = "monitor"
    FOLLOW_SUGGESTION = "follow_suggestion"
    AWAIT_OUTCOME = "await_outcome"
    REVIEW_OUTCOME = "review_outcome"  # the rollback did not help
    DEPLOY_FIX = "deploy_fix"
    AWAIT_VERIFICATION = "await_verification"
    CONFIRM_RECOVERY = "confirm_recovery"
    DIAGNOSE = "diagnose"
    RESTORE_CONFIGURATION = "restore_configuration"
    ROLL_BACK = "roll_back"
    NO_TARGET = "no_target"


OUTCOME_LABELS = {
    Advice.UNDO: "Rollback made things worse",
    Advice.REVIEW_WORSE_OUTCOME: "Rollback made things worse",
    Advice.AWAIT_OUTCOME: "Measuring the outcome",
    Advice.REVIEW_OUTCOME: "Rollback did not help",
}


@dataclass(frozen=True)
class LiveFacts:
    """What the rows show now, so that advice neither waits for the loop nor depends on a worker."""

    run_decision: Decision | StoredDecision | None = None  # what `decide` makes of the runs alone
    live_version: str = ""
    is_failing: bool = False
    is_verified: bool = False
    is_being_verified: bool = False
    was_restored: bool = False  # the live release is the target of a rollback that worked
    needs_fix: bool = False  # a faulty release is back, because its rollback made things worse
    is_rollout_suspected: bool = False  # another release has failed to replace the live one
    # These need an incident.
    is_mitigated: bool = False  # a fix was applied, or the environment recovered once the suspect was replaced
    is_suspect_replaced: bool = False
    may_be_fixed: bool = False  # the suspect was replaced after the failure was detected, and no fault is left
    is_live_blamed: bool = False  # by a person


@dataclass(frozen=True)
class Recommendation:
    """The next step. `explanation` is internal. `target` is set only if a target was asked for."""

    advice: Advice
    explanation: str = ""
    run_id: UUID | None = None
    target: Target | None = None

    @property
    def is_rollback(self) -> bool:
        return self.advice in (Advice.ROLL_BACK, Advice.RESTORE_CONFIGURATION)

    @property
    def is_fix(self) -> bool:
        return self.advice is Advice.DEPLOY_FIX

    @property
    def offers_undo(self) -> bool:
        return self.advice is Advice.UNDO

    @property
    def is_about_outcome(self) -> bool:
        """Whether the next step is on the page of a rollback that has run."""
        return self.advice in OUTCOME_LABELS

    @property
    def outcome_label(self) -> str:
        return OUTCOME_LABELS.get(self.advice, "")

    @property
    def run_url(self) -> str:
        return reverse("rollbacks:detail", args=[self.run_id]) if self.run_id else ""

    @property
    def run_label(self) -> str:
        if self.advice is Advice.FOLLOW_RUN:
            return "View open run"
        return "Review undo" if self.offers_undo else "View outcome"


def recommend(
    decision: StoredDecision | None,
    facts: LiveFacts | None = None,
    suggestion: Suggestion | None = None,
    choice: TargetChoice | None = None,
) -> Recommendation:
    """Return the next step, supposing that something is wrong. A list passes only the decision, and so may say less."""
    by_runs = _follow_runs(facts.run_decision if facts else decision)
    facts = facts or LiveFacts()
    if by_runs and by_runs.advice in (Advice.UNDO, Advice.REVIEW_WORSE_OUTCOME, Advice.FOLLOW_RUN):
        return by_runs
    has_remaining_fault = facts.needs_fix or (by_runs is not None and by_runs.advice is Advice.REVIEW_OUTCOME)
    if facts.is_mitigated and not (facts.is_failing or facts.is_rollout_suspected or has_remaining_fault):
        return Recommendation(Advice.MONITOR)
    if suggestion and suggestion.action not in (*ROLLBACK_ACTIONS, SuggestedAction.INVESTIGATE):
        return Recommendation(Advice.FOLLOW_SUGGESTION, suggestion.reason)
    if facts.needs_fix:
        return Recommendation(Advice.DEPLOY_FIX, f"{facts.live_version} is live again, with its known fault.")
    # Restoring the code can leave the faulty configuration in place.
    has_other_half = suggestion is not None and suggestion.action is SuggestedAction.RESTORE_CONFIGURATION
    if by_runs and not (by_runs.advice is Advice.REVIEW_OUTCOME and has_other_half and _restores_configuration(choice)):
        return by_runs
    return _doubt_rollback(decision, facts, suggestion) or _recommend_target(suggestion, choice)


def object_to_rollback(recommendation: Recommendation, suggestion: Suggestion) -> Suggestion | None:
    """Return what replaces the suggestion where a rollback is offered, if the recommendation advises against one."""
    advice, explanation = recommendation.advice, recommendation.explanation
    if advice is Advice.AWAIT_OUTCOME:
        return Suggestion(SuggestedAction.CONFIRM_RECOVERY, explanation)
    if suggestion.action not in ROLLBACK_ACTIONS:
        return None
    if advice in (Advice.AWAIT_VERIFICATION, Advice.CONFIRM_RECOVERY):
        return Suggestion(SuggestedAction.CONFIRM_RECOVERY, explanation)
    # After a rollback that did not help, the configuration may remain to be restored.
    has_not_helped = advice is Advice.REVIEW_OUTCOME and suggestion.action is SuggestedAction.ROLL_BACK_CODE
    if advice is Advice.DIAGNOSE or has_not_helped:
        return Suggestion(SuggestedAction.INVESTIGATE, explanation, heading="Find the cause")
    return None


def _follow_runs(decision: Decision | StoredDecision | None) -> Recommendation | None:
    if decision is None:
        return None
    if decision.action == Action.OFFER_UNDO:
        advice = Advice.UNDO
    elif decision.reason == Reason.WORSE_OUTCOME:
        advice = Advice.REVIEW_WORSE_OUTCOME
    elif decision.reason in OPEN_RUN_REASONS:
        advice = Advice.FOLLOW_RUN
    elif decision.reason == Reason.MEASURING_OUTCOME:
        advice = Advice.AWAIT_OUTCOME
    elif decision.reason == Reason.ROLLBACK_DID_NOT_HELP:
        advice = Advice.REVIEW_OUTCOME
    else:
        return None
    return Recommendation(advice, decision.explanation, decision.run_id)


def _doubt_rollback(
    decision: StoredDecision | None, facts: LiveFacts, suggestion: Suggestion | None
) -> Recommendation | None:
    """Return what to do instead, if nothing points at the live release."""
    if facts.is_suspect_replaced and facts.is_being_verified and not facts.is_failing:
        explanation = f"{facts.live_version} has replaced the likely cause, and is being verified."
        return Recommendation(Advice.AWAIT_VERIFICATION, explanation)
    if not facts.is_live_blamed and not facts.is_rollout_suspected:
        if facts.may_be_fixed and facts.run_decision is None:
            explanation = f"{facts.live_version} has replaced the likely cause. Check that the problem is gone."
            return Recommendation(Advice.CONFIRM_RECOVERY, explanation)
        if decision and _is_unexplained(decision, facts):
            return Recommendation(Advice.DIAGNOSE, decision.explanation)
        if facts.was_restored and facts.is_failing:
            explanation = (
                f"{facts.live_version} was healthy after its rollback. Check the service and its dependencies."
            )
            return Recommendation(Advice.DIAGNOSE, explanation)
    if suggestion and suggestion.action is SuggestedAction.INVESTIGATE:
        return Recommendation(Advice.FOLLOW_SUGGESTION, suggestion.reason)
    return None


def _is_unexplained(decision: StoredDecision, facts: LiveFacts) -> bool:
    if decision.cause in OTHER_CAUSES or decision.reason in (Reason.PREDATES_RELEASE, Reason.MAINTENANCE):
        return True
    # A release that has never passed verification is the likeliest cause of an outage, if it is a suspect at all.
    is_outage = decision.problem == ProblemKind.OUTAGE and decision.reason == Reason.NEEDS_DIAGNOSIS
    return is_outage and (facts.is_verified or facts.was_restored)


def _recommend_target(suggestion: Suggestion | None, choice: TargetChoice | None) -> Recommendation:
    if choice is None:
        return Recommendation(Advice.ROLL_BACK)
    if _restores_configuration(choice):
        explanation = suggestion.reason if suggestion else ""
        return Recommendation(Advice.RESTORE_CONFIGURATION, explanation, target=choice.target)
    if suggestion and suggestion.action is SuggestedAction.RESTORE_CONFIGURATION:
        return Recommendation(Advice.FOLLOW_SUGGESTION, suggestion.reason)
    if refusal := choice.refusal:
        lacks_candidate = refusal.code is RefusalCode.NO_CANDIDATE
        remedy = "Mark a release as known good, or roll forward with a fix." if lacks_candidate else refusal.remedy
        return Recommendation(Advice.NO_TARGET, f"{refusal.reason} {remedy}")
    return Recommendation(Advice.ROLL_BACK, target=choice.target)


def _restores_configuration(choice: TargetChoice | None) -> bool:
    return choice is not None and choice.target is not None and choice.target.restores_configuration

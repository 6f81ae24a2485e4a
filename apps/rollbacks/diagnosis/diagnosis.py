"""What is wrong with an environment, and what to do next."""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property

from apps.deployments.models import Environment
from apps.incidents.models import Incident
from apps.rollbacks.diagnosis import rules
from apps.rollbacks.diagnosis.codes import Reason
from apps.rollbacks.diagnosis.facts import Facts, Preloaded
from apps.rollbacks.diagnosis.failure_summary import FailureSummary, summarize_failure
from apps.rollbacks.diagnosis.recommendation import Advice, Recommendation
from apps.rollbacks.diagnosis.reports import load_reports
from apps.rollbacks.diagnosis.statements import NextStep, Rule, StateReport
from apps.rollbacks.planning import RecentChanges, SuggestedAction, Suggestion
from apps.rollbacks.planning.recent_changes import suggest_for_changes
from apps.rollbacks.planning.schema_changes import format_names

# What a plan stores if the advice is against a rollback for a reason that the changes alone do not show.
STORED_ACTIONS = {
    Advice.AWAIT_OUTCOME: SuggestedAction.CONFIRM_RECOVERY,
    Advice.AWAIT_VERIFICATION: SuggestedAction.CONFIRM_RECOVERY,
    Advice.CONFIRM_RECOVERY: SuggestedAction.CONFIRM_RECOVERY,
    Advice.DIAGNOSE: SuggestedAction.INVESTIGATE,
    Advice.REVIEW_OUTCOME: SuggestedAction.INVESTIGATE,
}


class Diagnosis(Facts):
    """The facts, and the advice that follows from them. All of it is internal information."""

    @cached_property
    def report(self) -> StateReport:
        """The report of `load_reports`, with the way to revert or fix a faulty release."""
        report = load_reports([self.environment], self.incident)[self.environment.pk]
        if report.next_step is None or report.next_step.rule is not Rule.FAULTY_RELEASE:
            return report
        return replace(report, next_step=self._select_remedy(report.next_step))

    def _select_remedy(self, step: NextStep) -> NextStep:
        """Revert what the release changed or, without a fitting target, roll forward."""
        suggestion = suggest_for_changes(self.environment, self.failure)
        if suggestion.flags and not self.are_flags_off:
            title = f"Turn off {format_names(suggestion.flags)}"
            return replace(step, advice=Advice.TURN_OFF_FLAGS, title=title, flags=tuple(suggestion.flags))
        rollback = None if suggestion.flags else self.choice.recommended
        if rollback is None:
            return replace(step, advice=Advice.DEPLOY_FIX, title="Deploy a fix")
        if rollback.target.restores_configuration:
            return replace(step, advice=Advice.RESTORE_CONFIGURATION, title="Restore the previous configuration")
        return replace(step, advice=Advice.ROLL_BACK, title=f"Roll back to {rollback.target.deployment.version}")

    @cached_property
    def recommendation(self) -> Recommendation | None:
        return rules.recommend(self)

    @cached_property
    def failure_summary(self) -> FailureSummary:
        """The trigger that fired or the failure that is measured, with the failing signals."""
        return summarize_failure(self.health, self.decision, self.failed_version, self.load_baseline)

    @cached_property
    def is_recovering(self) -> bool:
        """Whether the recommendation is to monitor. It usually needs no query."""
        return rules.is_recovering(self)

    @cached_property
    def objection(self) -> Recommendation | None:
        """What to do instead, for someone who is about to roll back. It chooses no target."""
        return rules.find_objection(self)

    @property
    def dependency_outage(self) -> Suggestion | None:
        """The suggestion to fix a dependency, while one is failing."""
        return rules.find_dependency_outage(self)

    @property
    def advised_changes(self) -> RecentChanges:
        """The changes as forms and plans state them, suggesting no rollback that the advice is against."""
        objection, suggestion = self.objection, self.changes.suggestion
        if objection is None or objection.advice not in STORED_ACTIONS:
            return self.changes
        if objection.advice is Advice.REVIEW_OUTCOME and suggestion.action is SuggestedAction.RESTORE_CONFIGURATION:
            return self.changes  # a playbook may restore a configuration that no target does
        action, heading = STORED_ACTIONS[objection.advice], objection.title
        suggestion = replace(suggestion, action=action, reason=objection.explanation, heading=heading)
        return replace(self.changes, suggestion=suggestion)

    @property
    def portal_note(self) -> str:
        """What the portal does about the problem, unless the recommendation says it or is about another run."""
        decision, recommendation = self.decision, self.recommendation
        if decision is None:
            return ""
        if recommendation is None:
            return decision.action_note
        if recommendation.is_about_run:
            return decision.action_note if decision.run_id in (recommendation.run_id, None) else ""
        if decision.reason == Reason.NO_PLAN and (not recommendation.is_rollback or self.choice.schema_conflict):
            return "The portal proposes no rollback."  # the advice gives the reason
        return "" if decision.action_note == recommendation.explanation else decision.action_note

    @property
    def next_step(self) -> str:
        """What the portal does and what people should do, for messages and for pages without a decision panel."""
        note, recommendation = self.portal_note, self.recommendation
        if recommendation is None:
            return note
        if recommendation.is_about_run:
            return f"{recommendation.text} {note}".strip()
        if self.decision is None and self.failed_version:  # no decision states the problem
            note = f"{self.failed_version} failed verification."
        return f"{note} {recommendation.text}".strip()


def diagnose(
    environment: Environment, incident: Incident | None = None, *, preloaded: Preloaded | None = None
) -> Diagnosis:
    """Diagnose the incident's present failure in the environment or, without one, whatever is wrong there now.

    Every page, message, API answer and automatic proposal takes its next step from this.
    """
    return Diagnosis(environment, incident, preloaded or Preloaded())

"""The next step that people are advised to take."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum
from uuid import UUID

from django.urls import reverse

from apps.releases.targets import Target


class Advice(StrEnum):
    """The values are stored, and are part of the API."""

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
    REVIEW_RISKS = "review_risks"  # the target does not fit how the server is set up
    ROLL_BACK = "roll_back"
    NO_TARGET = "no_target"
    RESOLVE = "monitor"
    TURN_OFF_FLAGS = "follow_suggestion"
    REVERT_OR_FIX = "revert_or_fix"  # only in lists, which choose no target


TITLES = {
    Advice.UNDO: "Undo the rollback",
    Advice.REVIEW_WORSE_OUTCOME: "The rollback made things worse",
    Advice.FOLLOW_RUN: "Another run is open",
    Advice.MONITOR: "Monitor the recovery",
    Advice.AWAIT_OUTCOME: "Wait for the outcome",
    Advice.REVIEW_OUTCOME: "The failure has not ended",
    Advice.DEPLOY_FIX: "Deploy a fix",
    Advice.AWAIT_VERIFICATION: "Wait for verification",
    Advice.CONFIRM_RECOVERY: "Confirm the recovery",
    Advice.DIAGNOSE: "Find the cause",
    Advice.RESTORE_CONFIGURATION: "Restore the previous configuration",
    Advice.REVIEW_RISKS: "Review the risks first",
    Advice.ROLL_BACK: "Roll back",
    Advice.NO_TARGET: "No rollback target",
}
OUTCOME_LABELS = {
    Advice.UNDO: "Rollback made things worse",
    Advice.REVIEW_WORSE_OUTCOME: "Rollback made things worse",
    Advice.AWAIT_OUTCOME: "Measuring the outcome",
    Advice.REVIEW_OUTCOME: "Rollback did not help",
}
# The explanation of these gives only the reason, so a message needs the title too.
TITLED_ADVICE = (Advice.FOLLOW_SUGGESTION, Advice.RESTORE_CONFIGURATION, Advice.DEPLOY_FIX, Advice.MONITOR)


@dataclass(frozen=True)
class Recommendation:
    """The next step. It is internal information, but names no incident."""

    advice: Advice
    explanation: str = ""
    run_id: UUID | None = None
    target: Target | None = None
    heading: str = ""  # replaces the advice's own title

    @property
    def title(self) -> str:
        return self.heading or TITLES[self.advice]

    @property
    def text(self) -> str:
        """The step in whole sentences, for a reader who is shown no title."""
        return f"{self.title}. {self.explanation}".strip() if self.advice in TITLED_ADVICE else self.explanation

    @property
    def is_rollback(self) -> bool:
        return self.advice in (Advice.ROLL_BACK, Advice.RESTORE_CONFIGURATION)

    @property
    def points_at_release(self) -> bool:
        """Whether a rollback is called for, even if the portal has no target for it."""
        return self.is_rollback or self.advice is Advice.NO_TARGET

    @property
    def offers_undo(self) -> bool:
        return self.advice is Advice.UNDO

    @property
    def is_about_outcome(self) -> bool:
        """Whether the next step is on the page of a rollback that has run."""
        return self.advice in OUTCOME_LABELS

    @property
    def is_about_run(self) -> bool:
        return self.is_about_outcome or self.advice is Advice.FOLLOW_RUN

    @property
    def list_label(self) -> str:
        """What a list says beside its Roll back button, or "" if the buttons there are the next step."""
        if self.points_at_release or self.advice is Advice.FOLLOW_RUN:
            return ""
        return OUTCOME_LABELS.get(self.advice, self.title)

    @property
    def run_url(self) -> str:
        return reverse("rollbacks:detail", args=[self.run_id]) if self.run_id and self.is_about_run else ""

    @property
    def run_label(self) -> str:
        if self.advice is Advice.FOLLOW_RUN:
            return "View open run"
        return "Review undo" if self.offers_undo else "View outcome"

"""The loop's latest decision, for pages and the API. All of it is internal information."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from uuid import UUID

from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Environment
from apps.detection.models import EnvironmentResponse
from apps.detection.response.actions import Action, Reason
from apps.detection.response.state import Cause

MAX_LOOP_DELAY = timedelta(minutes=5)
CAUSE_LABELS: dict[str, str] = {
    Cause.RELEASE: "the release",
    Cause.CONFIGURATION: "a configuration change",
    Cause.ROLLBACK: "the rollback",
    Cause.DEPENDENCY: "a dependency",
    Cause.CERTIFICATE: "the certificate",
}
OUTCOME_REASONS = (Reason.MEASURING_OUTCOME, Reason.WORSE_OUTCOME, Reason.ROLLBACK_DID_NOT_HELP)


@dataclass(frozen=True)
class StoredDecision:
    """What is wrong and what happens next. The codes are strings, because a newer version may have stored them."""

    problem: str
    title: str
    details: str
    cause: str
    action: str
    reason: str
    explanation: str
    run_id: UUID | None
    decided_at: datetime

    @property
    def advice(self) -> str:
        """The likely cause, if there is one, and the next step."""
        cause = CAUSE_LABELS.get(self.cause)
        return f"The likely cause is {cause}. {self.explanation}" if cause else self.explanation

    @property
    def offers_undo(self) -> bool:
        return self.action == Action.OFFER_UNDO

    @property
    def is_about_outcome(self) -> bool:
        """Whether the next step is on the page of a rollback that has run, so that another must not be suggested."""
        return self.reason in OUTCOME_REASONS

    @property
    def run_url(self) -> str:
        return reverse("rollbacks:detail", args=[self.run_id]) if self.run_id else ""

    @property
    def outcome_label(self) -> str:
        return "Review undo" if self.offers_undo else "View outcome"


def find_response(environment: Environment) -> EnvironmentResponse | None:
    """Return the stored row, unless it is about an earlier release or no worker is keeping it up to date.

    One query, unless the environment was loaded with `select_related("response")`.
    """
    response: EnvironmentResponse | None = getattr(environment, "response", None)
    if response is None or response.decided_at is None or environment.archived_at:
        return None
    if environment.live_since and response.decided_at < environment.live_since:
        return None
    if response.next_check_at and response.next_check_at < timezone.now() - MAX_LOOP_DELAY:
        return None
    return response


def find_decision(environment: Environment) -> StoredDecision | None:
    """Return the decision about the environment's problem, or None if none is known."""
    response = find_response(environment)
    if response is None or not response.problem:
        return None
    assert response.decided_at is not None
    return StoredDecision(
        problem=response.problem,
        title=response.title,
        details=response.details,
        cause=response.cause,
        action=response.action,
        reason=response.reason,
        explanation=response.explanation,
        run_id=response.run_id,
        decided_at=response.decided_at,
    )


def get_start_blocker(environment: Environment) -> str:
    """Return why a pre-approved rollback would not start, or ""."""
    response = find_response(environment)
    return response.start_blocker if response else ""

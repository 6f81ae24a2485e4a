"""The loop's latest decision, for pages and the API. All of it is internal information."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from uuid import UUID

from django.utils import timezone

from apps.deployments.models import Environment
from apps.rollbacks.diagnosis.codes import ProblemKind, Reason
from apps.rollbacks.models import EnvironmentResponse

MAX_LOOP_DELAY = timedelta(minutes=5)


class DecisionStatus(StrEnum):
    CURRENT = "current"
    UPDATING = "updating"  # another release has gone live since
    OVERDUE = "overdue"  # no worker has made the next evaluation
    UNTRACKED = "untracked"  # the loop has had no reason to look at the live release


@dataclass(frozen=True)
class StoredDecision:
    """What is wrong and what happens next. The codes are strings, because a newer version may have stored them.

    `action_note` says what the portal does. `explanation` adds what people were advised to do at the time.
    """

    problem: str
    title: str
    details: str
    cause: str
    action: str
    reason: str
    explanation: str
    run_id: UUID | None
    decided_at: datetime
    action_note: str = ""
    advice: str = ""
    advice_title: str = ""

    @property
    def note(self) -> str:
        """Why no rollback starts automatically, or ""."""
        return self.action_note

    @property
    def is_about_verdict(self) -> bool:
        return self.problem == ProblemKind.FAILED_VERIFICATION

    @property
    def is_unexplained_outage(self) -> bool:
        return self.problem == ProblemKind.OUTAGE and self.reason == Reason.NEEDS_DIAGNOSIS


def get_decision_status(environment: Environment) -> DecisionStatus:
    """One query, unless the environment was loaded with `select_related("response")`."""
    response = _get_response(environment)
    if response is None or response.decided_at is None or environment.archived_at:
        return DecisionStatus.UNTRACKED
    if response.next_check_at and response.next_check_at < timezone.now() - MAX_LOOP_DELAY:
        return DecisionStatus.OVERDUE
    if environment.live_since and response.decided_at < environment.live_since:
        return DecisionStatus.UPDATING if response.next_check_at else DecisionStatus.UNTRACKED
    return DecisionStatus.CURRENT


def get_overdue_time(environment: Environment) -> datetime | None:
    """Return when the environment was last evaluated, if the next evaluation is overdue."""
    response = _get_response(environment)
    return response.decided_at if response and get_decision_status(environment) is DecisionStatus.OVERDUE else None


def find_response(environment: Environment) -> EnvironmentResponse | None:
    """Return the stored row, if it is current."""
    return _get_response(environment) if get_decision_status(environment) is DecisionStatus.CURRENT else None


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
        action_note=response.action_note,
        advice=response.advice,
        advice_title=response.advice_title,
    )


def get_start_blocker(environment: Environment) -> str:
    """Return why a pre-approved rollback would not start, or ""."""
    response = find_response(environment)
    return response.start_blocker if response else ""


def _get_response(environment: Environment) -> EnvironmentResponse | None:
    return getattr(environment, "response", None)

"""Renders the response loop's stored codes as the readiness API's `decision` and `decision_status`."""

from __future__ import annotations

from datetime import datetime
from enum import StrEnum
from uuid import UUID

from ninja import Schema
from pydantic import Field

from apps.deployments.models import Environment
from apps.rollbacks.diagnosis import (
    ProblemKind,
    StateReport,
    describe_reason,
    find_decision,
    find_response,
    format_note,
    get_overdue_time,
)

TITLES: dict[str, str] = {
    ProblemKind.WORSE_OUTCOME: "A rollback made things worse in {environment}",
    ProblemKind.STUCK_ROLLOUT: "A rollout to {environment} stalled",
    ProblemKind.FAILED_VERIFICATION: "{version} failed verification in {environment}",
    ProblemKind.INVALID_CERTIFICATE: "Invalid certificate in {environment}",
    ProblemKind.DEPENDENCY_REGRESSION: "{version} was unhealthy in {environment} while a dependency was failing",
    ProblemKind.MET_TRIGGER: "A trigger was met in {environment}",
    ProblemKind.OUTAGE: "Outage in {environment}",
    ProblemKind.UNREACHABLE: "{environment} could not be reached from the portal",
    ProblemKind.SIGNED_OUT: "Checks could not sign in to {environment}",
}


class DecisionStatus(StrEnum):
    CURRENT = "current"
    UPDATING = "updating"  # another release has gone live since
    OVERDUE = "overdue"  # no worker has made the next evaluation
    UNTRACKED = "untracked"  # the loop has had no reason to look at the live release


class ReadinessDecision(Schema):
    """What is wrong with the environment, and what happens next."""

    problem: str = Field(description="Such as `outage`, `failed_verification`, `met_trigger` or `worse_outcome`.")
    title: str
    details: str
    cause: str = Field(
        description="What the problem is attributed to: `release`, `dependency`, `rollback` or `unknown`."
    )
    action: str = Field(description="`wait`, `tell` (a person must act), `propose`, `start` or `offer_undo`.")
    reason: str = Field(description="Why, such as `measuring_outcome`, `awaiting_approval` or `not_pre_approved`.")
    explanation: str = Field(description="The action's reason and the next step, in words. Empty if there is neither.")
    run_id: UUID | None = Field(description="The rollback to wait for, review or undo.")
    decided_at: datetime


def build_decision(environment: Environment, report: StateReport) -> ReadinessDecision | None:
    decision = find_decision(environment)
    if decision is None or decision.decided_at is None:
        return None
    version = environment.live.version if environment.live else "The live release"
    reason = format_note(decision.reason, decision.wait_reason) or describe_reason(decision.reason, "A rollback")
    return ReadinessDecision(
        problem=decision.problem,
        title=TITLES[decision.problem].format(environment=environment, version=version),
        details=" ".join(observation.text for observation in report.observed),
        cause=decision.cause,
        action=decision.action,
        reason=decision.reason,
        explanation=f"{reason} Next step: {report.next_step.title}.".lstrip() if report.next_step else reason,
        run_id=decision.run_id,
        decided_at=decision.decided_at,
    )


def get_status(environment: Environment) -> DecisionStatus:
    if find_response(environment):
        return DecisionStatus.CURRENT
    if get_overdue_time(environment):
        return DecisionStatus.OVERDUE
    response = None if environment.archived_at else getattr(environment, "response", None)
    is_followed = response and response.decided_at and response.next_check_at
    return DecisionStatus.UPDATING if is_followed else DecisionStatus.UNTRACKED

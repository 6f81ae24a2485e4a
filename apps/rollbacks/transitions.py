"""State transitions for rollbacks, groups, steps, attempts and stages. No other module assigns a state."""

from __future__ import annotations

from datetime import datetime

from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.rollbacks.causes import Cause
from apps.rollbacks.models import Attempt, FollowUpStage, Rollback, RollbackGroup, Step
from apps.rollbacks.states import (
    ATTEMPT_TRANSITIONS,
    FINAL_STATES,
    ROLLBACK_TRANSITIONS,
    STAGE_TRANSITIONS,
    STEP_TRANSITIONS,
    RollbackState,
    StepState,
)
from apps.timeline.audit import update
from apps.timeline.audit_log import DetailValue, EventActor, record_event
from apps.timeline.event_kinds import EventKind

STEP_TRANSITION_FIELDS = (
    "state",
    "message",
    "cause",
    "started_at",
    "applied_at",
    "finished_at",
    "indicators",
    "readings",
    "baseline",
)
ATTEMPT_TRANSITION_FIELDS = (
    "state", "message", "finished_at", "sent_at", "status", "retryable", "needs_operator", "retry_at", "evidence",
    "cause", "reconciliation_message",
)  # fmt: skip


def record_run_event(event_kind: EventKind, run: Rollback, /, *, by: EventActor, **details: DetailValue) -> None:
    """Record an event about the run on its incident's timeline."""
    record_event(
        event_kind, run, by=by, incident=run.incident_id, occurred_at=None, visibility="", revises=None, **details
    )


def transition_run(rollback: Rollback, state: str, *, reason: str = "") -> None:
    """Move the rollback to `state`. Raises `ApplicationError` if the transition is not allowed."""
    if state not in ROLLBACK_TRANSITIONS[rollback.state]:
        raise ApplicationError(
            f"This action is not allowed while {rollback.reference} is in state “{rollback.get_state_display()}”.",
            state=rollback.state,
        )
    rollback.state = state
    rollback.reason = reason
    if state in FINAL_STATES:
        rollback.finished_at = database_now()
    update(rollback, ("state", "reason", "finished_at"))


def transition_group(group: RollbackGroup, state: str, *, reason: str = "") -> None:
    """Set a coordinated rollback's state and timestamps. The database rejects leaving a final state."""
    if group.state == RollbackState.AWAITING_APPROVAL and state == RollbackState.QUEUED:
        group.approved_at = database_now()
    group.state = state
    group.reason = reason
    group.finished_at = database_now() if state in FINAL_STATES else None
    group.save(update_fields=["state", "reason", "approved_at", "finished_at"])


def transition_step(step: Step, state: str, *, message: str = "", cause: Cause | None = None) -> None:
    """Move the step to `state`. Raises `ApplicationError` if the transition is not allowed."""
    if state not in STEP_TRANSITIONS[step.state]:
        raise ApplicationError(
            f"This action is not allowed while step {step.position} is in state “{step.get_state_display()}”."
        )
    now = database_now()
    step.state = state
    step.message = message
    step.cause = cause
    if state == StepState.RUNNING and step.started_at is None:
        step.started_at = now
    if state == StepState.VERIFYING:
        step.applied_at = now
    step.finished_at = now if state in {StepState.SUCCEEDED, StepState.FAILED, StepState.SKIPPED} else None
    update(step, STEP_TRANSITION_FIELDS)


def transition_stage(stage: FollowUpStage, state: str, *, message: str = "", wake_at: datetime | None = None) -> None:
    """Move a follow-up stage to `state` and schedule its next poll. Without `wake_at`, the stage is finished."""
    assert state in STAGE_TRANSITIONS[stage.state], f"{stage.state} → {state}"
    stage.state = state
    stage.message = message
    stage.wake_at = wake_at
    stage.finished_at = None if wake_at else database_now()
    stage.save(update_fields=["state", "message", "wake_at", "finished_at", "results"])


def transition_attempt(attempt: Attempt, state: str, *, message: str) -> None:
    """Close the attempt or mark it as ambiguous. The database validates the transition and the fencing token."""
    assert state in ATTEMPT_TRANSITIONS[attempt.state], f"{attempt.state} → {state}"
    attempt.state = state
    attempt.message = message
    attempt.finished_at = database_now()
    update(attempt, ATTEMPT_TRANSITION_FIELDS)

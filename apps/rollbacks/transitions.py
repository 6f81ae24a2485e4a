"""Changes the state of a rollback, a step, an attempt or a stage. Nothing else assigns a state."""

from __future__ import annotations

from datetime import datetime

from apps.rollbacks.models import Attempt, Rollback, Stage, Step
from apps.rollbacks.states import ATTEMPT_MOVES, FINAL, ROLLBACK_MOVES, STAGE_MOVES, STEP_MOVES
from apps.timeline.audit.batch import update
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused

MOVED = ("state", "message", "started_at", "applied_at", "finished_at", "lamps", "proof", "baseline")
CLOSED = (
    "state", "message", "finished_at", "sent_at", "status", "retryable", "needs_operator", "retry_at", "evidence",
)  # fmt: skip


def move(rollback: Rollback, state: str, *, reason: str = "") -> None:
    """Give the rollback its next state. Raises Refused when the table of moves has no such move."""
    if state not in ROLLBACK_MOVES[rollback.state]:
        raise Refused(
            f"This cannot be done now. {rollback.reference} has the state “{rollback.get_state_display()}”.",
            state=rollback.state,
        )
    rollback.state = state
    rollback.reason = reason
    if state in FINAL:
        rollback.finished_at = database_now()
    update(rollback, ("state", "reason", "finished_at"))


def move_step(step: Step, state: str, *, message: str = "") -> None:
    """Give the step its next state. Raises Refused when the table of moves has no such move."""
    if state not in STEP_MOVES[step.state]:
        raise Refused(f"This cannot be done now. Step {step.position} has the state “{step.get_state_display()}”.")
    now = database_now()
    step.state = state
    step.message = message
    if state == "running" and step.started_at is None:
        step.started_at = now
    if state == "verifying":
        step.applied_at = now
    step.finished_at = now if state in {"succeeded", "failed", "skipped"} else None
    update(step, MOVED)


def move_stage(stage: Stage, state: str, *, message: str = "", wake_at: datetime | None = None) -> None:
    """Give a stage after a run its next state, and when it is looked at again; without that it is over."""
    assert state in STAGE_MOVES[stage.state], f"{stage.state} → {state}"
    stage.state, stage.message, stage.wake_at = state, message, wake_at
    stage.finished_at = None if wake_at else database_now()
    stage.save(update_fields=["state", "message", "wake_at", "finished_at", "seen"])


def move_attempt(attempt: Attempt, state: str, *, message: str) -> None:
    """Close the attempt, or mark it as unclear. The database checks the move and the fence."""
    assert state in ATTEMPT_MOVES[attempt.state], f"{attempt.state} → {state}"
    attempt.state = state
    attempt.message = message
    attempt.finished_at = database_now()
    update(attempt, CLOSED)

"""Converts a run's rows into immutable values, from which `engine/scheduler.py` decides the next action."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING

from apps.rollbacks.causes import Cause
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.states import StepApprovalState

if TYPE_CHECKING:
    from apps.rollbacks.models import Step

READ_CAUSE_KEY = "read_cause"  # evidence key for the error that prevented reconciliation
NOT_STARTED_KEY = "not_started"  # evidence key; see `Outcome.not_started`


def is_unstarted(attempt: Attempt) -> bool:
    """Return whether the attempt's job or command is known never to have begun."""
    return bool(attempt.evidence.get(NOT_STARTED_KEY))


def build_snapshot(
    rollback: Rollback,
    planned_steps: dict[int, PlannedStep],
    steps: Iterable[Step],
    attempts: Iterable[Attempt],
    cached_steps: Mapping[int, StepSnapshot],
) -> RunSnapshot:
    """Build an immutable snapshot of a run. `attempts` must be ordered by number.

    `cached_steps` holds existing snapshots of the steps that are not in `steps`.
    """
    # Keyed by (step position, attempt kind), and then by the item that the attempt acted on (`part`).
    attempts_by_step: dict[tuple[int, str], dict[str, list[AttemptSnapshot]]] = defaultdict(lambda: defaultdict(list))
    for attempt in attempts:
        attempts_by_part = attempts_by_step[attempt.position, attempt.kind]
        attempts_by_part[attempt.part].append(_snapshot_attempt(attempt))

    step_snapshots = list(cached_steps.values())
    for step in steps:
        apply_attempts = attempts_by_step[step.position, "apply"]
        undo_attempts = attempts_by_step[step.position, "compensate"]
        step_snapshots.append(_snapshot_step(step, planned_steps[step.position], apply_attempts, undo_attempts))
    return RunSnapshot(
        state=rollback.state,
        pause_requested=rollback.pause_requested,
        cancel_requested=rollback.cancel_requested,
        compensating=rollback.compensating,
        is_unattended_drill=rollback.is_unattended_drill,
        steps=sorted(step_snapshots, key=lambda step: step.position),
    )


def _snapshot_attempt(attempt: Attempt) -> AttemptSnapshot:
    reconciliation_error = attempt.evidence.get(READ_CAUSE_KEY)  # why the attempt's effect could not be read back
    return AttemptSnapshot(
        number=attempt.number,
        state=attempt.state,
        retryable=attempt.retryable,
        needs_operator=attempt.needs_operator,
        message=attempt.message,
        retry_at=attempt.retry_at,
        cause=reconciliation_error or attempt.cause,
        reconciliation_message=attempt.reconciliation_message,
        is_unstarted=is_unstarted(attempt),
    )


def _snapshot_step(
    step: Step,
    planned_step: PlannedStep,
    apply_attempts: dict[str, list[AttemptSnapshot]],
    undo_attempts: dict[str, list[AttemptSnapshot]],
) -> StepSnapshot:
    """Combine a step's stored state, plan and attempts into the immutable view that the scheduler reads."""
    return StepSnapshot(
        position=step.position,
        kind=step.kind,
        state=step.state,
        on_failure=step.on_failure,
        name=step.name,
        parts=planned_step.parts,
        satisfied_parts=frozenset(step.baseline.get("already", [])),
        attempts=apply_attempts,
        undo_attempts=undo_attempts,
        max_attempts=step.max_attempts,
        reviewed_attempts=step.reviewed_attempts,
        last_reviewed_attempt=step.last_reviewed_attempt,
        is_undoable=bool(planned_step.spec.get("compensation")),
        compensated=step.compensated,
        undo_until=step.undo_until,
        message=step.message,
        cause=step.cause,
        approval_state=step.approval_state,
        interruptible=planned_step.spec.get("interruptible", True),
        turns_on=planned_step.spec.get("turns_on", ""),
        turns_off=planned_step.spec.get("turns_off", ""),
        needs_baseline_row_counts=planned_step.compares_row_counts and not step.baseline,
        row_count_error=step.baseline.get("uncounted", ""),
        retry_deadline=_get_retry_deadline(step),
    )


def _get_retry_deadline(step: Step) -> datetime | None:
    """Return when an optional step stops retrying, so that a chat outage, for example, does not block the run."""
    if step.on_failure != "continue" or step.started_at is None:
        return None
    return step.started_at + timedelta(seconds=step.timeout_seconds)


@dataclass(frozen=True)
class AttemptSnapshot:
    """The scheduler's view of an attempt. `retry_at` is the earliest time for the next one.

    `cause` is the error that prevented its reconciliation, or else the error that the request ended with.
    """

    number: int
    state: str
    retryable: bool = False
    needs_operator: bool = False
    message: str = ""
    retry_at: datetime | None = None
    cause: Cause | None = None
    reconciliation_message: str = ""
    is_unstarted: bool = False


@dataclass(frozen=True)
class StepSnapshot:
    """The scheduler's view of a step.

    - `parts` are applied one by one; `satisfied_parts` were already in the desired state.
    - `reviewed_attempts` and `last_reviewed_attempt` record an operator's retry; see `count_reviewed`.
    - A step that is not `interruptible` runs to completion at the provider.
    - `turns_on` and `turns_off` name the toggle that the step switches.
    - Only an optional step has a `retry_deadline`.
    - An accepted undo must be verified before `undo_until`.
    """

    position: int
    kind: str
    state: str
    on_failure: str = "halt"
    name: str = ""
    parts: Sequence[str] = ("",)
    satisfied_parts: frozenset[str] = frozenset()
    attempts: Mapping[str, Sequence[AttemptSnapshot]] = field(default_factory=dict)
    undo_attempts: Mapping[str, Sequence[AttemptSnapshot]] = field(default_factory=dict)
    max_attempts: int = 5
    reviewed_attempts: Mapping[str, int] | None = None
    last_reviewed_attempt: int = 0
    is_undoable: bool = False
    compensated: bool = False
    undo_until: datetime | None = None
    message: str = ""
    cause: Cause | None = None
    approval_state: str = StepApprovalState.NONE
    interruptible: bool = True
    turns_on: str = ""
    turns_off: str = ""
    needs_baseline_row_counts: bool = False
    row_count_error: str = ""
    retry_deadline: datetime | None = None

    def count_reviewed(self, kind: str, part: str) -> int:
        """Return how many attempts preceded an operator's last retry. Those do not count towards `max_attempts`.

        `kind` is "apply" or "compensate", and `part` is the item that the attempts acted on.
        """
        if self.reviewed_attempts is None:
            return self.last_reviewed_attempt  # 0 if never retried; older versions stored only this per-step count
        return self.reviewed_attempts.get(f"{kind}:{part}", 0)


@dataclass(frozen=True)
class RunSnapshot:
    state: str
    steps: Sequence[StepSnapshot]
    pause_requested: bool = False
    cancel_requested: bool = False
    compensating: bool = False
    is_unattended_drill: bool = False

"""Finds a run's current step and determines whether the run only needs an operator to resume it.

That is the case when the step itself needs no decision: the portal was interrupted before it started, or its change
could not be undone.
"""

from __future__ import annotations

from collections.abc import Sequence

from django.db import transaction

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.rollbacks import events
from apps.rollbacks.interventions.results import (
    is_approval_denied,
    list_undoable_positions,
    reset_attempt_budget,
    resume_run,
)
from apps.rollbacks.lifecycle import lock_step
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.progress.pending_cleanup import ActiveToggle, list_active_toggles, map_cleanup_steps
from apps.rollbacks.states import STUCK_STEP_STATES, RollbackState, StepState
from apps.rollbacks.transitions import record_run_event


def find_current_step(rollback: Rollback, steps: Sequence[Step], active_toggles: Sequence[ActiveToggle]) -> Step | None:
    """Return the step being undone or cleaned up, or else the first unfinished step.

    The steps' attempts should be prefetched. Never returns None for a run that needs an operator.
    """
    if rollback.compensating:  # the run is undoing its steps
        next_undo_position = next(iter(list_undoable_positions(rollback)), None)
        for step in steps:
            if step.position == next_undo_position:
                return step

    # A cleanup step turns off what an earlier step turned on. It runs even if a step before it is unfinished.
    cleanup_positions = map_cleanup_steps(active_toggles)
    for step in steps:
        is_running_or_stuck = step.state != StepState.PENDING and not step.is_done
        if step.position in cleanup_positions and is_running_or_stuck:
            return step

    for step in steps:
        if not step.is_finished:  # unlike `is_done`, this includes a failure that the playbook tolerates
            return step
    # Every step has finished, but an operator still needs a step to resume from.
    return steps[-1] if rollback.state == RollbackState.NEEDS_OPERATOR else None


def awaits_resume(rollback: Rollback, step: Step) -> bool:
    """Return True if the run has stopped at this step and can be resumed without a decision to retry or skip it."""
    step_needs_decision = step.state in STUCK_STEP_STATES or step.state == StepState.RUNNING or is_approval_denied(step)
    if rollback.state != RollbackState.NEEDS_OPERATOR:
        return False
    is_undoing_steps = rollback.compensating
    if step_needs_decision and not is_undoing_steps:
        return False

    steps = list(rollback.steps.prefetch_related("attempts"))
    active_toggles = list_active_toggles(rollback, load_plan(rollback), steps)  # such as a maintenance page left on
    if find_current_step(rollback, steps, active_toggles) != step:
        return False
    # There is no need to choose between retrying and skipping a step that is about to be undone.
    return not step_needs_decision or is_next_to_undo(rollback, step)


def awaits_resume_at(rollback: Rollback, position: int) -> bool:
    step = rollback.steps.filter(position=position).first()
    return step is not None and awaits_resume(rollback, step)


def is_next_to_undo(rollback: Rollback, step: Step) -> bool:
    """Return True if the run is compensating and this step is undone next."""
    return rollback.compensating and list_undoable_positions(rollback)[:1] == [step.position]


@transaction.atomic
def resume_from(rollback: Rollback, position: int, *, by: Person, reason: str) -> Step:
    """Resume the run where it stopped. Raises `ApplicationError` if it no longer waits at this step."""
    step = lock_step(rollback, position, by=by, reason=reason)
    rollback = step.rollback
    if not awaits_resume(rollback, step):
        raise ApplicationError(
            f"{rollback.reference} is no longer waiting at step {position}. Nothing was changed. Reload the page.",
            state=rollback.state,
        )
    reset_attempt_budget(step)
    step.undo_until = None  # restart undo verification with its full timeout
    step.cause = None
    step.save(update_fields=["undo_until", "cause"])
    record_run_event(events.RETRY_REQUESTED, rollback, by=by, position=position, reason=reason)
    resume_run(rollback)
    return step

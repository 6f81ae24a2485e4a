"""Lists the toggles that a run has turned on and not yet off, with the step that will turn each off."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from apps.rollbacks.engine import scheduler
from apps.rollbacks.lease.snapshot import StepSnapshot, build_snapshot
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep, load_planned_steps
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.states import StepState


@dataclass(frozen=True)
class ActiveToggle:
    """A toggle that is on. `confirmed` is False while its step is in progress or its outcome is unknown.

    Step `position` turned it on; step `off_position` turns it off however the run ends.
    """

    name: str
    confirmed: bool
    since: datetime | None
    position: int
    off_position: int
    off_name: str


def list_active_toggles(rollback: Rollback, plan: PlanDocument, steps: Sequence[Step]) -> list[ActiveToggle]:
    """Return the toggles, such as a maintenance page, that the run has turned on and a later step must turn off.

    No queries if the attempts are prefetched.
    """
    if not any("turns_on" in spec for spec in plan["steps"]):
        return []
    planned_steps = {spec["position"]: PlannedStep(spec) for spec in plan["steps"]}
    snapshots = _snapshot_steps(rollback, planned_steps, steps)  # the steps in the form that the scheduler takes
    steps_by_position = {step.position: step for step in steps}
    toggles = []
    for snapshot in scheduler.list_active_toggles(snapshots):
        step = steps_by_position[snapshot.position]
        cleanup_steps = scheduler.list_cleanup_steps(snapshot, snapshots)
        if not cleanup_steps:  # no step turns this toggle off
            continue
        turn_off_step = cleanup_steps[0]
        is_certainly_on = step.state == StepState.SUCCEEDED
        toggle = ActiveToggle(
            name=snapshot.turns_on,
            confirmed=is_certainly_on,
            since=step.finished_at or step.applied_at or step.started_at,
            position=snapshot.position,
            off_position=turn_off_step.position,
            off_name=turn_off_step.name,
        )
        toggles.append(toggle)
    return toggles


def annotate_cleanup(rows: Iterable[Mapping[str, Any]], active_toggles: Iterable[ActiveToggle]) -> list[dict[str, Any]]:
    """Add `turns_off` to each step row: the toggle that it turns off even if the run is cancelled now."""
    toggles_by_position = map_cleanup_steps(active_toggles)
    return [{**row, "turns_off": toggles_by_position.get(row["position"], "")} for row in rows]


def is_abandoned(rollback: Rollback, step: Step) -> bool:
    """Return True if the run has given up on this step, and is only undoing changes or cleaning up.

    A cleanup step turns off something like a maintenance page. It always runs, so it is never abandoned.
    """
    cleanup_positions = [
        position for position, planned_step in load_planned_steps(rollback).items() if "turns_off" in planned_step.spec
    ]
    if step.position in cleanup_positions:
        return False
    if rollback.compensating:  # the run is undoing its changes
        return True
    if not cleanup_positions:  # with nothing to clean up, a cancelled or halted run simply ends
        return False
    if rollback.cancel_requested:
        return True

    # A failure halts the run unless the step is set to continue or to ask an operator.
    has_halted_run = step.state == StepState.FAILED and step.on_failure not in {"continue", "ask"}
    # Once the cleanup after that failure has started, it is too late to retry the step.
    later_cleanups = rollback.steps.filter(position__in=cleanup_positions, position__gt=step.position)
    started_cleanups = later_cleanups.exclude(state=StepState.PENDING)
    return has_halted_run and started_cleanups.exists()


def map_cleanup_steps(active_toggles: Iterable[ActiveToggle]) -> dict[int, str]:
    """Map the position of each step that runs even after a cancellation to the toggle that it turns off."""
    return {toggle.off_position: toggle.name for toggle in active_toggles}


def get_required_cleanup(rollback: Rollback, step: Step) -> str:
    """Return the name of the toggle, such as a maintenance page, that may still be on and that this step turns off.

    Return "" if the step has nothing to turn off, so that skipping it is safe.
    """
    planned_steps = load_planned_steps(rollback)
    toggle_name = str(planned_steps[step.position].spec.get("turns_off", ""))
    if not toggle_name:
        return ""
    steps = list(rollback.steps.prefetch_related("attempts"))
    scheduler_steps = _snapshot_steps(rollback, planned_steps, steps)
    cleanup_step = next(candidate for candidate in scheduler_steps if candidate.position == step.position)
    return toggle_name if scheduler.is_cleanup_needed(cleanup_step, scheduler_steps) else ""


def _snapshot_steps(
    rollback: Rollback, planned_steps: dict[int, PlannedStep], steps: Sequence[Step]
) -> Sequence[StepSnapshot]:
    attempts = [attempt for step in steps for attempt in step.attempts.all()]
    attempts.sort(key=lambda attempt: attempt.number)
    return build_snapshot(rollback, planned_steps, steps, attempts, cached_steps={}).steps

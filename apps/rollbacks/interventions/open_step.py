"""Finds the step at which a run is waiting as planned: a manual step, an approval or a monitoring period."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from apps.rollbacks.interventions.options import is_in_hold_period
from apps.rollbacks.interventions.resume_point import find_current_step
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.progress.forecast import find_step_awaiting_approval
from apps.rollbacks.progress.pending_cleanup import ActiveToggle
from apps.rollbacks.states import RollbackState, StepKind, StepState
from apps.rollbacks.step_requests import ENDING_RUN_STATES


class WaitKind(StrEnum):
    MANUAL = "manual"
    APPROVAL = "approval"
    MONITORING = "monitoring"


@dataclass(frozen=True)
class OpenStep:
    """A step that a user can complete, approve or end early on the run's page."""

    step: Step
    kind: WaitKind

    @property
    def is_manual(self) -> bool:
        return self.kind == WaitKind.MANUAL


def find_open_step(
    rollback: Rollback, steps: Sequence[Step], active_toggles: Sequence[ActiveToggle]
) -> OpenStep | None:
    """Return None if the run needs no one, or has stopped because of a problem."""
    if rollback.state in ENDING_RUN_STATES:
        return None
    if rollback.state == RollbackState.NEEDS_OPERATOR:
        step = find_current_step(rollback, steps, active_toggles)
        if step and step.kind == StepKind.MANUAL and step.state == StepState.RUNNING:
            return OpenStep(step, WaitKind.MANUAL)
        return None
    if step := find_step_awaiting_approval(steps):
        return OpenStep(step, WaitKind.APPROVAL)
    return next((OpenStep(step, WaitKind.MONITORING) for step in steps if is_in_hold_period(rollback, step)), None)

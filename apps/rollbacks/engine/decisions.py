"""The decisions that the scheduler can return. Each names the single next action for a run."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from apps.rollbacks.causes import Cause


@dataclass(frozen=True)
class Reconcile:
    """Resolve an attempt with an unknown outcome before doing anything else."""

    position: int


@dataclass(frozen=True)
class BeginStep:
    """Start a step."""

    position: int


@dataclass(frozen=True)
class CountBaselineRows:
    """Count rows before the first change, as the baseline for a later check."""

    position: int


@dataclass(frozen=True)
class RequestApproval:
    """Request the approval that the next step needs before it starts."""

    position: int


@dataclass(frozen=True)
class PassGate:
    """Complete an approved gate step and continue."""

    position: int


@dataclass(frozen=True)
class Send:
    """Make the next attempt of a part."""

    position: int
    part: str


@dataclass(frozen=True)
class Verify:
    """Verify a step whose requests were all accepted, or run a check."""

    position: int


@dataclass(frozen=True)
class Fail:
    """Mark the step as permanently failed."""

    position: int
    message: str
    cause: Cause | None = None


@dataclass(frozen=True)
class AskOperator:
    """Stop and wait for an operator's decision. `is_refused` means that the step's latest call was never started."""

    position: int
    reason: str
    cause: Cause | None = None
    is_refused: bool = False


@dataclass(frozen=True)
class Undo:
    """Undo one part of a step."""

    position: int
    part: str


@dataclass(frozen=True)
class StartCompensation:
    """Start undoing completed steps, as the plan requires after this failure."""


@dataclass(frozen=True)
class VerifyUndo:
    """Verify that an accepted undo has taken effect."""

    position: int


@dataclass(frozen=True)
class Finish:
    """Move the run to this final or paused state."""

    state: str
    reason: str = ""


@dataclass(frozen=True)
class Wait:
    """Nothing to do before `until`."""

    until: datetime


@dataclass(frozen=True)
class Idle:
    """Nothing to do until the run is woken."""


Decision = (
    Reconcile
    | BeginStep
    | CountBaselineRows
    | RequestApproval
    | PassGate
    | Send
    | Verify
    | Fail
    | AskOperator
    | Undo
    | StartCompensation
    | VerifyUndo
    | Finish
    | Wait
    | Idle
)

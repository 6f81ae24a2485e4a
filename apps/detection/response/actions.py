"""The output of `decide`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum
from uuid import UUID

from apps.detection.response.state import CaseKey, Problem
from apps.rollbacks.diagnosis import Action, Cause, ProblemKind, Reason, Run

RUN_REASONS = (
    Reason.RUN_IN_PROGRESS,
    Reason.RUN_STOPPED,
    Reason.AWAITING_APPROVAL,
    Reason.MEASURING_OUTCOME,
    Reason.WORSE_OUTCOME,
    Reason.ROLLBACK_DID_NOT_HELP,
)


class Need(IntEnum):
    """What a decision asks of people. They get another message about a failure only if this rises."""

    NONE = 0
    KNOW = 1  # the portal is handling it
    CHECK = 2  # the portal cannot tell whether anything is wrong
    INVESTIGATE = 3
    DECIDE = 4  # whether to roll back


@dataclass(frozen=True)
class Decision:
    """The next action about a problem. `explanation` is internal, and says what the portal does and why."""

    action: Action
    reason: Reason
    explanation: str
    need: Need = Need.NONE
    run: Run | None = None
    blocker: str = ""  # the part of the explanation that says why nothing starts, if it has other parts
    problem: Problem | None = None
    monitor_id: UUID | None = None
    raises_alarm: bool = False  # the monitor confirms the problem, and declares or joins an incident

    @property
    def cause(self) -> Cause:
        return self.problem.cause if self.problem else Cause.UNKNOWN

    @property
    def run_id(self) -> UUID | None:
        return self.run.id if self.run else None

    @property
    def case_key(self) -> CaseKey | None:
        return CaseKey(self.monitor_id, self.problem.key) if self.monitor_id and self.problem else None

    @property
    def action_note(self) -> str:
        """The explanation, without what the diagnosis says about the same run."""
        if self.reason not in RUN_REASONS:
            return self.explanation
        return self.run.wait_note if self.run else ""

    @property
    def why_not_started(self) -> str:
        """Why no rollback starts automatically, or "" if one does."""
        return "" if self.action is Action.START else self.blocker or self.explanation

    @property
    def is_signed_out(self) -> bool:
        return self.problem is not None and self.problem.kind is ProblemKind.SIGNED_OUT

    @property
    def creates_run(self) -> bool:
        return self.action in (Action.PROPOSE, Action.START)

"""The output of `decide`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum
from uuid import UUID

from apps.detection.response.state import CaseKey, Problem
from apps.rollbacks.diagnosis import Action, Cause, ProblemKind, Reason, Run, describe_reason, format_note


class Need(IntEnum):
    """What a decision asks of people. They get another message about a failure only if this rises."""

    NONE = 0
    KNOW = 1  # the portal is handling it
    CHECK = 2  # the portal cannot tell whether anything is wrong
    INVESTIGATE = 3
    DECIDE = 4  # whether to roll back


@dataclass(frozen=True)
class Decision:
    """What the portal does next about a problem."""

    action: Action
    reason: Reason
    need: Need = Need.NONE
    run: Run | None = None
    blocker: str = ""  # why nothing starts, if the reason's code does not say it all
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
    def wait_reason(self) -> str:
        """The blocker, or else why the run that the portal proposed did not start."""
        return self.run.wait_reason if self.run else self.blocker

    @property
    def note(self) -> str:
        return format_note(self.reason, self.wait_reason)

    @property
    def why_not_started(self) -> str:
        """Why no rollback starts automatically, or "" if one does."""
        return self.blocker or describe_reason(self.reason, self.run.reference if self.run else "")

    @property
    def is_signed_out(self) -> bool:
        return self.problem is not None and self.problem.kind is ProblemKind.SIGNED_OUT

    @property
    def creates_run(self) -> bool:
        return self.action in (Action.PROPOSE, Action.START)

"""The output of `decide`."""

from __future__ import annotations

from dataclasses import dataclass
from enum import IntEnum, StrEnum
from uuid import UUID

from apps.detection.response.state import CaseKey, Cause, Problem, ProblemKind, Run


class Action(StrEnum):
    NOTHING = "nothing"
    WAIT = "wait"
    TELL = "tell"
    PROPOSE = "propose"
    START = "start"
    OFFER_UNDO = "offer_undo"


class Reason(StrEnum):
    """Why the action was chosen. Code reads this, and people read `Decision.explanation`."""

    NO_PROBLEM = "no_problem"
    PRE_APPROVED = "pre_approved"
    # Other runs
    RUN_IN_PROGRESS = "run_in_progress"
    RUN_STOPPED = "run_stopped"
    AWAITING_APPROVAL = "awaiting_approval"
    MEASURING_OUTCOME = "measuring_outcome"
    WORSE_OUTCOME = "worse_outcome"
    ROLLBACK_DID_NOT_HELP = "rollback_did_not_help"
    ALREADY_PROPOSED = "already_proposed"
    ALREADY_ROLLED_BACK = "already_rolled_back"
    # The evidence
    DEPLOYING = "deploying"
    VERIFYING = "verifying"
    MAINTENANCE = "maintenance"
    UNKNOWN_RELEASE = "unknown_release"
    PREDATES_RELEASE = "predates_release"
    NOT_REPRODUCED = "not_reproduced"
    UNCONFIRMED = "unconfirmed"
    GATHERING_EVIDENCE = "gathering_evidence"
    SMOKE_TEST = "smoke_test"
    DOUBT = "doubt"
    NO_PLAN = "no_plan"
    NEEDS_DIAGNOSIS = "needs_diagnosis"
    # The authority
    NOT_PRE_APPROVED = "not_pre_approved"
    NOT_COVERED = "not_covered"
    SUSPENDED = "suspended"
    PROPOSE_ONLY = "propose_only"
    FROZEN = "frozen"
    TOO_SOON = "too_soon"


class Need(IntEnum):
    """What a decision asks of people. They get another message about a failure only if this rises."""

    NONE = 0
    KNOW = 1  # the portal is handling it
    CHECK = 2  # the portal cannot tell whether anything is wrong
    INVESTIGATE = 3
    DECIDE = 4  # whether to roll back


@dataclass(frozen=True)
class Decision:
    """The next action about a problem. `explanation` says what will happen or what to do, and is internal."""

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
    def why_not_started(self) -> str:
        """Why no rollback starts automatically, or "" if one does."""
        return "" if self.action is Action.START else self.blocker or self.explanation

    @property
    def is_signed_out(self) -> bool:
        return self.problem is not None and self.problem.kind is ProblemKind.SIGNED_OUT

    @property
    def creates_run(self) -> bool:
        return self.action in (Action.PROPOSE, Action.START)

"""The three kinds of statement that the portal makes about an environment. All are internal information."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, StrEnum, auto
from uuid import UUID

from apps.health.models import ConditionKind


@dataclass(frozen=True)
class Observation:
    """A measured fact, a change or a person's report. If it `is_ongoing`, `at` is when it began."""

    at: datetime
    text: str
    is_ongoing: bool = False
    condition_id: UUID | None = None
    kind: str = ""  # of its condition

    @property
    def is_user_report(self) -> bool:
        return self.kind == ConditionKind.USER_REPORT


@dataclass(frozen=True)
class ActionTaken:
    """What the portal or a person did. `figures` are those before and after, if both were measured."""

    at: datetime
    text: str
    figures: str = ""
    run_id: UUID | None = None


class Advice(StrEnum):
    """The values are part of the API."""

    FOLLOW_RUN = "follow_run"
    UNDO = "undo"
    REVIEW_WORSE_OUTCOME = "review_worse_outcome"  # the rollback cannot be undone
    ROLL_BACK = "roll_back"
    RESTORE_CONFIGURATION = "restore_configuration"
    RESTORE_DATABASE = "restore_database"
    TURN_OFF_FLAGS = "follow_suggestion"
    DEPLOY_FIX = "deploy_fix"
    RESOLVE = "monitor"
    REVERT_OR_FIX = "revert_or_fix"  # only in lists, which choose no target


class Rule(Enum):
    """The rows of the table of next steps that have a step."""

    OPEN_RUN = auto()
    WORSE_RUN = auto()
    FAULTY_RELEASE = auto()
    RECOVERED = auto()
    AWAITING_FIX = auto()


@dataclass(frozen=True)
class NextStep:
    """The one recommendation, with the observation that justifies it. Every reader gets the same rule and evidence."""

    rule: Rule
    advice: Advice
    title: str
    evidence: Observation
    run_id: UUID | None = None
    flags: Sequence[str] = ()  # to turn off
    note: str = ""  # why a faulty release has no plain rollback

    @property
    def text(self) -> str:
        """The evidence and the step, for a reader who is shown no panel."""
        return " ".join(filter(None, [self.evidence.text, self.note, f"{self.title}."]))


@dataclass(frozen=True)
class StateReport:
    """Everything that a page, message, API answer or command says about an environment's present state."""

    observed: Sequence[Observation] = ()
    changed: Sequence[Observation] = ()
    done: Sequence[ActionTaken] = ()
    next_step: NextStep | None = None

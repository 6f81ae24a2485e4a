"""The figures of the conditions that synthetic checks and host reports show. No I/O."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Self

from apps.health.models import Condition
from rollback_portal.stored_json import parse_stored

SIGNED_OUT = "signed_out"


@dataclass(frozen=True)
class Figures:
    @classmethod
    def from_condition(cls, condition: Condition) -> Self:
        return parse_stored(cls, condition.figures)


@dataclass(frozen=True)
class CheckFigures(Figures):
    """A path's rolling window at its latest failure. The subject is the path, or "" if the rounds name none."""

    status: int | None  # of the latest failure; None without a response
    requests: int
    failures: int
    is_repeated: bool  # a single failed round is common in a healthy service
    status_delay_seconds: float = 0  # from the condition's start to the first of the latest failures with `status`
    has_passed_since: bool = False  # every request failed, and then a round passed

    @property
    def percent(self) -> float:
        """The error rate, 0 to 100."""
        return 100.0 * self.failures / self.requests


@dataclass(frozen=True)
class EdgeFigures(Figures):
    """Why requests did not reach the application: an `EdgeFailure`, or SIGNED_OUT for the path that is the subject."""

    code: str
    is_fully_blocked: bool = False
    host: str = ""


@dataclass(frozen=True)
class ProcessFigures(Figures):
    """A process, which is the subject. If it is not crashing, it came back up too recently to count as stable."""

    restarts: int
    is_crashing: bool
    poll_delay_seconds: float = 0

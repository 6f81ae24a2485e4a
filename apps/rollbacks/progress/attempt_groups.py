"""Collapses a step's identical attempts into one row each."""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from datetime import datetime
from itertools import groupby

from apps.rollbacks.models import Attempt
from apps.rollbacks.outcomes.step_outcomes import format_ranges
from apps.rollbacks.states import AttemptState

# The mark and the outcome for each state. Only an attempt that took effect is marked as passed.
OUTCOMES: dict[str, tuple[str, str]] = {
    AttemptState.SUCCEEDED: ("passed", "accepted"),
    AttemptState.RECONCILED_APPLIED: ("passed", "confirmed as applied"),
    AttemptState.REJECTED: ("failed", "rejected"),
    AttemptState.NOT_SENT: ("failed", "not sent"),
    AttemptState.RECONCILED_NOT_APPLIED: ("failed", "failed, confirmed as not applied"),
    AttemptState.AMBIGUOUS: ("unknown", "no conclusive response"),
    AttemptState.CONFLICT: ("unknown", "outcome unknown"),
    AttemptState.IN_FLIGHT: ("running", "in progress"),
}


@dataclass(frozen=True)
class AttemptGroup:
    """Consecutive attempts for the same part that ended in the same way, oldest first."""

    attempts: tuple[Attempt, ...]

    @property
    def latest(self) -> Attempt:
        return self.attempts[-1]

    @property
    def mark(self) -> str:
        mark, _ = OUTCOMES[self.latest.state]
        return mark

    @property
    def started_at(self) -> datetime:
        return self.attempts[0].intended_at

    @property
    def title(self) -> str:
        """The attempt numbers and their outcome: "Attempts 1–5 for new-checkout: rejected"."""
        noun = "Undo attempt" if self.latest.kind == "compensate" else "Attempt"
        if len(self.attempts) > 1:
            noun += "s"
        numbers = format_ranges([attempt.number for attempt in self.attempts])
        part = f" for {self.latest.part}" if self.latest.part else ""
        _, outcome = OUTCOMES[self.latest.state]
        return f"{noun} {numbers}{part}: {outcome}"


def group_attempts(attempts: Iterable[Attempt]) -> list[AttemptGroup]:
    """Group attempts in chronological order."""
    ordered = sorted(attempts, key=lambda attempt: (attempt.intended_at, attempt.number))
    return [AttemptGroup(tuple(group)) for _, group in groupby(ordered, key=_get_identity)]


def _get_identity(attempt: Attempt) -> Hashable:
    """Return the key by which attempts are grouped. It omits the message, which often contains a request ID."""
    error_category = attempt.cause["category"] if attempt.cause else None
    return attempt.kind, attempt.part, attempt.state, attempt.status, error_category

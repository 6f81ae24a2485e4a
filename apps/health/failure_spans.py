"""Follows the failure that a run's outcome measured through the conditions that overlap it. No I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from apps.health.models import Condition, ConditionKind
from apps.health.run_outcome import RunOutcome

# An outcome does not rest on these, so they do not prolong its failure.
UNRELATED_KINDS = (ConditionKind.DEPENDENCY, ConditionKind.ALERT, ConditionKind.USER_REPORT)


@dataclass(frozen=True)
class FailureSpan:
    """`recovered_at` is None while it is open, and if a path that failed is no longer checked."""

    is_open: bool
    recovered_at: datetime | None = None


def find_span(conditions: Sequence[Condition], at: datetime) -> FailureSpan | None:
    """Join the conditions, oldest first, that began by `at` or before those had ended. Return None without any."""
    end, has_recovered = None, True
    for condition in conditions:
        if condition.kind in UNRELATED_KINDS:
            continue
        if end is not None and condition.since > max(end, at):
            break
        if condition.until is None:
            return FailureSpan(is_open=True)
        end = max(end or condition.until, condition.until)
        has_recovered &= condition.kind != ConditionKind.CHECKS or condition.has_recovered
    return FailureSpan(is_open=False, recovered_at=end if has_recovered else None) if end else None


def select_worsened(outcome: RunOutcome, conditions: list[Condition]) -> list[Condition]:
    """Return the conditions of the paths that got worse or, if the checks did not show that, all conditions.

    A path that failed before can stay open for its earlier fault, so it counts only if no other path broke.
    """
    worse = [row for row in outcome.worse_paths if not (row.after.has_broken_asset or row.after.is_learned)]
    paths = {row.path for row in worse if not row.before.is_failing} or {row.path for row in worse}
    checks = [row for row in conditions if row.kind == ConditionKind.CHECKS and row.subject in paths]
    # The replaced release's verdict ends when the target goes live, which says nothing about the paths.
    return checks or [row for row in conditions if not paths or row.is_open or row.has_recovered]

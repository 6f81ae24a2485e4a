"""Whether a condition may be stated in the present tense. No I/O."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.core.clock import is_recent
from apps.deployments.models import MAX_HOST_REPORT_AGE, Environment
from apps.health.conditions.figures import ProcessFigures
from apps.health.conditions.rounds import ROUND_KINDS
from apps.health.models import Condition, ConditionKind
from apps.health.samples import is_stale

MAX_READING_AGE = timedelta(minutes=2)  # of a trigger, which is read every 30 seconds


def is_current(condition: Condition, environment: Environment, now: datetime) -> bool:
    """Return whether the condition is open and was seen lately. Otherwise, only say when it was last seen.

    Failed checks and crashes belong to the release that was measured, so they are not current after a switch.
    """
    if not condition.is_open:
        return False
    seen_at = condition.last_seen_at
    is_replaced = environment.live_since is not None and seen_at < environment.live_since
    if condition.kind == ConditionKind.PROCESS:
        figures = ProcessFigures.from_condition(condition)
        max_age = MAX_HOST_REPORT_AGE + timedelta(seconds=figures.poll_delay_seconds)
        return figures.is_crashing and not is_replaced and is_recent(seen_at, now, max_age)
    if condition.kind == ConditionKind.TRIGGER:
        return is_recent(seen_at, now, MAX_READING_AGE)
    if condition.kind == ConditionKind.CHECKS and is_replaced:
        return False
    return condition.kind not in ROUND_KINDS or not is_stale(environment, seen_at, now)

"""The conditions that show an incident's impact."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.deployments.models import Environment
from apps.health.conditions import CheckFigures, TriggerFigures, is_current, list_open_conditions
from apps.health.models import Condition, ConditionKind
from apps.health.onset import MAX_BACKDATING
from apps.health.samples import MAX_WINDOW

MAX_GO_LIVE_DELAY = timedelta(minutes=2)  # a release can fail before it is reported as live
BREACH_KINDS = (ConditionKind.CERTIFICATE, ConditionKind.PROCESS, ConditionKind.SMOKE_TEST)


def is_breach(condition: Condition) -> bool:
    """Return whether it is a measured failure. A single failed round, a warning and a count of reports are not."""
    if condition.kind == ConditionKind.CHECKS:
        return CheckFigures.from_condition(condition).is_repeated
    if condition.kind == ConditionKind.TRIGGER:
        figures = TriggerFigures.from_condition(condition)
        return not (figures.is_warning or figures.counts_reports)
    return condition.kind in BREACH_KINDS


def find_measured_start(environment: Environment, now: datetime) -> datetime | None:
    """Return when the live release's present breach began, or None if it has none.

    A breach from an earlier release is ignored, because its start would rule out every later one as a rollback target.
    """
    earliest = max(now - MAX_BACKDATING, environment.live_since or now - MAX_BACKDATING)
    starts = [
        min(max(condition.since, earliest), now)
        for condition in list_open_conditions([environment.pk], now)[environment.pk]
        if is_breach(condition)
        and is_current(condition, environment, now)
        and condition.last_seen_at > now - MAX_WINDOW
        and condition.since > earliest - MAX_GO_LIVE_DELAY
    ]
    return min(starts, default=None)

"""The conditions that show an incident's impact."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.deployments.models import Environment
from apps.health.conditions import list_open_conditions
from apps.health.models import ConditionKind
from apps.health.onset import MAX_BACKDATING
from apps.health.samples import MAX_WINDOW

# Each of these is measured, and ends only with another measurement.
BREACH_KINDS = (
    ConditionKind.CHECKS,
    ConditionKind.CERTIFICATE,
    ConditionKind.PROCESS,
    ConditionKind.SMOKE_TEST,
    ConditionKind.TRIGGER,
)
MAX_GO_LIVE_DELAY = timedelta(minutes=2)  # a release can fail before it is reported as live


def find_measured_start(environment: Environment, now: datetime) -> datetime | None:
    """Return when the live release's present breach began, or None if it has none.

    A breach from an earlier release is ignored, because its start would rule out every later one as a rollback target.
    """
    earliest = max(now - MAX_BACKDATING, environment.live_since or now - MAX_BACKDATING)
    starts = [
        min(max(condition.since, earliest), now)
        for condition in list_open_conditions([environment.pk])[environment.pk]
        if condition.kind in BREACH_KINDS
        and condition.since > earliest - MAX_GO_LIVE_DELAY
        and condition.last_seen_at > now - MAX_WINDOW
    ]
    return min(starts, default=None)

"""Records the crashing processes that a host reports."""

from __future__ import annotations

from dataclasses import asdict, replace

from apps.deployments.models import Environment
from apps.health.conditions.figures import ProcessFigures
from apps.health.conditions.store import end_condition, open_condition
from apps.health.models import ConditionEnding, ConditionKind


def record_processes(environment: Environment) -> None:
    """Apply the stored host report. A condition ends once its process is stable. The caller holds the lock."""
    host = environment.host_state
    if host.reported_at is None or not host.reports_processes or host.predates(environment.live_since):
        return
    open_by_name = {row.subject: row for row in environment.conditions.filter(kind=ConditionKind.PROCESS, until=None)}
    for name in host.crashing_processes:
        condition = open_by_name.pop(name, None)
        condition = condition or open_condition(environment, ConditionKind.PROCESS, name, host.reported_at)
        condition.last_seen_at = host.reported_at
        restarts, delay_seconds = host.unstable_processes[name].restarts, host.poll_delay.total_seconds()
        condition.figures = asdict(ProcessFigures(restarts, is_crashing=True, poll_delay_seconds=delay_seconds))
        condition.save()
    for name, condition in open_by_name.items():
        if name in host.recent_restarts:
            condition.figures = asdict(replace(ProcessFigures.from_condition(condition), is_crashing=False))
            condition.save(update_fields=["figures"])
        else:
            end_condition(condition, host.reported_at, ConditionEnding.RECOVERED)

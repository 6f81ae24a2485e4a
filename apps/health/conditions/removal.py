"""Ends the conditions whose subject is no longer measured. That is not a recovery."""

from __future__ import annotations

from collections.abc import Collection

from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.deployments.services import Measured, lock_environment
from apps.health.conditions.rounds import ROUND_KINDS
from apps.health.conditions.store import end_condition
from apps.health.definition import list_paths
from apps.health.models import ConditionEnding, ConditionKind


def end_unmeasured_conditions(environment: Environment, removed: Collection[Measured]) -> None:
    """End the conditions of a URL or host that was removed or replaced, and of paths that are no longer checked."""
    environment = lock_environment(environment)
    paths = {"", *list_paths(environment)}
    for condition in environment.conditions.filter(until=None, kind__in=[*ROUND_KINDS, ConditionKind.PROCESS]):
        if condition.kind == ConditionKind.PROCESS:
            is_removed = Measured.HOST in removed
        else:
            is_removed = Measured.PUBLIC_URL in removed or condition.subject not in paths
        if is_removed:
            end_condition(condition, database_now(), ConditionEnding.REMOVED)

"""What a rollback did for its environment, from its stored outcome and the conditions since."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum, auto
from uuid import UUID

from django.db.models import QuerySet

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.health.conditions import list_conditions
from apps.health.metrics import METRIC_ROLES
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effectiveness import get_unassessed_runs
from apps.timeline.clock_state import adjust_time


class RunResult(Enum):
    """What a rollback did for the environment, while its target is still in place."""

    NONE = auto()
    MEASURING = auto()
    RECOVERED = auto()
    STILL_FAILING = auto()
    WORSE = auto()


def get_run_result(run: Rollback, *, is_unassessed: bool) -> RunResult:
    outcome = run.outcome
    if run.purpose.deploys_fix or not run.is_target_in_place:  # a failing roll-forward can be rolled back as usual
        return RunResult.NONE
    if outcome is None:
        return RunResult.MEASURING if is_unassessed else RunResult.NONE
    if run.is_still_worse:
        return RunResult.WORSE
    if outcome.has_left_failure or run.purpose.restores_known_fault:
        return RunResult.STILL_FAILING if run.is_still_failing else RunResult.NONE
    return RunResult.RECOVERED if outcome.has_recovered and not has_later_release(run) else RunResult.NONE


def prefetch_conditions(runs: Sequence[Rollback]) -> None:
    """Load the conditions that the runs' results depend on, in at most one query. The runs then keep that state."""
    failed = [run for run in runs if run.outcome and (run.outcome.has_left_failure or run.purpose.restores_known_fault)]
    if failed:
        since = min(adjust_time(run.proposed_at) for run in failed)
        conditions = list_conditions({run.environment_id for run in failed}, since)
        for run in failed:
            run.prefetched_conditions = conditions[run.environment_id]


def has_later_release(run: Rollback) -> bool:
    """Return whether another release or configuration has gone live since the run ended."""
    live, live_since = run.environment.live, run.environment.live_since
    if not (live and live_since and run.finished_at) or live_since <= run.finished_at:
        return False
    is_other = not run.is_target(live) or (live.pk != run.target_id and live.reconfigures_release())
    return is_other or run.has_successor  # a later run can restore the same target


def list_unassessed_ids(runs: Sequence[Rollback]) -> list[UUID]:
    """Return the runs whose first outcome is being measured. No query if there can be none."""
    pending = [run for run in runs if run.stored_outcome is None and run.is_target_in_place]
    run_ids = [run.pk for run in pending if _is_measured(run.environment)]
    return _fetch_unassessed_ids(run_ids) if run_ids else []


def _is_measured(environment: Environment) -> bool:
    return bool(environment.public_url) or not environment.connected_roles.isdisjoint(METRIC_ROLES)


@compiled_query
def _fetch_unassessed_ids(run_ids: list[UUID]) -> QuerySet[Rollback, UUID]:
    return get_unassessed_runs().filter(match_ids("pk", run_ids)).values_list("pk", flat=True)

"""What a rollback did for its environment, from its stored outcome."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import timedelta
from enum import Enum, auto
from uuid import UUID

from django.db.models import QuerySet
from django.utils import timezone

from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.health.metrics import METRIC_ROLES
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effectiveness import get_unassessed_runs

MAX_ASSESSMENT_TIME = timedelta(minutes=30)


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
    if outcome.has_ended:
        return RunResult.NONE
    if outcome.is_worse:
        return RunResult.WORSE
    if outcome.has_left_failure or run.purpose.restores_known_fault:
        return RunResult.STILL_FAILING if _is_same_failure(run) else RunResult.NONE
    return RunResult.RECOVERED if outcome.has_recovered and not has_later_release(run) else RunResult.NONE


def _is_same_failure(run: Rollback) -> bool:
    """Return whether the failure that the run left behind has not ended. A later one has nothing to do with it."""
    now = timezone.now()
    approved_at = run.approved_at or now
    assessed_by = approved_at + MAX_ASSESSMENT_TIME
    failures = run.environment.failures.filter(started_at__lt=assessed_by).exclude(ended_at__lt=approved_at)
    failure = failures.order_by("started_at").first()
    return failure.is_open if failure else now < assessed_by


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

"""Records when a run keeps its environment in maintenance mode, so that the maintenance page is no failure.

That holds only while the run proceeds as planned. Once it has stopped or ended, the page counts as an outage.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Exists, Func, IntegerField, OuterRef, Q, QuerySet, Value

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Environment
from apps.deployments.services import lock_environment
from apps.health.period_boundaries import end_maintenance, start_maintenance
from apps.health.window import Interval
from apps.playbooks.definition import Operation, classify_steps
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.effects import get_traits
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.progress.pending_cleanup import list_active_toggles
from apps.rollbacks.states import EXCLUSIVE_STATES, RollbackState, StepKind, StepState

MAINTENANCE_TOGGLE = "maintenance"  # marks a manual step or a flag as a maintenance page
MAX_MAINTENANCE_DURATION = timedelta(hours=2)  # so that a forgotten manual step cannot hide an outage


def list_maintenance_intervals(run: Rollback, now: datetime) -> list[Interval]:
    """Return when the run had maintenance mode on, up to its end. No query unless its plan has such a step."""
    plan = load_plan(run)
    toggles = _get_maintenance_toggles(plan)
    steps = {step.position: step for step in run.steps.all()} if toggles else {}
    intervals = []
    for position, name in toggles.items():
        step = steps[position]
        if step.started_at and step.state not in (StepState.FAILED, StepState.SKIPPED):
            cleanups = [steps[spec["position"]] for spec in plan["steps"][position:] if spec.get("turns_off") == name]
            ended_at = next((cleanup.finished_at for cleanup in cleanups if cleanup.is_done), None)
            intervals.append(Interval(step.started_at, ended_at or run.finished_at or now))
    return intervals


def get_tracked_environments() -> QuerySet[Environment]:
    """Return those that are under maintenance, or that have a run in progress with a temporary setting."""
    # A plan is stored as bytes, so search them instead of parsing every active one.
    offset = Func("plan__canonical", Value(b'"turns_on"'), function="pg_catalog.position", output_field=IntegerField())
    runs = Rollback.objects.alias(toggle_offset=offset).filter(state__in=EXCLUSIVE_STATES, toggle_offset__gt=0)
    is_under_maintenance = Q(maintenance_started_at__isnull=False, maintenance_ended_at=None)
    return Environment.objects.filter(is_under_maintenance | Exists(runs.filter(environment=OuterRef("pk"))))


@periodic_task("track maintenance mode", interval_seconds=2, due=[get_tracked_environments])
def track_maintenance() -> None:
    process_each(get_tracked_environments(), _track)


def _track(environment: Environment) -> None:
    now = database_now()
    runs = environment.rollbacks.filter(state__in=EXCLUSIVE_STATES).select_related("plan")
    started_at = min(filter(None, (_find_planned_start(run, now) for run in runs)), default=None)
    if started_at or environment.is_under_maintenance:
        with transaction.atomic():
            environment = lock_environment(environment)
            if started_at:
                start_maintenance(environment, started_at, now)
            else:
                end_maintenance(environment, now)


def _find_planned_start(run: Rollback, now: datetime) -> datetime | None:
    """Return when the run turned on maintenance mode, if that is still on and the run is proceeding."""
    plan = load_plan(run)
    positions = _get_maintenance_toggles(plan)
    if not positions:
        return None
    steps = list(run.steps.prefetch_related("attempts"))
    if _has_stopped(run, steps):
        return None
    active = {toggle.position for toggle in list_active_toggles(run, plan, steps) if toggle.position in positions}
    start_times = [step.started_at for step in steps if step.position in active and step.started_at]
    return min((at for at in start_times if now - at < MAX_MAINTENANCE_DURATION), default=None)


def _has_stopped(run: Rollback, steps: Sequence[Step]) -> bool:
    if run.state == RollbackState.NEEDS_OPERATOR:
        return not any(step.kind == StepKind.MANUAL and step.state == StepState.RUNNING for step in steps)
    return run.state == RollbackState.PAUSED


def _get_maintenance_toggles(plan: PlanDocument) -> dict[int, str]:
    """Return the toggle of each step that turns on maintenance mode, by position."""
    specs = [spec for spec in plan["steps"] if "turns_on" in spec]
    operations = classify_steps([get_traits(spec) for spec in specs])
    return {
        spec["position"]: spec["turns_on"]
        for spec, operation in zip(specs, operations, strict=True)
        if operation is Operation.MAINTENANCE or spec["turns_on"] == MAINTENANCE_TOGGLE
    }

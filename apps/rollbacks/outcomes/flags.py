"""The feature flags that runs have set, and which of them the portal has left off. Calls no provider."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet

from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.effects import list_flag_steps
from apps.rollbacks.planning.flag_states import FlagChange, is_flag_toggle, list_flag_changes
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import APPLIED_STATES, StepState


def get_approved_runs(environment_id: UUID) -> QuerySet[Rollback]:
    """Return the environment's approved runs, oldest first, with their steps and attempts."""
    runs = Rollback.objects.filter(environment=environment_id, approved_at__isnull=False).order_by("approved_at")
    return runs.select_related("plan", "organisation").prefetch_related("steps__attempts")


def has_flag_step() -> Exists:
    return Exists(Step.objects.filter(rollback=OuterRef("pk"), role="flags", compensated=False))


def list_applied_flags(run: Rollback) -> list[FlagChange]:
    """Return the flags that the run set and did not undo, each with its state just before the run set it."""
    steps = {step.position: step for step in run.steps.all()}
    applied: dict[str, FlagChange] = {}
    for spec in list_flag_steps(load_plan(run)):
        step = steps[spec["position"]]
        if step.compensated:
            continue
        attempts = [attempt for attempt in step.attempts.all() if attempt.kind == "apply"]
        applied_parts = {attempt.part for attempt in attempts if attempt.state in APPLIED_STATES}
        # The first attempt's reading wins, because a retry may have seen the run's own change.
        observed = {key: value for attempt in reversed(attempts) for key, value in attempt.baseline.items()}
        for change in list_flag_changes(spec, observed):
            part = change.name if is_flag_toggle(spec) else ""
            was_in_place = part in step.baseline.get("already", []) and part not in applied_parts
            if was_in_place:
                applied.setdefault(change.name, change._replace(was_on=change.is_on))
            elif part in applied_parts or step.state == StepState.SUCCEEDED:
                applied[change.name] = change._replace(was_on=applied.get(change.name, change).was_on)
    return list(applied.values())


def group_flags_left_off(runs: Iterable[Rollback]) -> dict[UUID, list[FlagChange]]:
    """Return, by run ID, the flags that each run turned from on to off and no later one turned on.

    `runs` are from `get_approved_runs`.
    """
    latest: dict[str, tuple[UUID, FlagChange]] = {}
    for run in runs:
        for change in list_applied_flags(run):
            if change.is_on:
                latest.pop(change.name, None)
            elif change.was_on:
                latest[change.name] = (run.pk, change)
    flags_by_run = defaultdict(list)
    for run_id, change in latest.values():
        flags_by_run[run_id].append(change)
    return dict(flags_by_run)


def list_restorable_flags(run: Rollback) -> list[FlagChange]:
    """Return the flags that a finished run has left off. No query if its plan sets none."""
    if not (run.approved_at and run.finished_at and list_flag_steps(load_plan(run))):
        return []
    runs = get_approved_runs(run.environment_id).filter(has_flag_step(), approved_at__gte=run.approved_at)
    return group_flags_left_off(runs).get(run.pk, [])


def find_open_restoration(run: Rollback) -> Rollback | None:
    return Rollback.objects.filter(environment=run.environment_id, restores_flags_of=run.pk).first_open()

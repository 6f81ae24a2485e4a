"""Estimates when a run will end, from its steps' typical durations, its progress and past runs."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime, timedelta
from statistics import median
from typing import NamedTuple
from uuid import UUID

from apps.playbooks.definition import Definition, estimate_step_seconds, get_installed_catalogue
from apps.rollbacks.models import Rollback, RollbackGroup, Step
from apps.rollbacks.states import (
    FINAL_STATES,
    STEP_IN_PROGRESS_STATES,
    RollbackState,
    StepApprovalState,
    StepKind,
    StepState,
)

STALLED_STATES = frozenset({RollbackState.PAUSED, RollbackState.NEEDS_OPERATOR, RollbackState.CANCELLING})
MAX_HISTORY_RUNS = 50  # past runs used per environment
OVERRUN_TOLERANCE_SECONDS = 30  # short steps often exceed their typical duration by a poll or two


def estimate_recovery_at(rollback: Rollback, steps: Iterable[Step], now: datetime, *, blocker: str) -> datetime | None:
    """Return the run's expected or actual end time, or None if it is unknown or the run did not succeed.

    `blocker` describes what blocks the run indefinitely, and is empty if nothing does.
    """
    if rollback.state in FINAL_STATES:
        return rollback.finished_at if rollback.state == RollbackState.SUCCEEDED else None
    steps = list(steps)
    is_stalled = rollback.state in STALLED_STATES or bool(blocker)
    if is_stalled or find_step_awaiting_approval(steps):
        return None
    seconds_left = 0.0
    for step in steps:
        if step.state == StepState.PENDING:
            seconds_left += step.typical_seconds
        elif step.state in STEP_IN_PROGRESS_STATES and step.started_at:
            elapsed_seconds = (now - step.started_at).total_seconds()
            seconds_left += max(0.0, step.typical_seconds - elapsed_seconds)
    return now + timedelta(seconds=seconds_left)


def has_overrunning_step(steps: Iterable[Step], now: datetime) -> bool:
    """Return whether a step has outlasted its typical duration, which makes the estimate only a lower bound."""
    return any(
        (now - step.started_at).total_seconds() > step.typical_seconds + OVERRUN_TOLERANCE_SECONDS
        for step in steps
        if step.state in STEP_IN_PROGRESS_STATES and step.started_at
    )


def describe_blocker(steps: Iterable[Step], *, frozen: bool, worker_count: int) -> str:
    """Describe what blocks the run indefinitely, or return ""."""
    if not worker_count:
        return "The background worker is not running. The run cannot continue."
    if not frozen:
        return ""
    # A freeze blocks only changes at a provider. A manual step has a role if it replaces one.
    action_steps = (
        step for step in steps if step.kind == StepKind.ACTION or (step.kind == StepKind.MANUAL and step.role)
    )
    if any(step.state in {StepState.PENDING, StepState.RUNNING} for step in action_steps):
        return "The run is blocked until the rollback freeze is lifted."
    return ""


def find_step_awaiting_approval(steps: Iterable[Step]) -> Step | None:
    return next(
        (step for step in steps if step.state == StepState.PENDING and step.approval_state == StepApprovalState.ASKED),
        None,
    )


def get_duration(run: Rollback | RollbackGroup) -> timedelta | None:
    """Return the time from approval to end, which is what every page and report calls a run's duration."""
    return run.finished_at - run.approved_at if run.approved_at and run.finished_at else None


def estimate_playbook_duration(definition: Definition) -> timedelta:
    """Return the typical total duration of a playbook's steps, before planning."""
    return timedelta(seconds=sum(estimate_step_seconds(step, get_installed_catalogue()) for step in definition.steps))


class PastDuration(NamedTuple):
    """The median duration of a playbook's recent successful runs, and how many there were."""

    median: timedelta
    run_count: int


def get_past_durations(environment_id: UUID) -> dict[str, PastDuration]:
    """Return how long each playbook's runs took in the environment, by slug."""
    successful_runs = Rollback.objects.filter(
        environment_id=environment_id, state=RollbackState.SUCCEEDED, approved_at__isnull=False
    )
    seconds_by_playbook: dict[str, list[float]] = defaultdict(list)
    for run in successful_runs.select_related("revision__playbook").order_by("-proposed_at")[:MAX_HISTORY_RUNS]:
        if (duration := get_duration(run)) is not None:
            seconds_by_playbook[run.revision.playbook.slug].append(duration.total_seconds())
    return {
        slug: PastDuration(timedelta(seconds=median(durations)), len(durations))
        for slug, durations in seconds_by_playbook.items()
    }

"""Compares the actual duration of each step of a drill with its typical duration. Read-only."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from apps.incidents.models import Incident
from apps.rollbacks.models import Rollback, Step

SLOW_FACTOR = 1.5  # times the typical duration
MIN_SLOW_MARGIN = timedelta(seconds=5)  # ignores jitter on very short steps


@dataclass(frozen=True)
class StepTiming:
    """The expected and actual duration of a step. `actual` is None until it has finished."""

    step: Step
    expected: timedelta
    actual: timedelta | None

    @property
    def is_slow(self) -> bool:
        """True if the step took significantly longer than expected."""
        if self.actual is None:
            return False
        threshold = max(self.expected * SLOW_FACTOR, self.expected + MIN_SLOW_MARGIN)
        return self.actual > threshold


@dataclass(frozen=True)
class RunTiming:
    """One run of a drill with its step timings."""

    run: Rollback
    steps: list[StepTiming]

    @property
    def expected(self) -> timedelta:
        """The total expected duration of its steps."""
        return sum((timing.expected for timing in self.steps), timedelta())

    @property
    def time_to_approval(self) -> timedelta | None:
        """The time from proposal to approval."""
        return _get_elapsed(self.run.proposed_at, self.run.approved_at)

    @property
    def actual(self) -> timedelta | None:
        """The time from approval to the end of the run."""
        return _get_elapsed(self.run.approved_at, self.run.finished_at)


def list_run_timings(incident: Incident | None) -> list[RunTiming]:
    """Return the timings of every run of a drill's incident, oldest first. Two queries."""
    if incident is None:
        return []
    runs = incident.rollbacks.select_related("target", "revision__playbook").prefetch_related("steps")
    timings = []
    for run in runs.order_by("proposed_at"):
        step_timings = [_build_step_timing(step) for step in run.steps.all()]
        timings.append(RunTiming(run, step_timings))
    return timings


def _build_step_timing(step: Step) -> StepTiming:
    return StepTiming(step, timedelta(seconds=step.typical_seconds), _get_elapsed(step.started_at, step.finished_at))


def _get_elapsed(since: datetime | None, until: datetime | None) -> timedelta | None:
    return until - since if since and until else None

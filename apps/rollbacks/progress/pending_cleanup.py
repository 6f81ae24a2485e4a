"""Lists what a run has switched on and not yet off again: since when, and which step switches it off."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any

from apps.rollbacks.engine import scheduler
from apps.rollbacks.lease.snapshot import StepView, view_of
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import PlannedStep, steps_of
from apps.rollbacks.states import StepState


@dataclass(frozen=True)
class On:
    """Something that is on now; while its step is under way or unclear nobody is `sure`.

    `position` turned it on, `off_position` turns it off whatever happens.
    """

    name: str
    sure: bool
    since: datetime | None
    position: int
    off_position: int
    off_name: str

    def as_json(self) -> dict[str, Any]:
        """Return it the way programs read it."""
        return asdict(self)


def what_is_on(rollback: Rollback, plan: Mapping[str, Any], steps: Sequence[Step]) -> list[On]:
    """Return what is on. The steps come with their attempts; nothing more is read."""
    views, rows = _views(rollback, plan, steps), {step.position: step for step in steps}
    found = []
    for on in scheduler.still_on(views):
        row, closing = rows[on.position], next(iter(scheduler.turning_off(on, views)), None)
        if closing:
            since = row.finished_at or row.applied_at or row.started_at
            sure = row.state == StepState.SUCCEEDED
            found.append(On(on.turns_on, sure, since, on.position, closing.position, closing.name))
    return found


def marked(rows: Iterable[Mapping[str, Any]], on: Iterable[On]) -> list[dict[str, Any]]:
    """Return rows of steps, each with the name of what it turns off even if the run is cancelled now."""
    closing = turning_off(on)
    return [{**row, "turns_off": closing.get(row["position"], "")} for row in rows]


def is_past(rollback: Rollback, step: Step) -> bool:
    """Say whether the run is ending: the step is over, and only what was changed or turned on still goes back."""
    closing = [place for place, planned in steps_of(rollback).items() if "turns_off" in planned.said]
    if step.position in closing:
        return False
    if rollback.compensating:
        return True
    if not closing:
        return False
    failed = step.state == "failed" and step.on_failure != "continue"
    later = rollback.steps.filter(position__in=closing, position__gt=step.position).exclude(state="pending")
    return rollback.cancel_requested or (failed and later.exists())


def turning_off(on: Iterable[On]) -> dict[int, str]:
    """Return the steps that turn something off even if the run is cancelled now, each with the name of it."""
    return {one.off_position: one.name for one in on}


def what_it_must_turn_off(rollback: Rollback, step: Step) -> str:
    """Return what a step has to turn off again, or may have to; empty where it may be left out. Three queries."""
    planned = steps_of(rollback)
    name = str(planned[step.position].said.get("turns_off", ""))
    if not name:
        return ""
    steps = list(rollback.steps.prefetch_related("attempts"))
    views = _view(rollback, planned, steps)
    closing = next(view for view in views if view.position == step.position)
    return name if scheduler.is_needed(closing, views) else ""


def _views(rollback: Rollback, plan: Mapping[str, Any], steps: Sequence[Step]) -> Sequence[StepView]:
    if not any("turns_on" in said for said in plan["steps"]):
        return ()
    return _view(rollback, {said["position"]: PlannedStep(said) for said in plan["steps"]}, steps)


def _view(rollback: Rollback, planned: dict[int, PlannedStep], steps: Sequence[Step]) -> Sequence[StepView]:
    attempts = sorted((one for step in steps for one in step.attempts.all()), key=lambda one: one.number)
    return view_of(rollback, planned, steps, attempts, {}).steps

"""Reopens the checklist items whose steps were undone, by compensation or by an undo run."""

from __future__ import annotations

from uuid import UUID

from apps.checklists.lifecycle import reopen_automatically
from apps.checklists.models import Item, ItemKind
from apps.rollbacks import events
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.database_steps import find_restore_step
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import StepKind
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


def list_compensated_names(run_id: UUID) -> set[str]:
    """Return the names of the steps whose results no longer hold after the run's compensation."""
    steps = list(Step.objects.filter(rollback_id=run_id))
    return {step.name for undone in steps if undone.compensated for step in _with_later_checks(undone, steps)}


def _with_later_checks(undone: Step, steps: list[Step]) -> list[Step]:
    """The checks after an undone step saw a state that is gone."""
    return [undone, *(step for step in steps if step.kind == StepKind.CHECK and step.position > undone.position)]


@event_handler("reopen items of undone steps", events.COMPENSATED, events.SUCCEEDED)
def reopen_undone_items(event: Event) -> None:
    run = Rollback.objects.get(pk=event.subject_id)
    if event.kind == events.COMPENSATED.name:
        steps = list(run.steps.all())
        undone_steps = [step for step in steps if step.compensated]
    elif run.undoes_id:  # an undo reverses only the release switch and the restore
        run = Rollback.objects.get(pk=run.undoes_id)
        steps, specs = list(run.steps.all()), load_plan(run)["steps"]
        positions = {spec["position"] for spec in specs if spec.get("serves_traffic") or find_restore_step([spec])}
        undone_steps = [step for step in steps if step.position in positions]
    else:
        return
    items = Item.objects.filter(checklist__rollback_id=run.pk, kind=ItemKind.STEP)
    for undone in undone_steps:
        names = [step.name for step in _with_later_checks(undone, steps)]
        reason = f"Step {undone.position} of {run.reference} was undone."
        reopen_automatically(items.filter(reference__in=names), reason=reason)

"""States what a run did, with the figures before and after. No I/O."""

from __future__ import annotations

from apps.rollbacks.diagnosis.statements import ActionTaken
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import get_planned_effects
from apps.rollbacks.planning.effect_types import EffectOutcome, Effects
from apps.rollbacks.states import RollbackState
from rollback_portal.text import join_names

ENDINGS: dict[str, str] = {
    RollbackState.SUCCEEDED: "completed",
    RollbackState.FAILED: "failed",
    RollbackState.CANCELLED: "was cancelled",
}


def describe_action(run: Rollback) -> ActionTaken | None:
    """Return what the run did, or None if it changed nothing. Reads only the run's own columns.

    The caller adds the time, in the reader's zone.
    """
    if run.approved_at is None or (run.first_call_at is None and run.state != RollbackState.SUCCEEDED):
        return None
    figures = run.outcome.figures if run.outcome else ""
    if run.finished_at is None:
        return ActionTaken(run.first_call_at or run.approved_at, f"{run.reference} started.", figures, run.pk)
    effects = get_planned_effects(run) if run.effects is not None else Effects()
    if run.state == RollbackState.SUCCEEDED and {effect.outcome for effect in effects.main} == {EffectOutcome.DONE}:
        results = [effect.result[0].lower() + effect.result[1:] for effect in effects.main]
        text = f"{run.reference} {join_names(results)}."
    else:
        sentences = [f"{run.reference} {ENDINGS.get(run.state, 'ended')}", *(effect.result for effect in effects.main)]
        text = f"{'. '.join(sentences)}."
    return ActionTaken(run.finished_at, text, figures, run.pk)

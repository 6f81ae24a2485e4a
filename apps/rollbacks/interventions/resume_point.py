"""Finds the step that a run is at, and says whether the run only waits there for a person to let it go on.

That is so where nothing about the step itself is undecided: the portal was interrupted before it began, or what it
changed could not be undone.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from django.db import transaction

from apps.accounts.models import Person
from apps.rollbacks import events
from apps.rollbacks.interventions.results import STUCK, allow_attempts, go_on, was_refused, what_goes_back
from apps.rollbacks.lifecycle import lock_step
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.progress.pending_cleanup import On, turning_off, what_is_on
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused


def step_in_question(rollback: Rollback, steps: Sequence[Step], on: Sequence[On]) -> Step | None:
    """Return the step that a run is at: what goes back or is turned off at its end, else the first that is not over.

    The steps come with their attempts. A run that waits for a person always has one.
    """
    back = what_goes_back(rollback)[:1] if rollback.compensating else []
    closing = turning_off(on)
    ending = [step for step in steps if step.position in closing and step.state != "pending" and not step.is_done]
    at = [*(step for step in steps if step.position in back), *ending, *(step for step in steps if not step.is_over)]
    return next(iter(at), steps[-1] if rollback.state == RollbackState.NEEDS_OPERATOR else None)


def waits_for_a_word(rollback: Rollback, step: Step) -> bool:
    """Say whether the run goes on as soon as somebody says so, because nothing is undecided about the step itself."""
    undecided = step.state in STUCK or step.state == "running" or was_refused(step)
    if rollback.state != RollbackState.NEEDS_OPERATOR or (undecided and not rollback.compensating):
        return False
    steps = list(rollback.steps.prefetch_related("attempts"))
    at = step_in_question(rollback, steps, what_is_on(rollback, json.loads(bytes(rollback.plan.canonical)), steps))
    return at == step and (not undecided or goes_back_next(rollback, step))


def waits_at(rollback: Rollback, position: int) -> bool:
    """Say whether the run waits for a word at this position."""
    step = rollback.steps.filter(position=position).first()
    return step is not None and waits_for_a_word(rollback, step)


def goes_back_next(rollback: Rollback, step: Step) -> bool:
    """Say whether the run is giving up, and what this step changed goes back next."""
    return rollback.compensating and what_goes_back(rollback)[:1] == [step.position]


@transaction.atomic
def go_on_from(rollback: Rollback, position: int, *, by: Person, reason: str) -> Step:
    """Let the run go on where it stopped. Raises Refused when it does not wait there any more."""
    rollback, step = lock_step(rollback, position, by=by, reason=reason)
    if not waits_for_a_word(rollback, step):
        raise Refused(
            f"{rollback.reference} does not wait at step {position} any more. Nothing was changed; read it again.",
            state=rollback.state,
        )
    allow_attempts(step)
    step.undo_until = None  # whether it is undone is looked at again, for as long as before
    step.save(update_fields=["undo_until"])
    record(events.RETRIED, rollback, by=by, incident=rollback.incident_id, position=position, reason=reason)
    go_on(rollback)
    return step

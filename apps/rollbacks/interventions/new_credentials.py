"""Lets a run go on with credentials that were replaced since its plan was made, by one press of who may approve."""

from __future__ import annotations

from typing import Any

from apps.accounts.models import Person
from apps.rollbacks import events, step_questions
from apps.rollbacks.interventions.results import allow_again, go_on
from apps.rollbacks.lifecycle import lock
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.replaced_credentials import new_credentials
from apps.rollbacks.states import RollbackState, StepState
from apps.timeline.audit_log import record

RIGHT = "The new credentials are right."


def accept(rollback: Rollback, position: int, *, by: Person, reason: str, asked: Any) -> Step | None:
    """Accept the credentials that a stopped step would act with, where nobody has. Raises Forbidden.

    They count for the rest of the run, until they are replaced again. Returns the step where nothing else was asked
    about it: then it goes on, and `asked`, the open questions about it, are withdrawn.
    """
    rollback = lock(rollback)
    if rollback.state != RollbackState.NEEDS_OPERATOR or (new := new_credentials(rollback, position)) is None:
        return None
    new.may_accept(by, rollback).or_refuse()
    alone = asks_nothing_else(rollback, position)
    rollback.accepted_versions = {**rollback.accepted_versions, str(new.connection.pk): new.connection.version}
    rollback.save(update_fields=["accepted_versions"])
    record(
        events.CREDENTIALS_ACCEPTED, rollback, by=by, incident=rollback.incident_id, position=position,
        name=new.connection.name, version=new.connection.version, reason=reason.strip() or RIGHT,
    )  # fmt: skip
    return _go_on(rollback, position, by, asked) if alone else None


def asks_nothing_else(rollback: Rollback, position: int) -> bool:
    """Say whether a step has stopped for new credentials alone: nothing was sent that a person has not looked at."""
    step = rollback.steps.filter(position=position).first()
    if step is None or rollback.state != RollbackState.NEEDS_OPERATOR or step.state != StepState.UNKNOWN:
        return False
    return new_credentials(rollback, position) is not None and not _tried(step)


def _go_on(rollback: Rollback, position: int, by: Person, asked: Any) -> Step:
    step = Step.objects.get(rollback=rollback, position=position)
    allow_again(step)
    step_questions.withdraw(asked, by=by, reason=f"step {position} goes on with the new credentials")
    go_on(rollback)
    return step


def _tried(step: Step) -> bool:
    return step.attempts.filter(number__gt=step.allowed_after).exists()

"""Begins a run and each of its steps. What follows at once is written in the same transaction."""

from __future__ import annotations

from apps.approvals.rules.seats import listed
from apps.rollbacks import events
from apps.rollbacks.engine import run_end
from apps.rollbacks.engine.decisions import Begin
from apps.rollbacks.engine.scheduler import decide
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.states import RollbackState, StepState
from apps.rollbacks.transitions import move, move_step
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now


def begin_run(held: HeldRun) -> None:
    """Let the run begin, and its first step with it; unless somebody has cancelled it at this very moment."""
    title = run_end.title(held.rollback)

    def deed(run: Rollback) -> None:
        if run.state != RollbackState.QUEUED:
            return
        move(run, RollbackState.RUNNING)
        record(events.BEGUN, run, by=SYSTEM, incident=run.incident_id, title=title)
        begin_next(held)

    held.write(deed, later=True)


def begin_step(held: HeldRun, position: int) -> None:
    """Begin one step."""
    with held.fenced() as run:
        _begin(run, held.steps[position])


def begin_next(held: HeldRun) -> None:
    """Begin the step that comes now, if the plan says that one begins. The caller holds the fenced transaction."""
    decision = decide(held.view(), database_now())
    if isinstance(decision, Begin):
        _begin(held.rollback, held.steps[decision.position])


def pass_gate(held: HeldRun, position: int) -> None:
    """Write that a gate's people have agreed, and begin what comes next."""
    with held.fenced() as run:
        step = held.steps[position]
        if step.state != StepState.PENDING:
            return
        _begin(run, step)
        message = _who_agreed(step)
        move_step(step, StepState.SUCCEEDED, message=message)
        record(
            events.STEP_SUCCEEDED, run, by=SYSTEM, incident=run.incident_id, position=position, name=step.name,
            message=message,
        )  # fmt: skip
        begin_next(held)


def _who_agreed(step: Step) -> str:
    """Say who let it pass: the people who voted, or whoever acted alone under break-glass."""
    assert step.question is not None
    agreed = step.question.votes.filter(decision="approve").select_related("person").order_by("cast_at")
    names = listed([vote.person.name for vote in agreed], "and")
    return f"{names} approved." if names else f"{step.question.requester.name} let it pass alone, under break-glass."


def _begin(run: Rollback, step: Step) -> None:
    move_step(step, StepState.RUNNING)
    record(
        events.STEP_STARTED, run, by=SYSTEM, incident=run.incident_id, position=step.position, name=step.name,
        provider=step.provider,
    )  # fmt: skip

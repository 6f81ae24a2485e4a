"""What people do with a rollback, in the order of its life: vote, start, pause, resume, cancel.

Proposing and planning are in `proposals.py`; what people decide about a single step is in `interventions/`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.models import Question, Vote
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests import self_approval
from apps.approvals.requests.vote_consumption import counted_anew
from apps.deployments.models import Environment
from apps.incidents import lifecycle
from apps.rollbacks import (
    checklists,
    effects,
    environment_queue,
    events,
    paused_runs,
    permissions,
    step_questions,
    wake,
)
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approval_rules import refuse_outdated
from apps.rollbacks.planning.wording import sentence
from apps.rollbacks.states import RollbackState, StepState
from apps.rollbacks.transitions import move
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Missing, Refused, Unacceptable

KIND = "rollback.start"
MOVED = "Production changed after this plan was made. Your vote was not counted. Update the plan; then vote again."


def vote(
    rollback: Rollback, *, by: Person, decision: str, plan_hash: str, role: str = "", note: str = "",
    accepts: Sequence[str] = (), confirm: str = "",
) -> Vote | None:  # fmt: skip
    """Answer the rollback's question; the last needed vote starts the run in the same transaction.

    Where nobody has to agree there is no vote: whoever says yes starts it. Raises Stale when production has moved since
    the plan was made, besides what `questions.lifecycle.vote` raises.
    """
    with transaction.atomic(), wake.before_all_else():
        rollback = lock_asked(rollback)
        if decision == "approve" and rollback.state == RollbackState.AWAITING_APPROVAL and is_stale(rollback):
            raise questions.Stale(MOVED, plan_hash=rollback.plan_hash, state=rollback.state)
        try:
            if decision == "approve" and self_approval.asks_nobody(rollback.question):
                _start_unasked(rollback, by=by, plan_hash=plan_hash, accepts=accepts, confirm=confirm)
                return None
            return questions.vote(
                rollback.question, by=by, decision=decision, content_hash=plan_hash, role=role, note=note,
                accepts=accepts, confirm=confirm,
            )  # fmt: skip
        except Refused as refusal:  # who votes on a rollback is told its state, not that of its question
            refusal.extra = {**refusal.extra, "state": rollback.state}
            raise


def _start_unasked(rollback: Rollback, *, by: Person, plan_hash: str, accepts: Sequence[str], confirm: str) -> None:
    """Start what nobody else has to agree to, and record each loss that its starter accepts."""
    question = rollback.question
    if self_approval.start(question, by=by, content_hash=plan_hash, accepts=accepts, confirm=confirm):
        for loss in question.losses:
            record(events.LOSS_ACCEPTED, rollback, by=by, incident=rollback.incident_id, loss=loss)


def is_stale(rollback: Rollback) -> bool:
    """Return whether the release that the plan replaces has changed since the plan was made."""
    return rollback.is_stale_in(Environment.objects.get(pk=rollback.environment_id))


def start(question: Question, by: Any) -> None:
    """Start the run whose question has just been granted. The database counts the votes again, as they are now."""
    rollback = lock(Rollback.objects.get(question=question))
    if is_stale(rollback):
        raise questions.Stale(MOVED, plan_hash=rollback.plan_hash, state=rollback.state)
    if not question.break_glass_id:
        refuse_outdated(rollback)
    rollback.approved_at = database_now()
    rollback.wake_at = rollback.approved_at
    rollback.save(update_fields=["approved_at", "wake_at"])
    with counted_anew(question):
        move(rollback, RollbackState.QUEUED)
    alone = question.break_glass_id is not None
    told = events.AUTHORISED if alone or self_approval.asks_nobody(question) else events.STARTED
    rule = "break-glass" if alone else f"“{question.rule.get('name', 'the rule')}”"
    record(told, rollback, by=by, incident=rollback.incident_id, title=question.title, rule=rule)
    begin_in_turn(rollback, by)


def reject(question: Question, by: Any) -> None:
    """Close the rollback whose question was rejected."""
    rollback = lock(Rollback.objects.get(question=question))
    note = question.votes.filter(decision="reject").values_list("note", flat=True).first() or ""
    move(rollback, RollbackState.REJECTED, reason=note)
    record(events.REJECTED, rollback, by=by, incident=rollback.incident_id, title=question.title)


def expire(question: Question) -> None:
    """Close the rollback that nobody decided about in time."""
    rollback = lock(Rollback.objects.get(question=question))
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        late = "Nobody started it in time." if self_approval.asks_nobody(question) else "Nobody decided in time."
        move(rollback, RollbackState.EXPIRED, reason=late)
        record(events.EXPIRED, rollback, by=SYSTEM, incident=rollback.incident_id, title=question.title)


@transaction.atomic
def pause(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    """Stop before the next request. What is under way is left to finish."""
    rollback = lock(rollback)
    permissions.may_operate(by, rollback).or_refuse()
    _or_conflict(permissions.can_pause(rollback), rollback)
    rollback.pause_requested = True
    rollback.wake_at = database_now()
    rollback.paused_at = paused_runs.paused_since(rollback, rollback.wake_at)
    rollback.save(update_fields=["pause_requested", "paused_at", "wake_at"])
    why = _with_what_runs_on(rollback, _reason(reason))
    record(events.PAUSE_ASKED, rollback, by=by, incident=rollback.incident_id, reason=why)
    wake.wake(rollback)
    return rollback


@transaction.atomic
def resume(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    """Go on where it stopped; what the next step is about is looked at afresh first.

    After a pause that was longer than its agreement lasted, it stays paused until one more person agrees. Raises
    Refused where nothing was sent in that time: then it is planned and asked again.
    """
    asked = step_questions.hold(rollback)
    rollback = lock(rollback)
    permissions.may_operate(by, rollback).or_refuse()
    _or_conflict(permissions.can_resume(rollback), rollback)
    reason, now = _reason(reason), database_now()
    paused_runs.refuse_over(rollback, now)
    if paused_runs.needs_one_more(rollback, now, by=by):
        question = paused_runs.ask_one_more(rollback, by=by, reason=reason)
        if question not in asked:
            record(events.GOING_ON_ASKED, rollback, by=by, incident=rollback.incident_id, reason=reason)
        return rollback
    return _go_on(rollback, by=by, reason=reason)


def resume_as_agreed(question: Question, by: Any) -> None:
    """Go on after a long pause, in the name of who asked: one more person has agreed."""
    step = Step.objects.select_related("rollback").get(pk=question.subject_id, organisation_id=question.organisation_id)
    rollback = lock(step.rollback)
    _or_conflict(permissions.can_resume(rollback), rollback)
    rollback.paused_at = None
    _go_on(rollback, by=question.requester, reason=question.rule_reason)


def _go_on(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    rollback.pause_requested = False
    rollback.wake_at = database_now()
    rollback.save(update_fields=["pause_requested", "paused_at", "wake_at"])
    if rollback.state == RollbackState.PAUSED:
        move(rollback, RollbackState.RUNNING)
        _count_anew(rollback)
    record(events.RESUMED, rollback, by=by, incident=rollback.incident_id, title=rollback.question.title, reason=reason)
    wake.wake(rollback)
    return rollback


@transaction.atomic
def cancel(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    """Send nothing new. A request under way is cleared up first; what was applied stays and is named."""
    asked = step_questions.hold(rollback)
    rollback = lock_asked(rollback)
    permissions.may_operate(by, rollback).or_refuse()
    _or_conflict(permissions.can_cancel(rollback), rollback)
    title, why = rollback.question.title, _reason(reason)
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        questions.void(rollback.question, by=by, reason=why)
        move(rollback, RollbackState.CANCELLED, reason=f"Nothing was changed. {why}")
    elif rollback.state == RollbackState.QUEUED and environment_queue.ahead_of(rollback):
        move(rollback, RollbackState.CANCELLED, reason=f"Nothing was changed. {why}")
        if not environment_queue.in_the_way(rollback):  # it was about to begin, and the incident says so
            lifecycle.halt_recovery(rollback.incident, reason=why, by=by)
    else:
        rollback.cancel_requested = True
        rollback.wake_at = database_now()
        rollback.save(update_fields=["cancel_requested", "wake_at"])
        move(rollback, RollbackState.CANCELLING, reason=why)
        step_questions.withdraw(asked, by=by, reason=f"{rollback.reference} is cancelled")
        wake.wake(rollback)
    why = _with_what_runs_on(rollback, why)
    record(events.CANCEL_ASKED, rollback, by=by, incident=rollback.incident_id, title=title, reason=why)
    return rollback


def lock(rollback: Rollback) -> Rollback:
    """Return the rollback fresh, with its row locked until the transaction ends.

    What it refers to is read afterwards: a row joined to the one that is waited for may be an older question.
    """
    Rollback.objects.select_for_update(no_key=True).get(pk=rollback.pk)
    return Rollback.objects.select_related("question", "incident", "organisation").get(pk=rollback.pk)


def lock_asked(rollback: Rollback) -> Rollback:
    """Lock the rollback's question and then the rollback, as whoever votes does: two orders would lock each other out.

    Raises Stale when it was planned again meanwhile.
    """
    asked = Rollback.objects.values_list("question_id", flat=True).get(pk=rollback.pk)
    Question.objects.select_for_update().get(pk=asked)
    rollback = lock(rollback)
    if rollback.question_id != asked:
        raise questions.Stale(
            "The plan changed at this moment. Nothing was done; read it again.",
            plan_hash=rollback.plan_hash,
            state=rollback.state,
        )
    return rollback


def lock_step(rollback: Rollback, position: int, *, by: Person, reason: str) -> tuple[Rollback, Step]:
    """Return the rollback, locked, and its step, for somebody who decides about it.

    Raises Forbidden, Unacceptable without a reason, Missing without such a step.
    """
    rollback = lock(rollback)
    permissions.may_operate(by, rollback).or_refuse()
    _reason(reason)
    step = Step.objects.filter(rollback=rollback, position=position).first()
    if step is None:
        raise Missing("There is no such step.")
    return rollback, step


def begin_in_turn(rollback: Rollback, by: Any) -> None:
    """Let it begin, or say for which run it waits: only one changes an environment at a time."""
    if other := environment_queue.in_the_way(rollback):
        record(
            events.WAITS_FOR_TURN, rollback, by=by, incident=rollback.incident_id, title=rollback.question.title,
            ahead=other.reference,
        )  # fmt: skip
        wake.wake(rollback)
        return
    begin(rollback, by)


def begin(rollback: Rollback, by: Any) -> None:
    """Let what follows from a start begin: the incident's recovery, what people tick meanwhile, and a worker's hint."""
    checklists.open_checklists(rollback, "during")
    if rollback.kind == "rollback":
        lifecycle.begin_recovery(rollback.incident, by=by)
    wake.wake(rollback)


def _count_anew(rollback: Rollback) -> None:
    """Give what was under way all of its time again: a pause uses up none of it."""
    now = database_now()
    rollback.steps.filter(state=StepState.RUNNING, kind="check").update(started_at=now)
    rollback.steps.filter(state=StepState.VERIFYING).update(applied_at=now)
    rollback.steps.filter(compensated=False, undo_until__isnull=False).update(undo_until=None)


def _with_what_runs_on(rollback: Rollback, reason: str) -> str:
    """Return a reason, and what cannot be stopped any more where something runs at its provider."""
    runs_on = effects.of_run(rollback)
    return f"{sentence(reason)} {runs_on}" if runs_on else reason


def _or_conflict(answer: Any, rollback: Rollback) -> None:
    if not answer:
        raise Refused(answer.because, state=rollback.state)


def _reason(text: str) -> str:
    if not text.strip():
        raise Unacceptable("Say why, in a few words: it goes into the record.", field="reason")
    return text.strip()[:500]

"""Carries out what was asked for a stuck step once others have approved it: leave out, take as done, send again."""

from __future__ import annotations

from typing import Any

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.models import Question
from apps.approvals.requests.lifecycle import Fact
from apps.rollbacks import events, wake
from apps.rollbacks.lifecycle import lock, lock_step
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approved_plan import steps_of
from apps.rollbacks.planning.wording import sentence
from apps.rollbacks.progress.pending_cleanup import what_it_must_turn_off
from apps.rollbacks.progress.steps import in_versions
from apps.rollbacks.states import EFFECTIVE, OPEN, Agreement, RollbackState, StepState
from apps.rollbacks.step_questions import OVER
from apps.rollbacks.transitions import move, move_step
from apps.timeline.audit_log import record
from apps.timeline.clock import database_now
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event

ASKED = (events.SKIP_ASKED.name, events.ADOPTION_ASKED.name, events.REPEAT_ASKED.name)


STUCK = frozenset({StepState.UNKNOWN, StepState.FAILED})


def skip(question: Question, by: Any) -> None:
    """Leave the step out: the people who approved the plan have agreed to it."""
    rollback, step, told = _of(question, STUCK | {StepState.PENDING, StepState.RUNNING})
    refuse_to_leave_out(rollback, step)
    reason = sentence(told["reason"])
    move_step(step, StepState.SKIPPED, message=reason)
    record(
        events.SKIPPED, rollback, by=by, incident=rollback.incident_id, position=step.position, name=step.name,
        reason=reason,
    )  # fmt: skip
    go_on(rollback)


def adopt(question: Question, by: Any) -> None:
    """Take the step as done, on the word of two people. It is recorded as an attestation, not as a success we saw."""
    rollback, step, told = _of(question, STUCK)
    word = f"{sentence(told['reason'])} Evidence: {sentence(told['evidence'])}"
    move_step(step, StepState.SUCCEEDED, message=f"Taken as done on people's word: {word}")
    record(
        events.ADOPTED, rollback, by=by, incident=rollback.incident_id, position=step.position, name=step.name,
        reason=word, seen=told.get("seen", []),
    )  # fmt: skip
    go_on(rollback)


def send_again(question: Question, by: Any) -> None:
    """Allow one more series of attempts of a step whose effect nobody can see: two people take the risk."""
    rollback, step, told = _of(question, STUCK)
    allow_again(step)
    record(
        events.REPEAT_AGREED, rollback, by=by, incident=rollback.incident_id, position=step.position,
        reason=sentence(told["reason"]),
    )  # fmt: skip
    go_on(rollback)


def facts(question: Question) -> list[Fact]:
    """Return what those who are asked about a step should know: why, how somebody knows, what the provider said."""
    told = _told(question)
    step = Step.objects.select_related("rollback__environment").filter(pk=question.subject_id).first()
    found = [Fact("Why", sentence(told["reason"]))] if told.get("reason") else []
    if told.get("evidence"):
        found.append(Fact("Evidence", sentence(told["evidence"])))
    found += [Fact("The portal read then", line) for line in told.get("seen", [])]
    if step and step.message:
        found.append(Fact("What stopped it", in_versions(step.message, step.rollback)))
    return [*found, Fact("What follows", FOLLOWS[question.kind])]


FOLLOWS = {
    "rollback.skip": "The run continues without the step. What it should have changed stays as it is.",
    "rollback.adopt": "The run continues with the next step. The audit log says “not verified”.",
    "rollback.retry": "The same request is sent once more. If an earlier one did work, its effect happens twice.",
}


def refuse_to_leave_out(rollback: Rollback, step: Step) -> None:
    """Refuse for a gate, a request under way, and what must not stay on. Raises Refused."""
    if step.kind == "gate":
        raise Refused("An approval step cannot be skipped. Request its approval again.", code="gate")
    if step.state == StepState.RUNNING and step.kind != "human" and not step.holding:
        raise Refused(f"Step {step.position} is under way. Nothing was changed; let it end.", state=step.state)
    if name := what_it_must_turn_off(rollback, step):
        raise Refused(
            f"Step {step.position} turns “{name}” off again, so it cannot be skipped. If it is off already, say that "
            "the step has happened, and how you know.",
            code="still_on", state=rollback.state,
        )  # fmt: skip


def allow_again(step: Step) -> None:
    """Let the step run once more."""
    allow_attempts(step)
    if step.kind == "check":  # its time begins anew, and what it must hold is counted anew
        step.started_at, step.holding = None, None
        step.save(update_fields=["started_at", "holding"])
    if step.state != StepState.RUNNING:
        move_step(step, StepState.RUNNING, message="")


def allow_attempts(step: Step) -> None:
    """Count attempts anew, from those that a person has looked at."""
    newest = step.attempts.order_by("-number").first()
    step.allowed_after = newest.number if newest else 0
    step.save(update_fields=["allowed_after"])


def go_on(rollback: Rollback) -> None:
    """Wake the run, and let it run again where it waited for a person."""
    rollback.wake_at = database_now()
    rollback.save(update_fields=["wake_at"])
    if rollback.state == RollbackState.NEEDS_OPERATOR:
        move(rollback, RollbackState.CANCELLING if rollback.cancel_requested else RollbackState.RUNNING)
    wake.wake(rollback)


def _of(question: Question, states: frozenset[str]) -> tuple[Rollback, Step, dict[str, Any]]:
    """Return the run, locked, its step and what was told; Raises Refused when the step has moved on since."""
    step = Step.objects.select_related("rollback").get(pk=question.subject_id, organisation_id=question.organisation_id)
    rollback = lock(step.rollback)
    if rollback.state in OVER:
        raise Refused(f"{rollback.reference} is {rollback.get_state_display().lower()} already.", state=rollback.state)
    step = Step.objects.get(pk=step.pk)
    under_way = Attempt.objects.filter(rollback=rollback, state__in=sorted(OPEN)).exists()
    if step.state not in states or under_way:
        now = "being cleared up" if under_way else step.get_state_display().lower()
        raise Refused(f"Step {step.position} is {now} by now. Nothing was changed; read it again.", state=step.state)
    return rollback, step, _told(question)


def _told(question: Question) -> dict[str, Any]:
    """Return what was written down when the question was asked."""
    asked = Event.objects.filter(
        organisation_id=question.organisation_id, subject_kind="rollback", kind__in=ASKED,
        details__question=str(question.pk),
    ).first()  # fmt: skip
    return dict(asked.details) if asked else {"reason": question.rule_reason, "evidence": ""}


def was_refused(step: Step) -> bool:
    """Say whether the step waits because its people have not agreed."""
    return step.state == StepState.PENDING and step.agreement == Agreement.REFUSED


@transaction.atomic
def ask_again(rollback: Rollback, position: int, *, by: Person, reason: str) -> Step:
    """Let the engine ask the step's people once more, with a question and votes of its own. Raises Refused."""
    rollback, step = _refused(rollback, position, by, reason)
    step.agreement, step.message = Agreement.NEEDED, ""
    step.save(update_fields=["agreement", "message"])
    record(
        events.PEOPLE_ASKED_AGAIN, rollback, by=by, incident=rollback.incident_id, position=position,
        reason=reason.strip(),
    )  # fmt: skip
    go_on(rollback)
    return step


@transaction.atomic
def put_back(rollback: Rollback, position: int, *, by: Person, reason: str) -> Rollback:
    """Give the run up: what the plan can undo is undone, last step first, and the run ends as failed.

    Raises Refused where nothing was done that can be undone.
    """
    rollback, _ = _refused(rollback, position, by, reason)
    if not what_goes_back(rollback):
        raise Refused("No completed step can be undone by this plan. Cancel instead.", state=rollback.state)
    rollback.compensating = True
    rollback.save(update_fields=["compensating"])
    record(
        events.PUTTING_BACK_ASKED, rollback, by=by, incident=rollback.incident_id, position=position,
        reason=reason.strip(),
    )  # fmt: skip
    go_on(rollback)
    return rollback


def what_goes_back(rollback: Rollback) -> list[int]:
    """Return the positions of the steps that had an effect which the approved plan can undo, last first."""
    planned = steps_of(rollback)
    done = rollback.steps.filter(compensated=False, attempts__kind="apply", attempts__state__in=sorted(EFFECTIVE))
    positions = done.order_by("-position").values_list("position", flat=True).distinct()
    return [position for position in positions if planned[position].said.get("compensation")]


def _refused(rollback: Rollback, position: int, by: Person, reason: str) -> tuple[Rollback, Step]:
    rollback, step = lock_step(rollback, position, by=by, reason=reason)
    if rollback.state != RollbackState.NEEDS_OPERATOR or not was_refused(step):
        raise Refused(
            f"Step {position} of {rollback.reference} does not wait for this decision now. Nothing was changed.",
            state=rollback.state,
        )
    return rollback, step

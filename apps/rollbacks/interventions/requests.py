"""What people can ask for when a step is stuck: try it again, leave it out, take it as done, or do it themselves.

Some of it needs the approval of others; what happens then is in `results.py`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import OPERATE
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle
from apps.approvals.rules.evaluation import Ruling
from apps.approvals.voters.unfilled_seats import refuse_alone
from apps.rollbacks import events, step_questions
from apps.rollbacks.interventions import new_credentials, results, resume_point
from apps.rollbacks.interventions.results import allow_again, go_on, refuse_to_leave_out
from apps.rollbacks.lifecycle import lock_step
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approval_rules import as_at_the_start, one_more, rule_about
from apps.rollbacks.planning.approved_plan import steps_of
from apps.rollbacks.planning.wording import sentence
from apps.rollbacks.progress.pending_cleanup import is_past
from apps.rollbacks.states import FINAL, OPEN, Agreement, AttemptState, RollbackState, StepState
from apps.rollbacks.step_questions import ADOPT, RETRY, SKIP
from apps.rollbacks.transitions import move_step
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Refused, Unacceptable

SECOND_PERSON = "give a second person a role that may decide."


@transaction.atomic
def retry(rollback: Rollback, position: int, *, by: Person, reason: str) -> Question | Step:
    """Allow another attempt of a step that waits for a decision. The outside is looked at again before that.
    A step that its people have refused is put to them once more.

    Where nobody can see whether an earlier request worked, a second person must agree to send it again. Otherwise open
    questions about the step are withdrawn: it goes on without them. Raises Refused while an attempt is unclear.
    Whoever lets it go on accepts credentials that were replaced since the plan was made.
    """
    asked = step_questions.hold(rollback, position)
    if gone_on := new_credentials.accept(rollback, position, by=by, reason=reason, asked=asked):
        return gone_on
    if Step.objects.filter(rollback=rollback, position=position, agreement=Agreement.REFUSED).exists():
        return results.ask_again(rollback, position, by=by, reason=reason)
    if resume_point.waits_at(rollback, position):
        return resume_point.go_on_from(rollback, position, by=by, reason=reason)
    rollback, step = _stuck(rollback, position, by, reason)
    if may_repeat_unseen(rollback, step):
        title = f"Send step {position} again: {step.name}"
        ruling = rule_about(rollback, RETRY, own=one_more(rollback), right=OPERATE, position=position)
        question = _ask(RETRY, rollback, step, by, title, ruling, reason=reason)
        record(
            events.REPEAT_ASKED, rollback, by=by, incident=rollback.incident_id, position=position, reason=reason,
            question=str(question.pk),
        )  # fmt: skip
        return question
    allow_again(step)
    record(events.RETRIED, rollback, by=by, incident=rollback.incident_id, position=position, reason=reason)
    step_questions.withdraw(asked, by=by, reason=f"step {position} is tried again")
    go_on(rollback)
    return step


@transaction.atomic
def ask_to_skip(rollback: Rollback, position: int, *, by: Person, reason: str) -> Question:
    """Ask to leave a step out. That changes what was approved, so the same people must agree again."""
    rollback, step = _stuck(rollback, position, by, reason, also={StepState.PENDING, StepState.RUNNING})
    refuse_to_leave_out(rollback, step)
    own, right = as_at_the_start(rollback)
    ruling = rule_about(rollback, SKIP, own=own, right=right)
    title = f"Skip step {position}: {step.name}"
    question = _ask(SKIP, rollback, step, by, title, ruling, reason=reason)
    record(
        events.SKIP_ASKED, rollback, by=by, incident=rollback.incident_id, position=position, reason=reason,
        question=str(question.pk),
    )  # fmt: skip
    return question


@transaction.atomic
def ask_to_adopt(
    rollback: Rollback, position: int, *, by: Person, reason: str, evidence: str, seen: Sequence[str] = ()
) -> Question | Step:
    """Say that a step has happened. For a step of ours a second person must agree; a person's own step is just done.

    `seen` is what the provider says at this moment (see `looking.snapshot`); it is kept with the evidence.
    """
    rollback, step = _stuck(rollback, position, by, reason, also={StepState.RUNNING})
    if not evidence.strip():
        raise Unacceptable("Say how you know: a link, a number, what you saw.", field="evidence")
    if step.kind == "human":
        return _do(rollback, step, by, reason, evidence)
    title = f"Step {position} has happened: {step.name}"
    kept = list(seen)
    ruling = rule_about(rollback, ADOPT, own=one_more(rollback), right=OPERATE, position=position)
    question = _ask(ADOPT, rollback, step, by, title, ruling, reason=reason, evidence=evidence, seen=kept)
    record(
        events.ADOPTION_ASKED, rollback, by=by, incident=rollback.incident_id, position=position, reason=reason,
        evidence=evidence, seen=kept, question=str(question.pk),
    )  # fmt: skip
    return question


def may_repeat_unseen(rollback: Rollback, step: Step) -> bool:
    """Say whether trying again may do the step's effect a second time without anybody seeing it (class D).

    What the provider has accepted is never sent again, only looked at.
    """
    if step.kind != "action" or step.applied_at or steps_of(rollback)[step.position].said["idempotency_class"] != "D":
        return False
    return any(attempt.state != AttemptState.NOT_SENT for attempt in step.attempts.all())


def _do(rollback: Rollback, step: Step, by: Person, reason: str, evidence: str) -> Step:
    asked = step_questions.open_about([step.pk])
    move_step(step, StepState.SUCCEEDED, message=f"{sentence(reason)} {evidence}".strip())
    record(
        events.HUMAN_DONE, rollback, by=by, incident=rollback.incident_id, position=step.position, name=step.name,
        reason=sentence(reason), evidence=evidence,
    )  # fmt: skip
    step_questions.withdraw(asked, by=by, reason=f"step {step.position} is done")
    go_on(rollback)
    return step


def _stuck(
    rollback: Rollback, position: int, by: Person, reason: str, also: frozenset[str] | set[str] = frozenset()
) -> tuple[Rollback, Step]:
    rollback, step = lock_step(rollback, position, by=by, reason=reason)
    if rollback.state in FINAL | {RollbackState.AWAITING_APPROVAL, RollbackState.CANCELLING}:
        raise Refused(f"{rollback.reference} is {rollback.get_state_display().lower()}.", state=rollback.state)
    if step.state not in {StepState.UNKNOWN, StepState.FAILED, *also}:
        raise Refused(
            f"Step {position} is {step.get_state_display().lower()}, so there is nothing to decide.",
            state=step.state,
        )
    if is_past(rollback, step):
        raise Refused(
            f"{rollback.reference} is ending: what it has changed or turned on still goes back, nothing more. "
            "Propose a new rollback to try again.",
            state=rollback.state,
        )
    if Attempt.objects.filter(rollback=rollback, state__in=sorted(OPEN)).exists():
        raise Refused("A request is still being cleared up. Wait until it is, then decide.", state=rollback.state)
    return rollback, step


def _ask(kind: str, rollback: Rollback, step: Step, by: Person, title: str, ruling: Ruling, **told: Any) -> Question:
    already = step_questions.open_about([step.pk]).filter(kind=kind).first()
    if already:
        raise Refused(
            f"{already.requester.name} has asked for this already; it waits for an answer.",
            code="already_asked",
            approval=str(already.pk),
            state=rollback.state,
        )
    refuse_alone(rollback.organisation_id, ruling.demand, by=by, advice=SECOND_PERSON)
    about = {"kind": kind, "rollback": str(rollback.pk), "plan": rollback.plan_hash, "position": step.position}
    return lifecycle.ask(
        organisation=rollback.organisation,
        kind=kind,
        title=title[:300],
        url=reverse("rollbacks:detail", args=[rollback.pk]),
        subject=step,
        requester=by,
        content={**about, **told},
        incident=rollback.incident,
        environment=rollback.environment,
        **ruling.asked(),
        rule_reason=sentence(told["reason"])[:300],
    )

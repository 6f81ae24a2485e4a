"""How long an agreement holds while its run is paused. What has sent nothing is asked again when its time is over.

What has changed something goes on with one more person, after a pause that was longer than the agreement lasted.
"""

from __future__ import annotations

from datetime import datetime

from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.models import Person, RoleHolding
from apps.accounts.permissions import roles_that_may
from apps.approvals.models import Question
from apps.approvals.requests import lifecycle
from apps.approvals.requests.handlers import Fact
from apps.approvals.rules.evaluation import Own
from apps.rollbacks import step_questions
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approval_rules import DUE_MINUTES, rule_about
from apps.rollbacks.planning.wording import sentence
from apps.rollbacks.states import FINAL, RollbackState
from apps.rollbacks.step_questions import RESUME
from apps.timeline.exceptions import Refused

ONE_MORE = "What was paused for long needs one more person"


def paused_since(rollback: Rollback, now: datetime) -> datetime:
    """Return since when a run that is paused `now` has rested. To resume it and send nothing is no end of a pause."""
    before = rollback.paused_at
    if before and not Attempt.objects.filter(rollback=rollback, intended_at__gt=before).exists():
        return before
    return now


def is_over(rollback: Rollback, now: datetime) -> bool:
    """Say whether a paused run must be planned and asked again: it has done nothing, and its question would be over."""
    return _rests(rollback) and now >= rollback.question.expires_at and not _has_begun(rollback)


def refuse_over(rollback: Rollback, now: datetime) -> None:
    """Raise Refused for a run that must be planned and asked again. Postgres refuses it as well."""
    if is_over(rollback, now):
        raise Refused(
            f"What was approved has run out while {rollback.reference} was paused. Nothing was sent. "
            "Update plan and ask again.",
            code="agreement_over", state=rollback.state,
        )  # fmt: skip


def needs_one_more(rollback: Rollback, now: datetime, *, by: Person) -> bool:
    """Say whether somebody besides `by` must agree that it goes on. Where nobody else could, nobody is asked."""
    question, since = rollback.question, rollback.paused_at
    if since is None or not _rests(rollback) or not question.seats.exists():
        return False
    if now - since <= question.expires_at - question.asked_at or not _has_begun(rollback):
        return False
    could = RoleHolding.objects.filter(role__slug__in=_roles(rollback), organisation_id=rollback.organisation_id)
    return could.filter(person__active=True, person__user__is_active=True).exclude(person=by).exists()


def ask_one_more(rollback: Rollback, *, by: Person, reason: str) -> Question:
    """Ask whether it goes on: one of those who could have agreed to its start, and not who resumes it."""
    step = _next_step(rollback)
    if asked := asked_about(rollback).first():
        return asked
    own = Own(ONE_MORE, {"any_of": _roles(rollback), "needed": 1}, DUE_MINUTES, floor=True)
    ruling = rule_about(rollback, RESUME, own=own, right=rollback.question.right)
    return lifecycle.ask(
        organisation=rollback.organisation, kind=RESUME, title=f"Continue {rollback.reference}: {step.name}"[:300],
        url=reverse("rollbacks:detail", args=[rollback.pk]), subject=step, requester=by, incident=rollback.incident,
        content={"kind": RESUME, "rollback": str(rollback.pk), "plan": rollback.plan_hash, "position": step.position},
        environment=rollback.environment, rule_reason=sentence(reason)[:300], **ruling.asked(),
    )  # fmt: skip


def asked_about(rollback: Rollback) -> QuerySet[Question]:
    """Return the open question whether a paused run goes on."""
    return step_questions.open_about(rollback.steps.values_list("pk", flat=True)).filter(kind=RESUME)


def facts(question: Question) -> list[Fact]:
    """Return what whoever is asked should know."""
    return [
        Fact("Why", question.rule_reason),
        Fact("What follows", "The run continues with this step. The portal checks it again first."),
        Fact("Why you are asked", "It was paused for longer than its approval lasts."),
    ]


def _rests(rollback: Rollback) -> bool:
    """Say whether a run is paused, or will be as soon as a worker reads it. An earlier version kept no time."""
    over = rollback.state in FINAL | {RollbackState.CANCELLING, RollbackState.NEEDS_OPERATOR}
    return rollback.paused_at is not None and rollback.pause_requested and not over


def _has_begun(rollback: Rollback) -> bool:
    """Say whether something was sent, or done by a person."""
    by_hand = Step.objects.filter(rollback=rollback, kind="human", state="succeeded")
    return Attempt.objects.filter(rollback=rollback).exists() or by_hand.exists()


def _roles(rollback: Rollback) -> list[str]:
    """Return the roles whose holders could agree to a start there."""
    return sorted(role.slug for role in roles_that_may(rollback.organisation_id, rollback.question.right, rollback))


def _next_step(rollback: Rollback) -> Step:
    steps = list(rollback.steps.order_by("position"))
    return next((step for step in steps if not step.is_over), steps[-1])

"""The page of a step that is stuck: what is known, what the provider says now, and the choice of what to do."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any
from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.reauthentication import require_fresh
from apps.accounts.requests import Request
from apps.incidents.page.chart import picture
from apps.incidents.page.situation import recover_by, strip
from apps.rollbacks import lifecycle, step_questions
from apps.rollbacks.advice.next_playbook import go_on_with
from apps.rollbacks.effects import standing_of
from apps.rollbacks.interventions import diagnosis, requests, results
from apps.rollbacks.interventions.options import choices_of, holds_on, needs_decision, who_decides
from apps.rollbacks.interventions.resume_point import goes_back_next, waits_for_a_word
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.approved_plan import steps_of
from apps.rollbacks.planning.replaced_credentials import new_credentials
from apps.rollbacks.progress.pending_cleanup import marked, what_is_on
from apps.rollbacks.progress.steps import in_versions, lamps_of, support_of
from apps.rollbacks.views.viewer_context import cancel_dialog, deeds_of, found
from apps.timeline.exceptions import Missing, Unacceptable

CHOICES = {"look", "retry", "adoption", "skip", "compensation", "cancellation"}


@require_GET
def decision(request: Request, pk: UUID, position: int) -> HttpResponse:
    """What is known of a step that waits for a decision, what is not, what the provider says now, and the choices."""
    one = found(request, pk)
    return _page(request, one, _step(one, position))


@require_GET
def readings(request: Request, pk: UUID, position: int) -> HttpResponse:
    """What the provider says now, read once more. Reading changes nothing."""
    one = found(request, pk)
    step = _step(one, position)
    return render(request, "rollbacks/_readings.html", _readings(one, step))


@require_POST
def create_decision(request: Request, pk: UUID, position: int) -> HttpResponse:
    """Do what was chosen. Looking again changes nothing; what is missing is said beside what was typed."""
    one = found(request, pk)
    chosen = request.POST.get("choice", "")
    if chosen not in CHOICES - {"look"}:
        return redirect("rollbacks:decision", one.pk, position)
    if chosen == "retry" and new_credentials(one, position):  # to accept them is to approve
        require_fresh(request, back=reverse("rollbacks:decision", args=[one.pk, position]))
    evidence, reason = request.POST.get("evidence", ""), request.POST.get("reason", "")
    seen = diagnosis.snapshot(one, _step(one, position)) if chosen == "adoption" and evidence and reason else []
    deeds: dict[str, Callable[[], Any]] = {
        "retry": lambda: requests.retry(one, position, by=request.person, reason=reason),
        "skip": lambda: requests.ask_to_skip(one, position, by=request.person, reason=reason),
        "adoption": lambda: requests.ask_to_adopt(
            one, position, by=request.person, reason=reason, evidence=evidence, seen=seen
        ),
        "compensation": lambda: results.put_back(one, position, by=request.person, reason=reason),
        "cancellation": lambda: lifecycle.cancel(one, by=request.person, reason=reason),
    }
    try:
        deeds[chosen]()
    except Unacceptable as missing:
        return _page(request, one, _step(one, position), missing)
    return redirect("rollbacks:detail", one.pk)


def _page(request: Request, one: Rollback, step: Step, missing: Unacceptable | None = None) -> HttpResponse:
    choices = choices_of(one, step, request.person)
    given = {name: request.POST.get(name, "") for name in ("choice", "reason", "evidence")}
    first = next((choice.name for choice in choices if not choice.why_not), "")
    steps = list(one.steps.prefetch_related("attempts"))
    plan = json.loads(bytes(one.plan.canonical))
    rows = marked(
        ({"position": each.position, "state": each.state, "title": each.name} for each in steps),
        what_is_on(one, plan, steps),
    )
    standing = standing_of(steps)
    context = {
        "rollback": one,
        "incident": one.incident,
        "step": step,
        "steps": steps,
        "title": _title(one, step),
        "lead": in_versions(_lead(one, step), one),
        "waits": needs_decision(one, step),
        "holds_on": holds_on(one, step),
        "standing": standing,
        "asked": step_questions.open_about([step.pk]).select_related("requester"),
        "known": diagnosis.known(one, step),
        **_readings(one, step),
        "planned": steps_of(one)[step.position].said,
        "go_on": go_on_with(one, plan, steps),
        "lamps": lamps_of(step, one),
        "support": support_of(step),
        "choices": choices,
        "chosen": given["choice"] or first,
        "given": given,
        "missing": missing,
        "who": who_decides(one),
        "picture": picture(one.incident, one.previous),
        "ends_at": recover_by(one.incident),
        "strip": strip(one.incident),
        "can": deeds_of(one, request.person, rows, standing),
        "cancel": cancel_dialog(one, rows, standing),
    }
    return render(request, "rollbacks/decision.html", context, status=422 if missing else 200)


def _readings(one: Rollback, step: Step) -> dict[str, Any]:
    """Return what was read before and what is read now, outside any transaction."""
    return {
        "rollback": one,
        "step": step,
        "provider": diagnosis.provider_name(step),
        "readings": [*diagnosis.earlier(one, step), *diagnosis.now(one, step)],
        "looked_at": timezone.now(),
    }


def _title(one: Rollback, step: Step) -> str:
    if waits_for_a_word(one, step):
        return f"Step {step.position} could not be undone" if goes_back_next(one, step) else "The run has stopped"
    if step.kind == "human":
        return step.name
    if results.was_refused(step):
        return f"Step {step.position} was not approved"
    if step.state == "unknown" and not any(attempt.sent_at for attempt in step.attempts.all()):
        return f"Step {step.position} waits for a decision"
    return {
        "unknown": f"We do not know whether step {step.position} worked",
        "failed": f"Step {step.position} failed",
    }.get(step.state, step.name)


def _lead(one: Rollback, step: Step) -> str:
    """Return the first sentence about why it waits; for a refused step the one after what its heading says."""
    said = "" if waits_for_a_word(one, step) else step.message
    if results.was_refused(step):
        said = step.message.partition(". ")[2]
    return (said or one.reason).split(". ")[0].rstrip(".") + "."


def _step(one: Rollback, position: int) -> Step:
    step = one.steps.prefetch_related("attempts").filter(position=position).first()
    if step is None:
        raise Missing("There is no such step.")
    return step

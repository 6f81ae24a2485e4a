"""What people are told about a run: that it has begun, waits for them, has finished or failed."""

from __future__ import annotations

import json
from collections.abc import Sequence

from django.conf import settings
from django.urls import reverse

from apps.communications.updates.message_templates import ready_texts
from apps.deployments.models import Pin
from apps.incidents.health import health
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.progress.pending_cleanup import what_is_on
from apps.rollbacks.states import RollbackState
from apps.timeline.models import Event, Visibility

STARTED = "rollback started"  # the name of a playbook's own message for that moment
VISITORS = {"maintenance": "Visitors get the maintenance page until the run goes on."}


def stopped_text(run: Rollback, stop: Event) -> str:
    """Return what is needed, what visitors get meanwhile, at which step, and where to decide."""
    steps = list(run.steps.prefetch_related("attempts"))
    step = next(one for one in steps if one.position == stop.details["position"])
    by_hand = step.kind == "human"
    at = f"Step {step.position} of {len(steps)}{', by hand' if by_hand else ''}: {step.name}"
    lines = [f"Action needed: {run.question.title}", *_visitors(run, steps), at]
    if not by_hand:
        lines.append(str(stop.details["reason"]))
    return "\n".join([*lines, f"Decide: {_address('rollbacks:decision', run, step.position)}"])


def _visitors(run: Rollback, steps: Sequence[Step]) -> list[str]:
    on = what_is_on(run, json.loads(bytes(run.plan.canonical)), steps)
    if on:
        return [f"“{one.name}” is on. {VISITORS.get(one.name, '')}".strip() for one in on]
    live = run.incident.environment.live
    version = live.version if live else "not known"
    return [f"This run has put up no maintenance page. Live, as far as the portal knows: {version}."]


def started_text(run: Rollback) -> str:
    """Return the playbook's own words for the start, where it has some, below what is done."""
    lines = [f"Started: {run.question.title}", f"{run.incident.severity} {run.incident.title}"]
    own = next(
        (one.text for one in ready_texts(run.incident)
         if one.name.casefold() == STARTED and one.audience == Visibility.INTERNAL and "[[" not in one.text),
        "",
    )  # fmt: skip
    return "\n".join([lines[0], own or lines[1], _address("rollbacks:detail", run)])


def ended_text(run: Rollback) -> str:
    """Return how a run has ended and what follows from it."""
    if run.state == RollbackState.FAILED:
        lines = [f"Failed: {run.question.title}", f"{run.incident.severity} {run.incident.title}", run.reason]
        live = run.environment.live
        lines += [f"Live now: {live}." if live else "", _health(run), "Choose what to do next:"]
    else:
        lines = [f"Finished: {run.question.title}", "All required steps and checks passed.", _health(run)]
        if Pin.objects.filter(rollback_id=run.pk, lifted_at=None).exists():
            lines.append(
                f"New releases are blocked: production stays on {run.target.version} until somebody rolls forward."
            )
    return "\n".join([*filter(None, lines), settings.BASE_URL + run.incident.get_absolute_url()])


def _health(run: Rollback) -> str:
    """Return the newest number held against its limit, or that there is none."""
    return f"Measured: {found}." if (found := health(run.environment).text) else "How the service does is not measured."


def _address(name: str, run: Rollback, *more: int) -> str:
    return settings.BASE_URL + reverse(name, args=[run.pk, *more])

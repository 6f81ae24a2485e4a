"""What everybody sees on the page of a rollback: the same for the first paint, the stream and the plain GET."""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from django.db.models import QuerySet
from django.template.loader import render_to_string
from django.urls import reverse
from django.utils import timezone

from apps.approvals.control_changes import changed_lately
from apps.approvals.models import Question
from apps.approvals.question_card import SEATED, card
from apps.deployments.models import Freeze, Pin
from apps.deployments.releases.windows import window_of
from apps.incidents.page.chart import Picture, picture
from apps.incidents.page.situation import recover_by, recovered_at
from apps.rollbacks import events
from apps.rollbacks.advice.comparison import ways_out
from apps.rollbacks.advice.next_playbook import go_on_with
from apps.rollbacks.changes import Change, Effect, describe_failure, get_changes, group_by_effect, summarize
from apps.rollbacks.effects import standing_of, waits_for
from apps.rollbacks.engine.run_end import puts_its_target_live
from apps.rollbacks.engine.worker import workers_alive
from apps.rollbacks.interventions.resume_point import step_in_question
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning import schema_fit, wording
from apps.rollbacks.planning.frozen_elsewhere import held_steps
from apps.rollbacks.progress.ahead import ahead
from apps.rollbacks.progress.forecast import healthy_at, held_by, takes, target_at, waiting_step
from apps.rollbacks.progress.pending_cleanup import marked, what_is_on
from apps.rollbacks.progress.stages import stages_of
from apps.rollbacks.progress.steps import in_versions, rows_of, served
from apps.rollbacks.progress.timeline import of_run
from apps.rollbacks.states import ACTIVE, FINAL, OPEN, UNDER_WAY
from apps.timeline.live import stream
from apps.timeline.models import Event

DONE = frozenset({"succeeded", "skipped"})
ASKED_ABOUT = frozenset({"pending", "running", "verifying", "unknown", "failed"})


def told(rows: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Return these rollbacks with everything that their pages read beside them."""
    return rows.select_related(
        "organisation", "incident__service", "incident__environment__service", "incident__organisation", "service",
        "environment__service", "environment__freeze_switch", "target", "previous", "requester", "question__requester",
        "plan", "revision__playbook",
    ).prefetch_related(*(f"question__{name}" for name in SEATED))  # fmt: skip


def context(rollback: Rollback) -> dict[str, Any]:
    """Return what the page shows everybody who sees the inside."""
    now = timezone.now()
    plan = json.loads(bytes(rollback.plan.canonical))
    steps = list(rollback.steps.prefetch_related("attempts"))
    suspect = rollback.previous if rollback.kind == "rollback" else None
    asked = card(rollback.question)
    seen = picture(rollback.incident, suspect, now)
    on = what_is_on(rollback, plan, steps)
    moves, moving = puts_its_target_live(rollback), _moving(steps, plan)
    stays = not moves and not any(_may_release(said) for said in plan["steps"])
    freezes, workers = _freezes(rollback), workers_alive()
    elsewhere = [] if rollback.state in FINAL else held_steps(rollback, steps, rollback.environment.freeze_switch)
    held = held_by(steps, frozen=bool(freezes or elsewhere), workers=workers)
    healthy = healthy_at(rollback, steps, now, held=held)
    changes = get_changes(steps, plan)
    return {
        "rollback": rollback,
        "incident": rollback.incident,
        "plan": plan,
        "picture": seen,
        "window": window_of(suspect),
        "before_start": rollback.approved_at is None,
        "under_way": rollback.state in ACTIVE,
        "over": rollback.state in FINAL,
        "steps": marked(rows_of(rollback, steps, plan, asked["names"]), on),
        "on_now": on,
        "standing": standing_of(steps),
        "waits_for": waits_for(steps, plan),
        "nobody_called": _nobody_called(rollback),
        "ahead": ahead(rollback, now),
        "step_now": step_in_question(rollback, steps, on),
        "done": sum(step.state in DONE for step in steps),
        **_changes_context(rollback, changes),
        "stages": stages_of(rollback),
        "go_on": go_on_with(rollback, plan, steps),
        "title": rollback.question.title,
        "lead": _failure(rollback, steps, changes) or _lead(rollback, steps, moving, seen, held),
        "served": _served(moving),
        "pin": _pins(rollback),
        "freezes": freezes,
        "frozen_elsewhere": elsewhere,
        "workers": workers,
        "forward_url": reverse("rollbacks:forward", args=[rollback.environment_id]),
        "entries": of_run(rollback, plan),
        "card": asked,
        "loosened": changed_lately(rollback.organisation_id) if rollback.question.state == "open" else [],
        "questions": _other_questions(rollback, steps),
        "checklists": rollback.incident.checklists.prefetch_related("items__ticks__person"),
        "now": now,
        **_of_the_plan(rollback, plan, steps, asked["names"], moves=moves),
        "ways": ways_out(rollback, plan, seen, takes(steps), healthy, moves=moves),
        "release_stays": stays,
        "source": {
            **wording.box(rollback.previous, _from(rollback, moves=moves, stays=stays)),
            **(_failing(seen) if rollback.approved_at is None else {}),
        },
        "healthy_at": healthy,
        **_rail(rollback, now),
    }


def _of_the_plan(
    rollback: Rollback, plan: Mapping[str, Any], steps: list[Step], names: Mapping[str, str], *, moves: bool
) -> dict[str, Any]:
    return {
        "plan_rows": [wording.plan_row(said, names) for said in plan["steps"]],
        "goal": wording.box(rollback.target, "To", goal=True) if moves else None,
        "cells": wording.cells(plan, rollback),
        "schema": schema_fit.told_by(plan),
        "airlocks": wording.airlocks(plan),
        "way_out": wording.way_out(plan),
        "plan_stages": wording.stages(plan),
        "takes": takes(steps),
        "findings": [{**found, "level": FINDINGS.get(found["level"], "unknown")} for found in rollback.plan.findings],
        "stale": rollback.state == "awaiting_approval" and rollback.is_stale_in(rollback.environment),
    }


def _from(rollback: Rollback, *, moves: bool, stays: bool) -> str:
    if not moves:
        return "Stays live" if stays else "Live when this was planned"
    if rollback.approved_at is not None:
        return "From"
    environment = rollback.environment
    if environment.desired_id and environment.desired_id == rollback.previous_id:
        return "From, rollout stuck" if environment.stuck_reason else "From, rolling out"
    return "From, live now"


def _failing(seen: Picture) -> dict[str, str]:
    """Return the note on the version that is live, while it is seen to fail."""
    if not seen.failing:
        return {}
    return {"note": f"{seen.readings.now_percent:.0f} % of requests fail", "note_tone": "broken"}


FINDINGS = {"ok": "ok", "warning": "warn", "error": "stop"}


def _rail(rollback: Rollback, now: datetime) -> dict[str, Any]:
    """Return the hour to recover: spent until when, where it ends, and by when the playbook wants it over."""
    recovered = recovered_at(rollback.incident)
    ends_at, over_at = recover_by(rollback.incident), recovered or rollback.incident.resolved_at
    marks = [{"at": rollback.approved_at, "label": "approved"}] if rollback.approved_at else []
    return {
        "ends_at": ends_at,
        "rail_now": min(over_at or now, ends_at),
        "rail_word": "in order" if recovered else "resolved" if over_at else "now",
        "counting": over_at is None and now < ends_at,
        "rail_marks": marks,
        "target_at": target_at(rollback),
    }


def concerns(event: Event, key: str) -> bool:
    """Say whether an event changes the page of the rollback `key`: anything of its incident does, and any stop."""
    if event.subject_kind == "freeze":
        return True
    return event.incident_id is not None and _incident_of(key) == str(event.incident_id)


def fragments(key: str, audience: str) -> str:
    """Return the partials of the page, for the stream and the poll."""
    # The number is read first: what is shown is then never older than what each reader's own part is read again for.
    seen = stream.newest_seq(Rollback.objects.values_list("organisation_id", flat=True).get(pk=key))
    rollback = told(Rollback.objects.all()).get(pk=key)
    return render_to_string("rollbacks/_partials.html", {**context(rollback), "seen": seen})


_incidents: dict[str, str] = {}


def _incident_of(key: str) -> str:
    """A rollback never changes its incident, so it is asked for once."""
    if key not in _incidents:
        _incidents[key] = str(Rollback.objects.values_list("incident_id", flat=True).get(pk=key))
    return _incidents[key]


def _other_questions(rollback: Rollback, steps: list[Step]) -> list[dict[str, Any]]:
    """Skip and adopt ask questions of their own; they stand beside the plan's while their step waits."""
    waiting = [str(step.pk) for step in steps if step.state in ASKED_ABOUT]
    if rollback.state in FINAL or rollback.approved_at is None or not waiting:
        return []
    found = Question.objects.filter(
        organisation_id=rollback.organisation_id, subject_kind="step", subject_id__in=waiting, state="open"
    )
    return [card(question) for question in found.select_related("requester").prefetch_related(*SEATED)]


def _nobody_called(rollback: Rollback) -> str:
    """Return why nobody was told that the run waits for a decision, or an empty text. One query while it waits."""
    if rollback.state != "needs_operator":
        return ""
    told = Event.objects.filter(
        organisation_id=rollback.organisation_id, subject_kind="rollback", subject_id=str(rollback.pk),
        kind__in=[events.PEOPLE_CALLED.name, events.NOBODY_CALLED.name],
    ).order_by("-pk")  # fmt: skip
    newest = told.first()
    return str(newest.details["because"]) if newest and newest.kind == events.NOBODY_CALLED.name else ""


def _freezes(rollback: Rollback) -> list[Freeze]:
    """Return the stops that hold the rollback, or would once it is approved. One query, none when it is over."""
    if rollback.state in FINAL:
        return []
    holding = Freeze.objects.active().covering(rollback.environment).filter(stops="rollbacks")
    return list(holding.select_related("created_by", "service").order_by("created_at"))


def _pins(rollback: Rollback) -> Pin | None:
    """Return what still holds production after this very rollback, or None."""
    if rollback.state != "succeeded" or rollback.kind != "rollback":
        return None
    return Pin.objects.filter(environment_id=rollback.environment_id, rollback_id=rollback.pk, lifted_at=None).first()


def _failure(rollback: Rollback, steps: list[Step], changes: list[Change]) -> str:
    """Summarize a run that failed after making changes; return an empty string for any other run."""
    cause = describe_failure(steps, changes) if rollback.state == "failed" else ""
    return f"{cause} {summarize(changes)}".strip() if cause else ""


def _changes_context(rollback: Rollback, changes: list[Change]) -> dict[str, Any]:
    """Return the number of steps per effect and, for a failed or cancelled run, the steps themselves."""
    groups = group_by_effect(changes)
    counts = [f"{len(group)} {effect.label.lower()}" for effect, group in groups if effect != Effect.UNCHANGED]
    return {
        "changes": groups if rollback.state in {"failed", "cancelled"} else [],
        "change_count": " · ".join(counts) or "no changes made",
    }


def _lead(rollback: Rollback, steps: list[Step], moving: list[Step], seen: Picture, held: str) -> str:
    """Return one or two sentences: what is being done, and whether it shows."""
    if rollback.state == "succeeded":
        return f"All required steps are done. {_measured(seen)}"
    if rollback.state == "cancelled":
        return "No more steps will run. The list shows which steps took effect."
    if rollback.state not in {"queued", "running"}:
        return in_versions(rollback.reason, rollback)
    if waiting := waiting_step(steps):
        return f"Step {waiting.position} waits for approval: {waiting.name}."
    current = next((step for step in steps if step.state in UNDER_WAY), None)
    if held and not (current and _at_work(current)):
        return held
    doing = f"{current.name}." if current else "The next step begins."
    return " ".join(filter(None, (_serving_words(rollback, current, moving) or doing, _falling(seen))))


def _measured(seen: Picture) -> str:
    """Say how the service does now, for steps that are done prove nothing about it."""
    if seen.readings.now_percent is None or seen.readings.stale:
        return "Whether requests succeed is not measured: look for yourself."
    share = f"{seen.readings.now_percent:.3g} % of requests fail now (limit {seen.limit:g} %)."
    return f"But {share}" if seen.failing else share


def _at_work(step: Step) -> bool:
    """Say whether something happens in a step that has begun: a freeze may hold it before its next request."""
    sending = step.kind == "action" and step.state == "running"
    return not sending or any(attempt.state in OPEN for attempt in step.attempts.all())


def _serving_words(rollback: Rollback, current: Step | None, moving: list[Step]) -> str:
    """Say how many places serve the target already, while that is what the run waits for."""
    done, places = served(current)
    if current not in moving or not done:
        return ""
    return f"{done} of {places} places already serve {rollback.target.version}."


def _falling(seen: Picture) -> str:
    """Say that errors fall, once they are half of the worst that was seen: a few requests more or less are chance."""
    now, worst = seen.readings.now_percent, max((value or 0.0 for _, value in seen.points), default=0.0)
    if now is None or seen.readings.stale or worst <= seen.limit or now > worst / 2:
        return ""
    if now <= seen.limit:
        return f"Errors are below the limit again: {now:.1f} %, from {worst:.1f} %."
    return f"Errors are falling: {now:.1f} %, from {worst:.1f} %."


def _served(moving: list[Step]) -> dict[str, int] | None:
    """Return at how many places the target is served, once a step that moves traffic has begun."""
    begun = next((step for step in moving if step.proof), None)
    if begun is None:
        return None
    done, places = served(begun)
    return {"done": done, "places": places}


def _moving(steps: list[Step], plan: Mapping[str, Any]) -> list[Step]:
    """Return the steps that move traffic to the target; the hosting does other things as well."""
    positions = {said["position"] for said in plan["steps"] if said.get("serves_traffic")}
    return [step for step in steps if step.position in positions]


def _may_release(said: Mapping[str, Any]) -> bool:
    """Say whether another release may be live after a step of the plan: a build, or whatever a person does."""
    return said["kind"] == "human" or bool(said.get("changes_release"))

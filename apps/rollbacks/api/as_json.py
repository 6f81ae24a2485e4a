"""The JSON of a rollback, and the rows of the rollback log."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

from django.conf import settings
from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Case, OuterRef, Prefetch, QuerySet, When
from django.http import HttpResponse
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.rest_api import csv_answer
from apps.approvals.models import Vote
from apps.approvals.question_card import agreement
from apps.deployments.models import Deployment
from apps.rollbacks import effects
from apps.rollbacks.advice.next_playbook import as_json as go_on_as_json
from apps.rollbacks.advice.next_playbook import go_on_with
from apps.rollbacks.changes import get_changes
from apps.rollbacks.data_loss import get_losses, prefetch_loss_data
from apps.rollbacks.effects import waits_for
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning import schema_fit
from apps.rollbacks.planning.wording import airlocks
from apps.rollbacks.progress.ahead import ahead
from apps.rollbacks.progress.pending_cleanup import what_is_on
from apps.rollbacks.progress.stages import as_json as stage_as_json
from apps.rollbacks.progress.steps import support_of
from apps.rollbacks.verification import row_counts

LOG_COLUMNS = (
    "date",
    "environment",
    "reason",
    "method",
    "duration",
    "data_loss",
    "deployed_by",
    "approved_by",
)


IN_TIME = Prefetch("attempts", Attempt.objects.order_by("intended_at"))


def as_json(rollback: Rollback) -> dict[str, Any]:
    """Return a rollback with its steps, attempts, approvals and times."""
    steps = list(rollback.steps.prefetch_related(IN_TIME).order_by("position"))
    plan = json.loads(bytes(rollback.plan.canonical))
    return {
        "id": str(rollback.pk),
        "reference": rollback.reference,
        "kind": rollback.kind,
        "state": rollback.state,
        "reason": rollback.reason,
        "plan_hash": rollback.plan_hash,
        "incident": str(rollback.incident_id),
        "service": rollback.service.slug,
        "environment": rollback.environment.name,
        "playbook": {"slug": rollback.revision.playbook.slug, "revision": rollback.revision.number},
        "target": _deployment(rollback.target),
        "previous": _deployment(rollback.previous) if rollback.previous else None,
        "requester": rollback.requester.email,
        "question": str(rollback.question_id),
        "pause_requested": rollback.pause_requested,
        "losses": rollback.question.losses,
        "confirm": rollback.question.confirm,
        "findings": rollback.plan.findings,
        "schema": schema_fit.told_by(plan),
        "airlocks": [_airlock(told) for told in airlocks(plan)],
        "steps": [_step(step) for step in steps],
        "left_out": plan.get("left_out", []),
        "verification": [stage_as_json(stage) for stage in rollback.stages.all()],
        "on_now": [one.as_json() for one in what_is_on(rollback, plan, steps)],
        "waits_for": waits_for(steps, plan),
        "ahead": first.as_json() if (first := ahead(rollback, timezone.now())) else None,
        "go_on_with": go_on_as_json(go_on_with(rollback, plan, steps)),
        "standing": effects.as_json(effects.standing_of(steps)),
        "changes": [change.as_json() for change in get_changes(steps, plan)],
        "compensated": [step.position for step in steps if step.compensated],
        "approvals": agreement(rollback.question),
        "timings": {
            "proposed_at": rollback.proposed_at,
            "approved_at": rollback.approved_at,
            "first_call_at": rollback.first_call_at,
            "finished_at": rollback.finished_at,
        },
        "html_url": settings.BASE_URL + reverse("rollbacks:detail", args=[rollback.pk]),
    }


def in_list(rollback: Rollback) -> dict[str, Any]:
    """Return a rollback as it stands in a list: without its steps."""
    return {
        "id": str(rollback.pk),
        "reference": rollback.reference,
        "kind": rollback.kind,
        "state": rollback.state,
        "plan_hash": rollback.plan_hash,
        "incident": str(rollback.incident_id),
        "service": rollback.service.slug,
        "environment": rollback.environment.name,
        "target": _deployment(rollback.target),
        "proposed_at": rollback.proposed_at,
        "finished_at": rollback.finished_at,
        "html_url": settings.BASE_URL + reverse("rollbacks:detail", args=[rollback.pk]),
    }


def _deployment(deployment: Deployment) -> dict[str, str]:
    return {
        "id": str(deployment.pk),
        "reference": deployment.reference,
        "version": deployment.version,
        "commit": deployment.commit,
    }


def _step(step: Step) -> dict[str, Any]:
    return {
        "position": step.position,
        "name": step.name,
        "kind": step.kind,
        "provider": step.provider,
        "action": step.action,
        "state": step.state,
        "message": step.message,
        "support": support_of(step),
        "started_at": step.started_at,
        "finished_at": step.finished_at,
        "lamps": step.lamps,
        "counts": row_counts.told(step.baseline) if step.kind == "check" else [],
        "agreement": step.agreement,
        "approval": str(step.question_id) if step.question_id else None,
        "attempts": [_attempt(attempt) for attempt in step.attempts.all()],
    }


def _airlock(told: dict[str, Any]) -> dict[str, Any]:
    """Return what people accept before something destructive is let out. Times are in UTC."""
    kept = ("position", "loses", "lost_from", "lost_until", "safety_copy", "interruptible", "support")
    return {**{name: told[name] for name in kept}, "lost_seconds": told["window"]}


def _attempt(attempt: Attempt) -> dict[str, Any]:
    return {
        "number": attempt.number,
        "part": attempt.part,
        "kind": attempt.kind,
        "state": attempt.state,
        "status": attempt.status,
        "message": attempt.message,
        "sent_at": attempt.sent_at,
        "finished_at": attempt.finished_at,
    }


LOGGED = (
    "organisation", "state", "proposed_at", "approved_at", "finished_at", "service__slug", "environment__name",
    "incident__title", "requester__name", "question__organisation", "question__title", "question__losses",
)  # fmt: skip


def logged(rows: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Return those of the rollbacks that stand in the log, with what their rows tell."""
    rows = rows.filter(approved_at__isnull=False).only(*LOGGED)
    rows = rows.select_related("service", "environment", "incident", "requester", "question")
    # Not Coalesce: Postgres takes it for something that could see through the wall, and uses no index with it.
    rows = rows.alias(answered=Case(When(question__beforehand=None, then="question"), default="question__beforehand"))
    votes = Vote.objects.filter(question=OuterRef("answered"), decision="approve").order_by("cast_at")
    return prefetch_loss_data(rows).annotate(approvers=ArraySubquery(votes.values("person__name")))


def log_row(rollback: Any) -> dict[str, str]:
    """Return one row of the rollback log, with the columns that a team's log on paper has. `logged` has read it."""
    duration = ""
    ended, began = rollback.finished_at, rollback.approved_at
    if ended and began and began <= ended:  # else a clock was set back meanwhile
        duration = str(round((ended - began).total_seconds()))
    return {
        "date": rollback.proposed_at.isoformat(),
        "environment": f"{rollback.service.slug} {rollback.environment.name}",
        "reason": rollback.incident.title,
        "method": f"{rollback.question.title} ({rollback.get_state_display().lower()})",
        "duration": duration,
        "data_loss": "; ".join(get_losses(rollback)) or ("none" if rollback.question.losses else "none named"),
        "deployed_by": rollback.requester.name,
        "approved_by": ", ".join(rollback.approvers),
    }


def whole_log(rows: QuerySet[Rollback]) -> Iterator[dict[str, str]]:
    """Yield every row of the log, newest first."""
    return map(log_row, rows.order_by("-proposed_at").iterator(chunk_size=1000))


def log_file(rows: QuerySet[Rollback], *, taken_by: Person | None = None) -> HttpResponse:
    """Return the whole log as a CSV file. The record tells who took it from the page."""
    return csv_answer("rollback-log.csv", LOG_COLUMNS, whole_log(rows), taken_by=taken_by)

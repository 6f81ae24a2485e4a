"""Views of a step's runner job: its polled status and output, and the whole output as text."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.http import Http404, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.rollbacks import permissions
from apps.rollbacks.models import Step
from apps.rollbacks.planning.plan_types import PlanDocument, load_plan
from apps.rollbacks.progress.runner_jobs import StepJobs, list_awaited_runners, load_step_jobs
from apps.rollbacks.views.viewer_context import get_minimal_rollback_or_404
from apps.web.requests import Request


@require_GET
def job_fragment(request: Request, pk: UUID, position: int) -> HttpResponse:
    """The status and the last output of the step's latest job. Polled, because output emits no events."""
    rollback = get_minimal_rollback_or_404(request, pk)
    plan = load_plan(rollback)
    steps = list(rollback.steps.prefetch_related("attempts"))
    context = {
        "jobs": _load_jobs(plan, steps, position),
        "unavailable_runners": list_awaited_runners(rollback, plan, steps),
    }
    return render(request, "rollbacks/_runner_job_partials.html", context)


@require_GET
def job_output(request: Request, pk: UUID, position: int) -> HttpResponse:
    """The stored output of all of the step's jobs."""
    rollback = get_minimal_rollback_or_404(request, pk)
    jobs = _load_jobs(load_plan(rollback), list(rollback.steps.prefetch_related("attempts")), position)
    text = jobs.format_output() or "This step has no runner output.\n"
    return HttpResponse(text, content_type="text/plain; charset=utf-8")


@require_GET
def after_switch_output(request: Request, pk: UUID, position: int) -> HttpResponse:
    """What the step's after_switch command printed. It can hold secrets, so it is not in the shared fragments."""
    rollback = get_minimal_rollback_or_404(request, pk)
    permissions.may_propose(request.person, rollback).raise_if_denied()
    jobs = _load_jobs(load_plan(rollback), list(rollback.steps.prefetch_related("attempts")), position)
    text = jobs.format_after_switch_output() or "This step has no output from an after_switch command.\n"
    return HttpResponse(text, content_type="text/plain; charset=utf-8")


def _load_jobs(plan: PlanDocument, steps: Sequence[Step], position: int) -> StepJobs:
    """Return the runner jobs of the step at `position`, which may have none. Raises Http404 for an unknown step."""
    step = next((step for step in steps if step.position == position), None)
    if step is None:
        raise Http404
    return load_step_jobs(plan, [step]).get(position) or StepJobs(step, (), expects_job=False)

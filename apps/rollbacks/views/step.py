"""Views for a stuck step: its diagnosis, live provider readings and the operator's options."""

from __future__ import annotations

from collections.abc import Callable
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permissions import get_visibility
from apps.core.exceptions import ApplicationError, ForbiddenError, NotFoundError
from apps.core.forms import clean_or_raise
from apps.health.samples import get_readings
from apps.incidents.page import get_recovery_deadline
from apps.rollbacks import commands, step_requests
from apps.rollbacks.interventions import diagnosis, requests, results
from apps.rollbacks.interventions.manual_fallback import get_manual_fallback
from apps.rollbacks.interventions.options import list_options, needs_decision
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.rollbacks.progress.runner_jobs import load_step_jobs
from apps.rollbacks.progress.steps import format_with_versions, get_support_url
from apps.rollbacks.states import STUCK_STEP_STATES, StepKind, StepState
from apps.rollbacks.views.forms import StepDecisionForm
from apps.rollbacks.views.panel import build_controls_context, get_return_url
from apps.rollbacks.views.run_page import build_status_context, load_run
from apps.rollbacks.views.viewer_context import get_rollback_or_404
from apps.web.requests import Request

OPTION_NAMES = {"retry", "adoption", "skip", "compensation", "cancellation"}


@require_GET
def step_decision(request: Request, pk: UUID, position: int) -> HttpResponse:
    """Show the diagnosis, live readings and options for a step that awaits a decision."""
    rollback = get_rollback_or_404(request, pk)
    step = _get_step(rollback, position)
    open_step = load_run(rollback).open_step
    # A step that waits as planned is on the run's page. "Report a problem" leads from there to its other options.
    if open_step and open_step.step == step and not (open_step.is_manual and "problem" in request.GET):
        return redirect(step)
    return _render_page(request, rollback, step)


@require_GET
def readings_fragment(request: Request, pk: UUID, position: int) -> HttpResponse:
    """Fetch the provider's current state again. Read-only."""
    rollback = get_rollback_or_404(request, pk)
    step = _get_step(rollback, position)
    return render(request, "rollbacks/_readings.html", _build_readings_context(rollback, step))


@require_POST
def create_decision(request: Request, pk: UUID, position: int) -> HttpResponse:
    """Apply the selected option. A refusal renders the form again with the error and the submitted values."""
    rollback = get_rollback_or_404(request, pk)
    data = clean_or_raise(StepDecisionForm(request.POST))
    selected = data["choice"]
    evidence = data["evidence"]
    reason = data["reason"]
    if selected not in OPTION_NAMES:
        return redirect("rollbacks:decision", rollback.pk, position)
    # If the step's credentials have changed since the plan was approved, retrying also approves the new ones.
    accepts_credentials = selected == "retry" and find_replacement(rollback, position) is not None
    if accepts_credentials:
        require_recent_sign_in(request, next_url=reverse("rollbacks:decision", args=[rollback.pk, position]))
    observations = []
    marks_step_as_done = selected == "adoption"
    if marks_step_as_done and evidence and reason:  # without both, the request is rejected below
        # Store the provider's current state with the operator's evidence.
        observations = diagnosis.capture_evidence(rollback, _get_step(rollback, position))
    actions: dict[str, Callable[[], object]] = {
        "retry": lambda: requests.retry(
            rollback, position, by=request.person, reason=reason, in_browser=accepts_credentials
        ),
        "skip": lambda: requests.request_skip(
            rollback, position, by=request.person, reason=reason, if_passing=data["if_passing"]
        ),
        "adoption": lambda: requests.request_adoption(
            rollback, position, by=request.person, reason=reason, evidence=evidence, observations=observations
        ),
        "compensation": lambda: results.undo_completed_steps(rollback, position, by=request.person, reason=reason),
        "cancellation": lambda: commands.cancel(rollback, by=request.person, reason=reason),
    }
    try:
        actions[selected]()
    except ForbiddenError, NotFoundError:
        raise
    except ApplicationError as error:
        step = _get_step(rollback, position)
        # The forms for these are on the run's page, so their errors are shown there.
        is_planned_wait = (
            (step.kind == StepKind.MANUAL and marks_step_as_done) or step.hold_progress
        ) and step.started_at
        if not is_planned_wait or step.state in STUCK_STEP_STATES:
            return _render_page(request, rollback, step, error)
        messages.error(request, error.message)
    return redirect(get_return_url(request, rollback))


def _render_page(
    request: Request, rollback: Rollback, step: Step, error: ApplicationError | None = None
) -> HttpResponse:
    """Render the page on which an operator decides what to do about a step. `error` is from the submitted form."""
    run = load_run(rollback)
    status = build_status_context(run, get_visibility(request.person), get_readings(rollback.environment))
    failure = status.get("failure")
    context = {
        **status,
        "step": step,
        "failure": failure if failure and failure.step == step else None,
        "step_message": format_with_versions(step.message, rollback),
        "jobs": load_step_jobs(run.plan, [step]).get(step.position),
        "needs_decision": needs_decision(rollback, step),
        "approval_requests": step_requests.get_open_requests([step.pk]).select_related("requester"),
        "findings": diagnosis.list_findings(rollback, step),
        **_build_readings_context(rollback, step),
        "step_spec": run.plan["steps"][step.position - 1],
        "manual_fallback": get_manual_fallback(rollback, step, request.person),
        "support": get_support_url(step),
        **_build_form_context(request, rollback, step),
        "error": error,
        "recovery_deadline": get_recovery_deadline(rollback.incident),
        "return_url": get_return_url(request, rollback),
    }
    if failure and failure.continuation_notice:  # it is shown with Pause or Resume
        context["actions"] = build_controls_context(run, request.person)["actions"]
    return render(request, "rollbacks/decision.html", context, status=error.status if error else 200)


def _build_form_context(request: Request, rollback: Rollback, step: Step) -> dict[str, object]:
    """Return the operator's options for the step, with the requested or else the suggested one selected."""
    options = list_options(rollback, step, request.person)
    if step.kind == StepKind.MANUAL and step.state == StepState.RUNNING:  # the user has reported a problem
        options = [option for option in options if option.name != "adoption"]
    submitted = clean_or_raise(StepDecisionForm(request.POST))
    enabled_options = [option for option in options if not option.unavailable_reason]
    suggested_name = next((option.name for option in enabled_options if option.is_suggested), "")
    requested_name = submitted["choice"] or request.GET.get("choice", "")
    is_choice_made = any(option.name == requested_name for option in enabled_options)
    return {
        "options": options,
        "selected_option": requested_name if is_choice_made else suggested_name,
        "has_options": bool(enabled_options),
        "submitted": submitted,
    }


def _build_readings_context(rollback: Rollback, step: Step) -> dict[str, object]:
    """Return the provider's states (readings) for the step, as observed during the run and now, without repeats.

    Calls the provider, so it must run outside a transaction.
    """
    readings = [*diagnosis.list_stored_readings(rollback, step), *diagnosis.fetch_readings(rollback, step)]
    return {
        "rollback": rollback,
        "step": step,
        "provider": diagnosis.get_source_name(step),
        "readings": diagnosis.collapse_readings(readings),
        "observed_at": timezone.now(),
    }


def _get_step(rollback: Rollback, position: int) -> Step:
    step = rollback.steps.prefetch_related("attempts").filter(position=position).first()
    if step is None:
        raise NotFoundError("Step not found.")
    return step

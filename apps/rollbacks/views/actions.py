"""Views for user actions on the rollback page. Each action is a POST and works without JavaScript."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from uuid import UUID

from django.contrib import messages
from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.debug import sensitive_post_parameters
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.authentication import require_recent_sign_in
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import StaleRequestError
from apps.core.exceptions import InvalidInputError
from apps.core.forms import ReasonForm
from apps.people.sign_in import verify_inline_password
from apps.rollbacks import commands, proposals
from apps.rollbacks.models import Plan, Rollback, RollbackGroup
from apps.rollbacks.planning.difference import compare_plans
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.planning.new_verdicts import describe_new_verdicts
from apps.rollbacks.views.forms import FlagRestorationForm, PlanVoteForm
from apps.rollbacks.views.panel import build_page_context, get_return_url
from apps.rollbacks.views.run_page import with_page_relations
from apps.rollbacks.views.viewer_context import get_rollback_or_404
from apps.web.requests import Request


@sensitive_post_parameters("password")
@require_POST
def create_approval(request: Request, pk: UUID) -> HttpResponse:
    """Approve or reject the plan that the user viewed. If it has changed, respond with 409 and a diff."""
    rollback = get_rollback_or_404(request, pk)
    if rollback.group:
        return _redirect_to_group(request, rollback.group)
    return submit_vote(request, rollback, partial(_render_with_error, request, rollback))


def submit_vote(
    request: Request, subject: Rollback | RollbackGroup, render_error: Callable[[str, str, int], HttpResponse]
) -> HttpResponse:
    """Record the submitted vote. `render_error` shows the subject's page with a message, for a field, with a status."""
    ballot = PlanVoteForm(request.POST).to_ballot()
    if ballot.is_rejection and not ballot.note:
        error_message = "Enter a note explaining why you are rejecting this plan. Your decision was not recorded."
        return render_error(error_message, "note", 422)
    if password_error := verify_inline_password(request):
        return render_error(f"{password_error} Your decision was not recorded.", "password", 422)
    require_recent_sign_in(request, next_url=get_return_url(request, subject))
    try:
        commands.submit_ballot(subject, ballot, by=request.person)
    except StaleRequestError as error:
        runs = [subject] if isinstance(subject, Rollback) else list(subject.members.all())
        if describe_new_verdicts(runs) or any(map(describe_new_risk, runs)):  # the plan itself has no diff to show
            return render_error(error.message, "", 409)
        subject.refresh_from_db()
        return _render_changes(request, subject, ballot.content_hash)
    except InvalidInputError as error:
        error_message = f"{as_sentence(error.message)} Your approval was not recorded."
        return render_error(error_message, str(error.extra.get("field", "")), 422)
    return redirect(get_return_url(request, subject))


def _redirect_to_group(request: Request, group: RollbackGroup) -> HttpResponse:
    messages.info(request, f"Nothing was changed. The plans of {group.reference} are approved and updated together.")
    return redirect(group)


def _render_with_error(
    request: Request, rollback: Rollback, error_message: str, field: str, status: int
) -> HttpResponse:
    messages.error(request, error_message)
    context = build_page_context(request, get_rollback_or_404(request, rollback.pk))
    context |= {"error_field": field, "error_message": error_message}
    return render(request, "rollbacks/detail.html", context, status=status)


@require_GET
def plan_changes(request: Request, pk: UUID) -> HttpResponse:
    """Show the difference between the plan that the user viewed and the current one."""
    return _render_changes(request, get_rollback_or_404(request, pk), request.GET.get("read", ""), status=200)


def _render_changes(
    request: Request, subject: Rollback | RollbackGroup, viewed_hash: str, *, status: int = 409
) -> HttpResponse:
    """Show how each plan that the user may see, or its environment, has changed since they viewed it."""
    is_group = isinstance(subject, RollbackGroup)
    runs = Rollback.objects.filter(Q(group=subject.pk) if is_group else Q(pk=subject.pk)).order_by("number")
    is_same_plan = viewed_hash == subject.plan_hash
    changes = []
    for run in with_page_relations(filter_by_visibility(runs, get_internal_visibility(request.person))):
        if not is_same_plan:
            viewed_plan = _find_viewed_plan(run, viewed_hash)
            if viewed_plan != run.plan:
                changes.append((run, compare_plans(viewed_plan, run.plan)))
        elif not is_group or run.is_stale_in(run.environment):
            changes.append((run, _describe_production_change(run)))
    context = {
        "subject": subject,
        "is_group": is_group,
        "viewed_hash": viewed_hash,
        "is_same_plan": is_same_plan,
        "changes": changes,
    }
    return render(request, "rollbacks/changed.html", context, status=status)


def _find_viewed_plan(run: Rollback, viewed_hash: str) -> Plan | None:
    """Return the run's plan with this hash, or its plan in the coordinated rollback that had this hash."""
    requests = ApprovalRequest.objects.filter(joint__content_hash=viewed_hash, environment=run.environment_id)
    plans = Plan.objects.filter(organisation_id=run.organisation_id)
    return plans.filter(Q(hash=viewed_hash) | Q(hash__in=requests.values("content_hash"))).first()


def _describe_production_change(rollback: Rollback) -> dict[str, object]:
    """Describe how the live release has changed since planning, in the context format of `compare_plans`."""
    live = rollback.environment.live
    planned_live = rollback.previous
    live_version = live.version if live else "unknown"
    fact = f"The live release is now {live_version}."
    if desired := rollback.environment.desired:
        fact += f" The rollout of {desired.version} is incomplete."
    text = (
        f"The plan was created to replace {planned_live.version}."
        if planned_live
        else "No release was live when the plan was created."
    )
    return {"sentences": [{"fact": fact, "text": text}], "lines": []}


@require_POST
def create_plan(request: Request, pk: UUID) -> HttpResponse:
    """Replan the rollback with the same inputs."""
    rollback = get_rollback_or_404(request, pk)
    if rollback.group:
        return _redirect_to_group(request, rollback.group)
    proposal_input, draft = proposals.prepare_replan(rollback, by=request.person)
    replanned = proposals.replan(rollback, proposal_input, draft)
    messages.success(request, "Plan updated. Previous approvals were cleared.")
    return redirect(get_return_url(request, replanned))


@require_POST
def create_takeover(request: Request, pk: UUID) -> HttpResponse:
    """Replace a monitor's proposal with the user's own, and show its plan."""
    rollback = get_rollback_or_404(request, pk)
    replacement = proposals.take_over(rollback, proposals.prepare_takeover(rollback, by=request.person))
    messages.success(request, f"You took over the plan. {replacement.reference} replaces {rollback.reference}.")
    return redirect(replacement)


@require_POST
def create_undo(request: Request, pk: UUID) -> HttpResponse:
    """Propose the undo of a restore or of a rollback that made things worse, and show its plan."""
    rollback = get_rollback_or_404(request, pk)
    return redirect(proposals.propose_undo(rollback, proposals.prepare_undo(rollback, by=request.person)))


@require_POST
def create_flag_restoration(request: Request, pk: UUID) -> HttpResponse:
    """Propose to turn on the flags that a run left off, and show the plan."""
    rollback = get_rollback_or_404(request, pk)
    form = FlagRestorationForm(request.POST)
    incident_id = form.cleaned_data["incident"] if form.is_valid() else None
    proposal = proposals.prepare_flag_restoration(rollback, by=request.person, incident_id=incident_id)
    return redirect(proposals.propose_flag_restoration(rollback, proposal))


@require_POST
def create_pause(request: Request, pk: UUID) -> HttpResponse:
    """Pause before the next request."""
    return apply_control_action(request, get_rollback_or_404(request, pk), commands.pause)


@require_POST
def create_resumption(request: Request, pk: UUID) -> HttpResponse:
    """Resume the run, or request one more approval after a long pause."""
    rollback = get_rollback_or_404(request, pk)
    rollback = commands.resume(rollback, by=request.person, reason=ReasonForm(request.POST).get_reason())
    if rollback.pause_requested:  # still paused, so resuming is waiting for that approval
        messages.info(
            request, "Approval requested. After a long pause, one more user must approve before the run resumes."
        )
    return redirect(get_return_url(request, rollback))


@require_POST
def create_cancellation(request: Request, pk: UUID) -> HttpResponse:
    """Cancel the run, so that nothing new is sent."""
    return apply_control_action(request, get_rollback_or_404(request, pk), commands.cancel)


def apply_control_action(
    request: Request, subject: Rollback | RollbackGroup, action: Callable[..., object]
) -> HttpResponse:
    action(subject, by=request.person, reason=ReasonForm(request.POST).get_reason())
    return redirect(get_return_url(request, subject))

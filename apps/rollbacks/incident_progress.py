"""An incident's next step and recovery forecast, as far as they follow from its latest rollback."""

from __future__ import annotations

from dataclasses import replace
from uuid import UUID

from django.db.models import Case, Q, When, prefetch_related_objects
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals import permissions
from apps.approvals.requests import self_approval
from apps.approvals.states import ApprovalState
from apps.deployments.models import FreezeSwitch
from apps.incidents import scope
from apps.incidents.models import Incident
from apps.incidents.next_step import NextStep, RecoveryForecast
from apps.incidents.states import IncidentState
from apps.rollbacks.advice.fallback_playbook import find_fallback
from apps.rollbacks.advice.reproposal import find_reproposal
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups.views import incident_summary
from apps.rollbacks.groups.views.progress import load_progress
from apps.rollbacks.interventions.failure_summary import load_summary
from apps.rollbacks.models import Rollback
from apps.rollbacks.permissions import may_propose
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.shared_freezes import list_frozen_steps
from apps.rollbacks.planning.title import build_run_title
from apps.rollbacks.progress.forecast import (
    describe_blocker,
    estimate_duration,
    estimate_recovery_at,
    get_recovery_target_at,
)
from apps.rollbacks.states import ACTIVE_STATES, FINAL_STATES, RollbackState, StageState
from apps.rollbacks.step_requests import get_open_requests


def get_next_step(incident: Incident, person: Person | None) -> NextStep | None:
    """Return what the incident's latest rollback needs next, from `person`'s point of view, or None."""
    rollback = get_latest_run(incident, related="approval_request__requester")
    if rollback is None:
        return None
    if rollback.group_id:
        return _get_group_next_step(incident, rollback.group_id, person)
    url = reverse("rollbacks:detail", args=[rollback.pk])
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        return _get_start_approval_prompt(rollback, person, url)
    if rollback.state in ACTIVE_STATES:
        return _get_active_run_prompt(rollback, person, url)

    was_cancelled_after_approval = rollback.state == RollbackState.CANCELLED and rollback.approved_at is not None
    has_ended_early = rollback.state == RollbackState.FAILED or was_cancelled_after_approval
    if has_ended_early and not incident.resolved_at:
        return _get_failure_prompt(rollback, person, url)

    # Report failed follow-up checks, unless the incident was resolved after they failed.
    failed_stage = rollback.stages.filter(state=StageState.FAILED).last()
    if failed_stage is None or failed_stage.ended_before(incident.resolved_at):
        return None
    return NextStep("Follow-up checks failed", failed_stage.message, "failed", "rollback", url, "View checks")


def _get_active_run_prompt(rollback: Rollback, person: Person | None, url: str) -> NextStep:
    """Prompt for the approval or operator decision that the run needs. Otherwise report that it is in progress."""
    if approval_prompt := _get_step_approval_prompt(rollback, person):
        return approval_prompt
    failure = load_summary(rollback) if rollback.state == RollbackState.NEEDS_OPERATOR else None
    if failure:
        action = f"Review step {failure.step.position}"
        return NextStep("Action needed", failure.brief, "needs_operator", "rollback", url, action)
    text = f"In progress: {rollback.title}."
    return NextStep(rollback.get_state_display(), text, rollback.state, "rollback", url, "View rollback")


def _get_group_next_step(incident: Incident, group_id: UUID, person: Person | None) -> NextStep | None:
    """Return the first step approval that a member's run awaits, or else the next step of the group as a whole."""
    progress = load_progress(group_id, incident.viewer_visibility)
    waiting_runs = (member.run for member in progress.members if member.step_awaiting_approval)
    for run in waiting_runs:
        if approval_prompt := _get_step_approval_prompt(run, person):
            return approval_prompt
    return incident_summary.get_next_step(progress, person)


def _get_step_approval_prompt(rollback: Rollback, person: Person | None) -> NextStep | None:
    """Link to an open step approval request, preferring one that `person` may vote on."""
    step_ids = rollback.steps.values_list("pk", flat=True)
    approval_requests = list(get_open_requests(step_ids).prefetch_related("slots", "votes"))
    if not approval_requests:
        return None
    now = timezone.now()
    votable_request = None
    for candidate in approval_requests:
        if person and permissions.may_vote(person, candidate, now=now):
            votable_request = candidate
            break

    approval_request = votable_request or approval_requests[0]
    approver_phrase = "you" if votable_request else permissions.format_needed_roles(approval_request)
    return NextStep(
        title="Waiting for your approval" if votable_request else "Waiting for approval",
        text=f"{approval_request.title}. {rollback.reference} needs approval from {approver_phrase} to continue.",
        state="awaiting_approval",
        of="rollback",
        url=approval_request.url,
        action="Review request" if votable_request else "View request",
        until=approval_request.current_deadline,
    )


def _get_failure_prompt(rollback: Rollback, person: Person | None, url: str) -> NextStep:
    """Return the next step after a failed or cancelled run: propose its fallback, propose it again, or view it."""
    action = "View run"
    if person and may_propose(person, rollback.environment):
        plan = load_plan(rollback)
        fallback = find_fallback(rollback, plan, rollback.steps.all())
        if fallback and fallback.is_recommended:
            url = fallback.url
            action = f"Propose {fallback.name}"
        elif reproposal := find_reproposal(rollback, plan):
            url = reproposal.url
            action = "Propose again"
    failure = load_summary(rollback)
    title = "Rollback failed" if rollback.state == RollbackState.FAILED else "Rollback cancelled"
    text = failure.brief if failure else rollback.reason
    return NextStep(title, text, state=rollback.state, of="rollback", url=url, action=action)


def _get_start_approval_prompt(rollback: Rollback, person: Person | None, url: str) -> NextStep:
    """Return the next step for a run that is waiting for approval to start."""
    approval_request = rollback.approval_request
    prefetch_related_objects([approval_request], "slots", "votes")
    until = approval_request.current_deadline
    if approval_request.state == ApprovalState.OPEN and self_approval.needs_no_approvers(approval_request):
        return NextStep(
            title="Ready to start",
            text=f"No other approvals are required. Proposed by {approval_request.requester.name}.",
            state="awaiting_approval",
            of="rollback",
            url=url,
            action="Review and start",
            icon="undo-2",
            until=until,
        )

    approvals = [vote for vote in approval_request.votes.all() if vote.decision == "approve"]
    required_count = len(approval_request.slots.all())
    summary = f"{len(approvals)} of {required_count} approvals. Requested by {approval_request.requester.name}."
    if approval_request.is_overdue:
        summary += " The request is overdue but can still be approved."

    short_title = build_run_title(rollback, load_plan(rollback)).short
    prompt = NextStep(
        "Waiting for approval", summary, rollback.state, "rollback", url, f"View {short_title}", until=until
    )
    if person and permissions.may_vote(person, approval_request, now=timezone.now()):
        return replace(prompt, title="Waiting for your approval", action=f"Review {short_title}", icon="undo-2")
    return prompt


def get_forecast(incident: Incident) -> RecoveryForecast | None:
    """Forecast when the latest rollback will have restored the service."""
    rollback = get_latest_run(incident, related="revision")
    if rollback is None:
        return None
    if rollback.group_id:
        return incident_summary.get_forecast(load_progress(rollback.group_id, incident.viewer_visibility))
    if rollback.state in FINAL_STATES and rollback.state != RollbackState.SUCCEEDED:
        return None

    steps = list(rollback.steps.all())
    freeze_switch = FreezeSwitch.objects.get(environment_id=rollback.environment_id)
    frozen = freeze_switch.frozen or bool(list_frozen_steps(rollback, steps, freeze_switch))
    blocker = describe_blocker(steps, frozen=frozen, worker_count=count_live_workers())
    recovery_at = estimate_recovery_at(rollback, steps, timezone.now(), blocker=blocker)

    if rollback.approved_at:
        timeline_mark = {"at": rollback.approved_at, "label": "approved"}
    else:
        timeline_mark = {"at": rollback.proposed_at, "label": "requested"}
    duration_note = ""
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        seconds = estimate_duration(steps).total_seconds()
        minutes = max(1, round(seconds / 60))
        duration_note = f"Estimated duration if approved now: {minutes} min."
    return RecoveryForecast(recovery_at, get_recovery_target_at(rollback), (timeline_mark,), duration_note)


def get_latest_run(incident: Incident, *, related: str) -> Rollback | None:
    """Return the latest visible run, preferring an unfinished one. A roll-forward counts only while unfinished."""
    is_unfinished = Q(state__in=[*ACTIVE_STATES, RollbackState.AWAITING_APPROVAL])
    runs = scope.get_runs_with_duplicates(incident)
    runs = runs.filter(Q(kind="rollback") | is_unfinished).select_related("environment", related)
    if incident.state not in (IncidentState.MONITORING, IncidentState.RESOLVED):
        # A duplicate's success did not mitigate this incident, so it must not hide a failure or suggest a recovery.
        is_ungrouped_success = Q(group=None, state=RollbackState.SUCCEEDED)
        is_success = is_ungrouped_success | Q(group__state=RollbackState.SUCCEEDED)
        runs = runs.filter(Q(incident=incident) | ~is_success)
    unfinished_first = Case(When(is_unfinished, then=0), default=1)
    return runs.order_by(unfinished_first, "-proposed_at").first()

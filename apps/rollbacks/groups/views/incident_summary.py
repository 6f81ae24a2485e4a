"""An incident's next step and recovery forecast when its latest rollback is a coordinated one."""

from __future__ import annotations

from dataclasses import replace

from django.db.models import prefetch_related_objects
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests import joint_votes
from apps.incidents.duplicates import get_survivor
from apps.incidents.next_step import NextStep, RecoveryForecast
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups.views.progress import GroupProgress, describe_progress
from apps.rollbacks.groups.views.viewer_context import find_proposal_for_remaining, list_remaining
from apps.rollbacks.progress.forecast import get_recovery_target_at
from apps.rollbacks.states import RollbackState, StageState


def get_next_step(progress: GroupProgress, person: Person | None) -> NextStep | None:
    """Return the next action to recommend to `person` for a multi-environment rollback (a group), or None."""
    group = progress.group
    text = f"{group.reference}, {group.title}. {describe_progress(progress)}"
    step = NextStep(
        title=group.get_state_display(),
        text=text,
        state=group.state,
        of="rollback",  # with `state`, selects the status indicator
        url=group.get_absolute_url(),
        action="View rollback",
    )
    if group.state == RollbackState.AWAITING_APPROVAL:
        return _get_approval_step(progress, person, step)
    if group.state == RollbackState.NEEDS_OPERATOR:
        return replace(step, text=_describe_failure(progress), action="Review options", until=progress.lapses_at)
    if group.finished_at is None:
        return step

    is_recovery_pending = group.approved_at is not None and get_survivor(group.incident).resolved_at is None
    if is_recovery_pending and list_remaining(progress):
        # The group ended without rolling back every environment, so offer a proposal for the others.
        step = replace(step, title=f"Rollback {step.title.lower()}", text=_describe_failure(progress))
        proposal = find_proposal_for_remaining(person, progress) if person else None
        if proposal:
            return replace(step, url=proposal["url"], action=proposal["label"], icon="undo-2")
        return step
    return _get_failed_check_step(progress)


def get_forecast(progress: GroupProgress) -> RecoveryForecast | None:
    """Forecast when a multi-environment rollback will be complete. Return None if it ended without success."""
    group = progress.group
    now = timezone.now()
    if group.finished_at and group.state != RollbackState.SUCCEEDED:
        return None

    # Nothing advances without a running worker, so there is no estimate then.
    remaining = progress.estimate_remaining(now) if count_live_workers() else None
    healthy_at = group.finished_at
    if healthy_at is None and remaining is not None:
        healthy_at = now + remaining

    sentence = ""
    if remaining is not None and group.approved_at is None:
        minutes = max(1, round(remaining.total_seconds() / 60))
        sentence = f"Estimated duration if approved now: {minutes} min."

    deadlines = [get_recovery_target_at(member.run) for member in progress.members]
    earliest_deadline = min((deadline for deadline in deadlines if deadline), default=None)
    mark_time = group.approved_at or group.proposed_at
    mark_label = "approved" if group.approved_at else "requested"
    return RecoveryForecast(
        healthy_at=healthy_at,
        target_at=earliest_deadline,
        marks=({"at": mark_time, "label": mark_label},),  # markers on the incident's time bar
        sentence=sentence,
    )


def _get_approval_step(progress: GroupProgress, person: Person | None, step: NextStep) -> NextStep:
    """Return `step` with the progress of the approval, and a prompt to review the plans if `person` may vote."""
    group = progress.group
    requests = [run.approval_request for run in progress.status.members]
    prefetch_related_objects(requests, "slots", "votes")
    approvers = {vote.person_id for request in requests for vote in request.votes.all()}
    if progress.is_stale:
        progress_text = "The plans are out of date."
    else:
        noun = "approval" if len(approvers) == 1 else "approvals"
        progress_text = f"{len(approvers)} {noun} so far."
    step = replace(
        step,
        text=f"{group.title}. {progress_text} Requested by {group.requester.name}.",
        action=f"View {group.reference}",
        until=min(request.current_deadline for request in requests),
    )

    if person is None:
        return step
    vote_scope = joint_votes.get_vote_scope(person, requests, now=timezone.now())
    if not vote_scope.permission:
        return step
    casts_required_vote = bool(vote_scope.assignments)  # otherwise the person only confirms the plans
    title = "Waiting for your approval" if casts_required_vote else "Waiting for your confirmation"
    return replace(step, title=title, action=f"Review {group.reference}", icon="undo-2")


def _describe_failure(progress: GroupProgress) -> str:
    """Summarise the group, with what happened if only one visible member has stopped."""
    failures = [member.failure for member in progress.stopped if member.failure]
    summary = describe_progress(progress)
    if len(failures) == 1:
        return f"{summary} {failures[0].headline}."
    return summary


def _get_failed_check_step(progress: GroupProgress) -> NextStep | None:
    """Link to a member whose follow-up checks failed, unless the incident was resolved afterwards."""
    resolved_at = get_survivor(progress.group.incident).resolved_at
    for member in progress.members:
        for stage in member.failed_checks:
            if stage.state == StageState.FAILED and not stage.ended_before(resolved_at):
                url = reverse("rollbacks:detail", args=[member.run.pk])
                text = f"{member.run.environment}: {stage.message}"
                return NextStep(
                    "Follow-up checks failed", text, state="failed", of="rollback", url=url, action="View checks"
                )
    return None

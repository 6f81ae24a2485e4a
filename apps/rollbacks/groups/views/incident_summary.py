"""An incident's next step and recovery forecast when its latest rollback is a coordinated one."""

from __future__ import annotations

from dataclasses import replace

from django.db.models import prefetch_related_objects
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.requests import joint_votes
from apps.incidents.next_step import NextStep, RecoveryForecast
from apps.rollbacks.engine.worker import count_live_workers
from apps.rollbacks.groups.views.progress import GroupProgress, describe_progress
from apps.rollbacks.groups.views.viewer_context import find_proposal_for_remaining, list_remaining
from apps.rollbacks.progress.forecast import get_recovery_target_at
from apps.rollbacks.states import RollbackState, StageState


def get_next_step(progress: GroupProgress, person: Person | None) -> NextStep | None:
    """Return what the group needs next, from `person`'s point of view, or None."""
    group = progress.group
    text = f"{group.reference}, {group.title}. {describe_progress(progress)}"
    step = NextStep(group.get_state_display(), text, group.state, "rollback", group.get_absolute_url(), "View rollback")
    if group.state == RollbackState.AWAITING_APPROVAL:
        return _get_approval_step(progress, person, step)
    if group.state == RollbackState.NEEDS_OPERATOR:
        return replace(step, text=_describe_failure(progress), action="Review options", until=progress.lapses_at)
    if group.finished_at is None:
        return step
    if group.approved_at and not group.incident.resolved_at and list_remaining(progress):
        step = replace(step, title=f"Rollback {step.title.lower()}", text=_describe_failure(progress))
        proposal = find_proposal_for_remaining(person, progress) if person else None
        return replace(step, url=proposal["url"], action=proposal["label"], icon="undo-2") if proposal else step
    return _get_failed_check_step(progress)


def get_forecast(progress: GroupProgress) -> RecoveryForecast | None:
    """Forecast when the last stage will have been verified."""
    group, now = progress.group, timezone.now()
    if group.finished_at and group.state != RollbackState.SUCCEEDED:
        return None
    remaining = progress.estimate_remaining(now) if count_live_workers() else None
    sentence = ""
    if remaining is not None and group.approved_at is None:
        sentence = f"Estimated duration if approved now: {max(1, round(remaining.total_seconds() / 60))} min."
    return RecoveryForecast(
        healthy_at=group.finished_at or (None if remaining is None else now + remaining),
        target_at=min(filter(None, (get_recovery_target_at(member.run) for member in progress.members)), default=None),
        marks=(
            {"at": group.approved_at or group.proposed_at, "label": "approved" if group.approved_at else "requested"},
        ),
        sentence=sentence,
    )


def _get_approval_step(progress: GroupProgress, person: Person | None, step: NextStep) -> NextStep:
    group, requests = progress.group, [run.approval_request for run in progress.status.members]
    prefetch_related_objects(requests, "slots", "votes")
    approvers = {vote.person_id for request in requests for vote in request.votes.all()}
    progress_text = f"{len(approvers)} {'approval' if len(approvers) == 1 else 'approvals'} so far."
    if progress.is_stale:
        progress_text = "The plans are out of date."
    step = replace(
        step,
        text=f"{group.title}. {progress_text} Requested by {group.requester.name}.",
        action=f"View {group.reference}",
        until=min(request.current_deadline for request in requests),
    )
    vote_scope = joint_votes.get_vote_scope(person, requests, now=timezone.now()) if person else None
    if vote_scope is None or not vote_scope.permission:
        return step
    title = "Waiting for your approval" if vote_scope.assignments else "Waiting for your confirmation"
    return replace(step, title=title, action=f"Review {group.reference}", icon="undo-2")


def _describe_failure(progress: GroupProgress) -> str:
    """Summarise the group, with what happened if only one visible member has stopped."""
    failures = [member.failure for member in progress.stopped if member.failure]
    return describe_progress(progress) + (f" {failures[0].headline}." if len(failures) == 1 else "")


def _get_failed_check_step(progress: GroupProgress) -> NextStep | None:
    """Link to a member whose follow-up checks failed, unless the incident was resolved afterwards."""
    resolved_at = progress.group.incident.resolved_at
    for member in progress.members:
        for stage in member.failed_checks:
            if stage.state == StageState.FAILED and not stage.ended_before(resolved_at):
                url = reverse("rollbacks:detail", args=[member.run.pk])
                text = f"{member.run.environment}: {stage.message}"
                return NextStep("Follow-up checks failed", text, "failed", "rollback", url, "View checks")
    return None

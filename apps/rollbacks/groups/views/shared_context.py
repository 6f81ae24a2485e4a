"""The group page's context that an audience shares, used for the initial render, the stream and polling."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from django.template.loader import render_to_string
from django.utils import timezone

from apps.accounts.permissions import Visibility
from apps.approvals.control_changes import describe_recent_changes
from apps.approvals.models import ApprovalState
from apps.deployments.events import PRODUCTION_SUBJECT_KINDS
from apps.deployments.freezes import format_scope
from apps.deployments.models import Freeze
from apps.incidents.page import get_label
from apps.incidents.timeline import get_audience_visibility
from apps.rollbacks.groups.views import review
from apps.rollbacks.groups.views.progress import GroupProgress, MemberProgress, describe_progress, load_progress
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.data_loss import LossStatus, list_loss_statuses
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.presenters import PlanReview, group_by_value
from apps.rollbacks.progress.queue_position import RunAhead, find_run_ahead
from apps.rollbacks.states import RollbackState
from apps.rollbacks.views import run_page
from apps.timeline.live import get_latest_seq, live_topic
from apps.timeline.models import Event

TOPIC = "rollback-group"  # keyed by the audience's first visible member, against which access is checked


def build_shared_context(progress: GroupProgress, visibility: Visibility) -> dict[str, object]:
    """Return the part of a rollback group's page context that is the same for all viewers with this visibility."""
    group = progress.group
    members = progress.members
    now = timezone.now()
    approval_sections = review.list_approval_sections(members)
    is_pending = group.state == RollbackState.AWAITING_APPROVAL
    requests = [member.rollback.approval_request for member in members]
    open_requests = [request for request in requests if request.state == ApprovalState.OPEN]
    plan_review = PlanReview(members)
    role_labels = approval_sections[0].value["names"]  # every approval card has loaded them
    unapproved_members = () if group.approved_at else members
    return {
        "group": group,
        "incident_url": get_label(group.incident, visibility).url,
        "progress": progress,
        "summary": describe_progress(progress),
        "remaining": None if progress.is_overrunning(now) else progress.estimate_remaining(now),
        "freezes": _list_freezes(progress),
        "runs_ahead": _list_runs_ahead(progress, now),  # other rollbacks that must finish first
        "failures": review.list_failures(progress.stopped),
        "stale_members": [member for member in members if member.is_stale],
        "new_risks": _list_new_risks(members),
        "approval_sections": approval_sections,
        "most_urgent_request": min(open_requests, key=lambda request: request.current_deadline, default=None),
        # Warn approvers of approval controls that were recently weakened.
        "control_changes": describe_recent_changes(group.organisation_id, visibility) if is_pending else [],
        "review": None if group.approved_at else plan_review,
        "plans": group_by_value(unapproved_members, lambda member: [review.build_plan_context(member, role_labels)]),
        "code_changes": plan_review.code_changes,
        "losses": [loss.text for loss in plan_review.losses],
        "risks": [risk.text for risk in plan_review.risks],
        "incurred_losses": _list_incurred_losses(members),
    }


def is_relevant_event(event: Event, key: str) -> bool:
    """Return True if the event affects a member's page, or may change which release an environment serves."""
    return event.subject_kind in PRODUCTION_SUBJECT_KINDS or run_page.is_relevant_event(event, key)


@live_topic(TOPIC, concerns=is_relevant_event)
def render_fragments(key: str, audience: str) -> str:
    """Render the page's partials for the stream and for polling."""
    organisation_id, group_id = Rollback.objects.values_list("organisation_id", "group_id").get(pk=key)
    cursor = get_latest_seq(organisation_id)  # first, so that the content is never older than the cursor
    visibility = get_audience_visibility(audience)
    context = build_shared_context(load_progress(group_id, visibility), visibility)
    return render_to_string("rollbacks/groups/_partials.html", {**context, "stream_cursor": cursor})


def _list_runs_ahead(progress: GroupProgress, now: datetime) -> list[tuple[MemberProgress, RunAhead]]:
    """Pair each of the group's rollbacks with any unrelated run that it must wait for. One query if there are none."""
    has_started = progress.group.current_stage > 0
    if has_started or progress.group.finished_at:
        return []
    other_runs = Rollback.objects.active().exclude(group=progress.group)
    environment_ids = [member.rollback.environment_id for member in progress.members]
    busy_ids = set(other_runs.filter(environment__in=environment_ids).values_list("environment_id", flat=True))

    runs_ahead = []
    for member in progress.members:
        if member.rollback.environment_id in busy_ids:
            run_ahead = find_run_ahead(member.rollback, now)
            if run_ahead:
                runs_ahead.append((member, run_ahead))
    return runs_ahead


def _list_new_risks(members: Sequence[MemberProgress]) -> list[str]:
    """Say which plans lack a data loss or a schema risk that became known after planning."""
    outdated = [member for member in members if member.rollback.is_outdated and not member.is_stale]
    return [f"In {member.environment}, {risk}." for member in outdated if (risk := describe_new_risk(member.rollback))]


def _list_freezes(progress: GroupProgress) -> list[tuple[Freeze, str]]:
    """Return the freezes that cover a visible member, each with a label for its scope."""
    if not progress.is_frozen:
        return []
    freezes = Freeze.objects.active().filter(organisation_id=progress.group.organisation_id, stops="rollbacks")
    return [
        (freeze, format_scope(freeze))
        for freeze in freezes.select_related("created_by", "service", "environment__service").order_by("created_at")
        if any(freeze.covers(member.rollback.environment) for member in progress.members)
    ]


def _list_incurred_losses(members: Sequence[MemberProgress]) -> list[LossStatus]:
    """Return the data that was lost, or may have been, with the environments that lost it."""
    items = group_by_value(members, lambda member: list_loss_statuses(member.steps, member.plan))
    return [replace(item.value, text=f"{item.value.text} ({item.label})") for item in items if item.value.is_possible]

"""Per-user context for the rollback page. It must never be rendered into a shared fragment."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from uuid import UUID

from django.db.models import QuerySet
from django.urls import reverse
from django.utils import timezone

from apps.accounts.models import Person
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.approvals import permissions as approvals
from apps.approvals.break_glass.settings import may_enable_alone
from apps.approvals.models import ApprovalState
from apps.approvals.requests import may_start_without_approvers, needs_no_approvers
from apps.core.exceptions import NotFoundError
from apps.rollbacks import paused_runs, permissions, proposals
from apps.rollbacks.engine.late_results import may_continue
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups.views import membership
from apps.rollbacks.interventions.options import describe_cancellation
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.outcomes.step_outcomes import OutcomeSummary
from apps.rollbacks.planning.plan_types import PlanDocument
from apps.rollbacks.planning.title import build_run_title, get_run_noun
from apps.rollbacks.states import ACTIVE_STATES, STEP_IN_PROGRESS_STATES, RollbackState
from apps.rollbacks.views.run_page import with_page_relations
from apps.web.requests import Request
from rollback_portal.text import join_names

NOTHING_SENT_MESSAGE = "No requests have been sent, so nothing will change."
APPROVAL_EXPIRED_MESSAGE = "The approval has expired. No requests were sent."
RESUME_APPROVAL_MESSAGE = "After a long wait, one more user must approve before the run resumes."


def build_ballot(
    rollback: Rollback, request: Request, card: Mapping[str, Any], plan: PlanDocument
) -> dict[str, object]:
    """Return the context of the viewer's vote form. `card` is the context of the page's list of approvers."""
    person = request.person
    approval_request = rollback.approval_request
    now = timezone.now()
    permission, _slot = approvals.resolve_voter_slot(person, approval_request, now=now)  # may the viewer vote?
    needs_no_approver = needs_no_approvers(approval_request)
    if needs_no_approver:  # the button then starts the run instead of casting a vote
        permission = may_start_without_approvers(person, approval_request, now=now)

    required_count = len(approval_request.slots.all())  # one slot per required approval
    votes = approval_request.votes.all()
    approval_count = sum(vote.decision == "approve" for vote in votes)
    run_awaits_approval = rollback.state == RollbackState.AWAITING_APPROVAL
    is_request_open = approval_request.state == ApprovalState.OPEN
    is_requester = person.pk == rollback.requester_id
    can_vote = bool(permission) and run_awaits_approval
    has_voted = is_request_open and any(vote.person_id == person.pk for vote in votes)
    needs_other_voter = is_request_open and not (can_vote or has_voted or needs_no_approver)

    return {
        "can_vote": can_vote,
        "status_text": _describe_pending_approvers(card) if has_voted else permission.reason,
        "is_requester": is_requester and run_awaits_approval,
        "may_take_over": (
            needs_other_voter and proposals.can_take_over(rollback) and proposals.may_take_over(person, rollback)
        ),
        "needs_no_approver": needs_no_approver,
        "vote_number": approval_count + 1,
        "required_count": required_count,
        "is_last_vote": approval_count + 1 == required_count,
        "action_label": build_run_title(rollback, plan).short,
        "has_voted": has_voted,
        # If an AI assistant's proposal is waiting for its owner to confirm it, others can make their own.
        "may_propose_instead": approval_request.awaits_assistant_owner and permissions.may_propose(person, rollback),
        # An organisation's only operator is offered the option to enable break-glass.
        "may_work_alone": is_requester and is_request_open and may_enable_alone(person),
    }


def _describe_pending_approvers(card: Mapping[str, Any]) -> str:
    """Name the outstanding approvers, for a viewer who has already approved."""
    pending_approvers = [f"{row['name']} ({row['role']})" for row in card["rows"] if row["state"] == "waiting"]
    return f"Waiting for {join_names(pending_approvers, 'and')}." if pending_approvers else ""


def get_available_actions(
    rollback: Rollback, person: Person, steps: Sequence[Mapping[str, Any]], summary: OutcomeSummary
) -> dict[str, object]:
    """Return whether the viewer may pause, resume or cancel now, with a reason if not."""
    permission = permissions.may_operate(person, rollback)
    if not permission:
        return {"denial_reason": permission.reason if rollback.state in ACTIVE_STATES else ""}
    if rollback.group_id:  # a member of a coordinated rollback is controlled through its group
        if rollback.finished_at:
            return {"denial_reason": ""}  # no actions, and nothing to explain
        return _get_member_actions(rollback.group_id, person)
    return _get_single_run_actions(rollback, person, steps, summary)


def _get_single_run_actions(
    rollback: Rollback, person: Person, steps: Sequence[Mapping[str, Any]], summary: OutcomeSummary
) -> dict[str, object]:
    """Return which buttons an operator gets for a run outside a group, and the notices that go with them."""
    cancel_permission = permissions.can_cancel(rollback)
    is_stopped = rollback.state == RollbackState.NEEDS_OPERATOR
    approval_expired = not is_stopped and paused_runs.is_approval_expired(rollback)
    awaits_resume_approval = rollback.pause_requested and paused_runs.get_open_resume_requests(rollback).exists()
    if is_stopped:
        resume_notice = ""  # resuming only clears its pause, which needs no approval
    elif approval_expired:
        resume_notice = APPROVAL_EXPIRED_MESSAGE
    elif awaits_resume_approval:
        resume_notice = RESUME_APPROVAL_MESSAGE
    else:
        resume_notice = paused_runs.get_resume_blocker(rollback, person)

    denial_reason = ""
    cancel_summary = ""
    if rollback.state in ACTIVE_STATES:
        if cancel_permission:
            consequences = describe_cancellation(steps, summary) + _format_uninterruptible_steps(steps)
            cancel_summary = f"If you cancel now, {consequences}"
        else:
            denial_reason = cancel_permission.reason
    return {
        "pause": bool(permissions.can_pause(rollback)) and (not is_stopped or may_continue(rollback)),
        "resume": bool(permissions.can_resume(rollback)) and not resume_notice,
        "replan": approval_expired and bool(permissions.may_propose(person, rollback)),
        "resume_notice": resume_notice,
        "cancel": bool(cancel_permission),
        "denial_reason": denial_reason,
        "cancel_summary": cancel_summary,
    }


def _get_member_actions(group_id: UUID, person: Person) -> dict[str, object]:
    """Return the group's controls, as offered on a member's page."""
    status = coordinator.load_status(group_id)
    scope_notice = f"Pausing or cancelling acts on all {len(status.members)} environments of {status.group.reference}."
    return {**membership.get_controls(person, status), "resume_notice": "", "cancel_summary": scope_notice}


def _format_uninterruptible_steps(steps: Sequence[Mapping[str, Any]]) -> str:
    """Return a suffix that names the steps that cannot be interrupted, or how they would be stopped."""
    return "".join(f" Step {step['position']}: {step['runs_on']}" for step in steps if step.get("runs_on"))


def build_cancel_dialog(
    rollback: Rollback, steps: Sequence[Mapping[str, Any]], summary: OutcomeSummary
) -> dict[str, Any]:
    """Return the cancel dialog's context: its intro (`lead`), step outcomes (`points`) and dismiss label (`keep`)."""
    if rollback.group_id:
        return membership.build_cancel_dialog(coordinator.load_status(rollback.group_id))
    url = reverse("rollbacks:cancel", args=[rollback.pk])
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        title = "Withdraw this request?"
        return {
            "url": url,
            "title": title,
            "lead": NOTHING_SENT_MESSAGE,
            "points": [],
            "keep": "Keep request",
            "is_withdrawal": True,
        }
    step_outcomes = [
        {"state": step["state"], "text": f"{_get_cancel_outcome_label(step, summary)}: {step['title']}"}
        for step in steps
    ]
    lead = "No new requests will be sent."
    title = f"Cancel {rollback.reference} in {rollback.environment}?"
    noun = get_run_noun(get_planned_effects(rollback))
    dismiss_label = "Keep running" if rollback.state == RollbackState.RUNNING else f"Keep {noun}"
    return {"url": url, "title": title, "lead": lead, "points": step_outcomes, "keep": dismiss_label, "noun": noun}


def _get_cancel_outcome_label(step: Mapping[str, Any], summary: OutcomeSummary) -> str:
    """Return a label for what would happen to the step if the run were cancelled now."""
    position = step["position"]
    is_cleanup_step = step.get("turns_off")  # such as ending maintenance mode
    if is_cleanup_step:
        return "Will still run"
    is_running_interruptible_call = step.get("ends")
    if is_running_interruptible_call:
        return "Will be aborted"
    is_in_flight = any(request.position == position for request in summary.in_flight)
    is_running_automatically = step["state"] in STEP_IN_PROGRESS_STATES and not step.get("by_hand")
    if is_in_flight or is_running_automatically:
        return "Will finish first"
    positions_by_label = {
        "Remains applied": summary.applied,
        "Partially completed": summary.partially_applied,
        "Skipped": summary.skipped,
        "Undo not verified": summary.undo_unverified,
        "Undone": summary.undone,
        "Will not run": summary.not_applied,
    }
    return next((label for label, positions in positions_by_label.items() if position in positions), "Outcome unknown")


def get_rollback_or_404(request: Request, pk: UUID) -> Rollback:
    """Load a rollback with everything that its page needs. Raises `NotFoundError` or `ForbiddenError`."""
    return _get_permitted_rollback(request, pk, with_page_relations(Rollback.objects.visible_to(request.person)))


def get_minimal_rollback_or_404(request: Request, pk: UUID) -> Rollback:
    """Like `get_rollback_or_404`, but with only the plan and environment, for frequently polled views."""
    return _get_permitted_rollback(
        request, pk, Rollback.objects.visible_to(request.person).select_related("plan", "environment")
    )


def _get_permitted_rollback(request: Request, pk: UUID, queryset: QuerySet[Rollback]) -> Rollback:
    try:
        rollback = queryset.get(pk=pk)
    except Rollback.DoesNotExist:
        raise NotFoundError("Not found.") from None
    may(request.person, SEE_INTERNAL, rollback).raise_if_denied()
    return rollback

"""Operations on a single run, in lifecycle order: vote, start, pause, resume, cancel.

Pages and the API call them through `commands.py`, which also handles runs that belong to a group.
Proposing and planning are in `proposals.py`; operator decisions about a single step are in `interventions/`.
"""

from __future__ import annotations

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, Vote
from apps.approvals.requests import (
    Ballot,
    StaleRequestError,
    cast_vote,
    needs_no_approvers,
    require_participant,
    start_without_approvers,
    translate_vote_errors,
    void_request,
)
from apps.approvals.rules import enforce_removal_cooldown
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError, NotFoundError, PermissionResult
from apps.deployments.models import Environment
from apps.incidents import lifecycle
from apps.rollbacks import (
    checklists,
    environment_queue,
    events,
    paused_runs,
    permissions,
    recovery,
    step_requests,
    wake,
)
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes.step_outcomes import load_uninterruptible_notice
from apps.rollbacks.paused_runs import ApprovalValidity
from apps.rollbacks.planning.approval_rules import require_current_policy
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.planning.remarks import find_schema_risk
from apps.rollbacks.states import RollbackState, StepKind, StepState
from apps.rollbacks.transitions import record_run_event, transition_run
from apps.timeline.audit_log import SYSTEM, System

START_APPROVAL_KIND = "rollback.start"
STALE_PLAN_MESSAGE = (
    "The environment changed after this plan was created, so your approval was not recorded. Update the plan and "
    "approve again."
)


def vote_on_run(rollback: Rollback, ballot: Ballot, *, by: Person) -> Vote | None:
    """Vote on the rollback's approval request. The last required vote starts the run in the same transaction.

    If no approver is required, approving starts the run without creating a vote and returns None. Raises
    `StaleRequestError` if the live release changed since planning, in addition to the errors of `approvals.cast_vote`.
    """
    # `prioritise_hints` wakes the worker before other on-commit callbacks, such as notifications, run.
    with transaction.atomic(), wake.prioritise_hints():
        rollback = lock_with_approval_request(rollback)
        permissions.may_take_part(by, rollback).raise_if_denied()
        if ballot.is_approval and rollback.state == RollbackState.AWAITING_APPROVAL:
            try:
                _require_fresh_plan(rollback)
            except StaleRequestError:
                # If the user may not approve anyway, raise a permission error, because replanning would not help them.
                require_participant(by, [rollback.approval_request])
                raise

        try:
            if ballot.is_approval and needs_no_approvers(rollback.approval_request):
                _start_self_approved(rollback, ballot, by=by)
                return None
            return cast_vote(rollback.approval_request, ballot, by=by)
        except ApplicationError as error:  # report the rollback's state, not the approval request's
            error.extra = {**error.extra, "state": rollback.state}
            raise


def _start_self_approved(rollback: Rollback, ballot: Ballot, *, by: Person) -> None:
    """Start a run that needs no other approver, and record each accepted loss and risk in the audit log."""
    approval_request = rollback.approval_request
    is_first_start = start_without_approvers(approval_request, ballot, by=by)  # False for a repeated submission
    if is_first_start:
        schema_risk = find_schema_risk(approval_request)
        for loss in approval_request.losses:
            if loss != schema_risk:
                record_run_event(events.LOSS_ACCEPTED, rollback, by=by, loss=loss)
        for risk in filter(None, [schema_risk, *approval_request.risks]):
            record_run_event(events.RISK_ACCEPTED, rollback, by=by, risk=risk)


def is_stale(rollback: Rollback) -> bool:
    """Return whether the release that the plan replaces has changed since the plan was made."""
    return rollback.is_stale_in(Environment.objects.get(pk=rollback.environment_id))


def _require_fresh_plan(rollback: Rollback) -> None:
    """Raise `StaleRequestError` if, since planning, the target was found faulty or the live release has changed."""
    if faulty_target_message := describe_new_verdict(rollback):
        message = f"{faulty_target_message} Your approval was not recorded. {REPROPOSAL_ADVICE}"
        raise StaleRequestError(message, plan_hash=rollback.plan_hash, state=rollback.state)
    if is_stale(rollback):
        raise StaleRequestError(STALE_PLAN_MESSAGE, plan_hash=rollback.plan_hash, state=rollback.state)


def start(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Queue the run whose approval request was just granted."""
    rollback = lock(Rollback.objects.get(approval_request=approval_request))
    _require_fresh_plan(rollback)
    if risk := describe_new_risk(rollback):  # a worker withdraws the request, but may not have done so yet
        message = f"{rollback.reference} was not started, because {risk}. Update the plan and approve again."
        raise StaleRequestError(message, plan_hash=rollback.plan_hash, state=rollback.state)
    if not approval_request.break_glass_id:  # an emergency override bypasses the approval policy
        require_current_policy(rollback)
    if rollback.undoes_id:
        _cancel_undone_run(Rollback.objects.get(pk=rollback.undoes_id), rollback)
    rollback.approved_at = database_now()
    rollback.wake_at = rollback.approved_at
    rollback.save(update_fields=["approved_at", "wake_at"])
    with translate_vote_errors(approval_request):  # Postgres recounts the votes on this transition, and may reject it
        transition_run(rollback, RollbackState.QUEUED)

    # The audit log distinguishes a start without any votes (AUTHORISED) from one that people voted for (APPROVED).
    if approval_request.break_glass_id is not None:
        event_kind = events.AUTHORISED
        rule_label = "break-glass"
    else:
        event_kind = events.AUTHORISED if needs_no_approvers(approval_request) else events.APPROVED
        rule_name = approval_request.rule.get("name", "the rule")
        rule_label = f"“{rule_name}”"
    record_run_event(event_kind, rollback, by=by, title=approval_request.title, rule=rule_label)
    if rollback.group_id is None:  # a run in a coordinated rollback waits until its stage of the group starts
        begin_or_enqueue(rollback, by)


def _cancel_undone_run(run: Rollback, undo: Rollback) -> None:
    """Free the environment for an approved undo. The other members of the run's group are left alone."""
    step_requests.lock_open_requests(run)
    if permissions.can_cancel(lock_with_approval_request(run)):
        cancel(run, by=SYSTEM, reason=f"{undo.reference} undoes it.")


def reject(approval_request: ApprovalRequest, by: Person) -> None:
    """Close the rollback whose approval request was rejected."""
    rollback = lock(Rollback.objects.get(approval_request=approval_request))
    note = approval_request.votes.filter(decision="reject").values_list("note", flat=True).first() or ""
    transition_run(rollback, RollbackState.REJECTED, reason=note)
    record_run_event(events.REJECTED, rollback, by=by, title=approval_request.title)


def expire(approval_request: ApprovalRequest) -> None:
    """Close the rollback whose approval request expired."""
    rollback = lock(Rollback.objects.get(approval_request=approval_request))
    if rollback.state == RollbackState.AWAITING_APPROVAL:
        reason = (
            "The run was not started before the plan expired."
            if needs_no_approvers(approval_request)
            else "The approval request expired."
        )
        transition_run(rollback, RollbackState.EXPIRED, reason=reason)
        record_run_event(events.EXPIRED, rollback, by=SYSTEM, title=approval_request.title)


@transaction.atomic
def pause(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    """Request a pause before the next provider request. A request in flight is allowed to finish."""
    rollback = lock(rollback)
    permissions.may_operate(by, rollback).raise_if_denied()
    _require_allowed(permissions.can_pause(rollback), rollback)
    return request_pause(rollback, by=by, reason=reason)


def request_pause(rollback: Rollback, *, by: Person | System, reason: str) -> Rollback:
    """Request a pause of a locked run, without checking permissions."""
    rollback.pause_requested = True
    rollback.wake_at = database_now()
    rollback.save(update_fields=["pause_requested", "wake_at"])
    full_reason = _append_uninterruptible_notice(rollback, clean_reason(reason))
    record_run_event(events.PAUSE_REQUESTED, rollback, by=by, reason=full_reason)
    wake.wake_on_commit(rollback)
    return rollback


def pause_for_expiry(rollback: Rollback) -> None:
    """Pause a locked run whose approval has expired, unless it is already pausing."""
    if not rollback.pause_requested:
        request_pause(rollback, by=SYSTEM, reason="The approval has expired.")


@transaction.atomic
def resume(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    """Resume a paused run. One that is also stopped keeps waiting for a decision or a late result.

    If its approval has expired, request a renewal instead, or raise `ApplicationError` if the run has not begun.
    """
    # Lock the approval requests before the run, in the same order as voting, to avoid deadlocks.
    existing_approval_requests = step_requests.lock_open_requests(rollback)
    rollback = lock(rollback)
    permissions.may_operate(by, rollback).raise_if_denied()
    _require_allowed(permissions.can_resume(rollback), rollback)
    reason = clean_reason(reason)
    if rollback.state == RollbackState.NEEDS_OPERATOR:
        return clear_pause(rollback, by=by, reason=reason)  # its approval is checked before its next request

    validity = paused_runs.get_validity(rollback)
    if validity is ApprovalValidity.EXPIRED:  # before the run sent any request
        raise ApplicationError(
            f"The approval expired while {rollback.reference} was paused. No requests were sent. Update the "
            "plan and request approval again.",
            code="agreement_over",
            state=rollback.state,
        )
    if validity is ApprovalValidity.NEEDS_RENEWAL:  # expired after the run had begun
        if paused_runs.needs_resume_request(rollback, by=by):
            approval_request = paused_runs.request_resume_approval(rollback, by=by, reason=reason)
            is_new_request = approval_request not in existing_approval_requests
            if is_new_request:
                record_run_event(events.RESUME_REQUESTED, rollback, by=by, reason=reason)
            return rollback
        enforce_removal_cooldown(by)
        paused_runs.renew_approval(rollback)  # no one else could approve, so resume immediately
    return clear_pause(rollback, by=by, reason=reason)


def resume_after_approval(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Resume on the requester's behalf once the extra approval for a long pause is granted."""
    rollback = lock_requested_step(approval_request).rollback
    _require_allowed(permissions.can_resume(rollback), rollback)
    paused_runs.renew_approval(rollback)
    clear_pause(rollback, by=approval_request.requester, reason=approval_request.rule_reason)


def clear_pause(rollback: Rollback, *, by: Person, reason: str) -> Rollback:
    """Clear the pause of a locked run, without checking permissions."""
    rollback.pause_requested = False
    rollback.wake_at = database_now()
    rollback.save(update_fields=["pause_requested", "wake_at"])
    if rollback.state == RollbackState.PAUSED:
        transition_run(rollback, RollbackState.RUNNING)
        _reset_step_timers(rollback)
    record_run_event(events.RESUMED, rollback, by=by, title=rollback.title, reason=reason)
    wake.wake_on_commit(rollback)
    return rollback


@transaction.atomic
def cancel(rollback: Rollback, *, by: Person | System, reason: str) -> Rollback:
    """Cancel the run so that it sends no new requests.

    The worker first establishes the outcome of any request in flight. Applied changes are kept and reported.
    """
    step_approval_requests = step_requests.lock_open_requests(rollback)
    rollback = lock_with_approval_request(rollback)
    permissions.may_operate(by, rollback).raise_if_denied()
    _require_allowed(permissions.can_cancel(rollback), rollback)
    title = rollback.title
    full_reason = clean_reason(reason)

    if rollback.state == RollbackState.AWAITING_APPROVAL:
        void_request(rollback.approval_request, by=by, reason=full_reason)
        transition_run(rollback, RollbackState.CANCELLED, reason=f"Nothing was changed. {full_reason}")
    elif rollback.state == RollbackState.QUEUED and environment_queue.list_runs_ahead(rollback):
        # The run is queued behind others in its environment and has changed nothing, so cancel it immediately.
        transition_run(rollback, RollbackState.CANCELLED, reason=f"Nothing was changed. {full_reason}")
        # Runs that only monitor a finished change do not block this one. If all those ahead are of that kind, this run
        # has already marked the incident as rolling back, so update the incident.
        if not environment_queue.find_blocking_run(rollback):
            recovery.end_after_run(rollback, reason=full_reason, by=by)
    else:  # a worker may be acting on the run, so it completes the cancellation
        rollback.cancel_requested = True
        rollback.wake_at = database_now()
        rollback.save(update_fields=["cancel_requested", "wake_at"])
        transition_run(rollback, RollbackState.CANCELLING, reason=full_reason)
        step_requests.withdraw(step_approval_requests, by=by, reason=f"{rollback.reference} was cancelled")
        wake.wake_on_commit(rollback)

    full_reason = _append_uninterruptible_notice(rollback, full_reason)
    record_run_event(events.CANCEL_REQUESTED, rollback, by=by, title=title, reason=full_reason)
    return rollback


def lock(rollback: Rollback) -> Rollback:
    """Lock the rollback's row until the transaction ends and return a fresh instance.

    Related rows are read in a second query: a join in the locking query could return an outdated approval request after
    waiting for the lock.
    """
    Rollback.objects.select_for_update(no_key=True).get(pk=rollback.pk)
    return Rollback.objects.select_related("approval_request", "incident", "organisation").get(pk=rollback.pk)


def lock_with_approval_request(rollback: Rollback) -> Rollback:
    """Lock the approval request and then the rollback. Voting uses the same order, which avoids deadlocks.

    Raises the approvals app's stale error if the rollback was replanned in the meantime.
    """
    approval_request_id = Rollback.objects.values_list("approval_request_id", flat=True).get(pk=rollback.pk)
    ApprovalRequest.objects.select_for_update().get(pk=approval_request_id)
    rollback = lock(rollback)
    if rollback.approval_request_id != approval_request_id:
        raise StaleRequestError(
            "The plan was just updated, so your action was not applied. Review the new plan.",
            plan_hash=rollback.plan_hash,
            state=rollback.state,
        )
    return rollback


def lock_step(rollback: Rollback, position: int, *, by: Person, reason: str | None) -> Step:
    """Lock the rollback for an operator decision and return the step at `position`. Its `rollback` is the locked run.

    Raises `ForbiddenError`, `InvalidInputError` if the reason is empty, or `NotFoundError` for an unknown step.
    `reason` is None for an action that needs none.
    """
    rollback = lock(rollback)
    permissions.may_operate(by, rollback).raise_if_denied()
    if reason is not None:
        clean_reason(reason)  # only validates
    step = rollback.steps.filter(position=position).first()
    if step is None:
        raise NotFoundError("Step not found.")
    return step


def lock_requested_step(approval_request: ApprovalRequest) -> Step:
    """Return the step that an approval request is about, with its run (`step.rollback`) locked for update."""
    step = Step.objects.select_related("rollback").get(
        pk=approval_request.subject_id, organisation_id=approval_request.organisation_id
    )
    locked_run = lock(step.rollback)
    return locked_run.steps.get(pk=step.pk)  # reload, because it may have changed before the lock was acquired


def begin_or_enqueue(rollback: Rollback, by: Person | System) -> None:
    """Begin the run, or record which run it waits for. Only one run may change an environment at a time."""
    if blocking_run := environment_queue.find_blocking_run(rollback):
        record_run_event(events.QUEUED, rollback, by=by, title=rollback.title, ahead=blocking_run.reference)
        wake.wake_on_commit(rollback)  # a worker takes over the queued run without waiting for its next poll
        return
    begin(rollback, by)


def begin(rollback: Rollback, by: Person | System) -> None:
    """Apply the side effects of a start: open the `during` checklists, begin incident recovery, wake a worker."""
    checklists.open_checklists(rollback, "during")
    if rollback.purpose.is_backward:
        lifecycle.start_recovery(rollback.incident, by=by)
    wake.wake_on_commit(rollback)


def _reset_step_timers(rollback: Rollback) -> None:
    """Restart the timeouts of steps in progress, so that the pause does not count against them."""
    now = database_now()
    rollback.steps.filter(state=StepState.RUNNING, kind=StepKind.CHECK).update(started_at=now)
    rollback.steps.filter(state=StepState.VERIFYING).update(applied_at=now)
    rollback.steps.filter(compensated=False, undo_until__isnull=False).update(undo_until=None)


def _append_uninterruptible_notice(rollback: Rollback, reason: str) -> str:
    """Append a notice to the reason if a step is running at its provider and cannot be interrupted."""
    notice = load_uninterruptible_notice(rollback)
    return f"{as_sentence(reason)} {notice}" if notice else reason


def _require_allowed(permission: PermissionResult, rollback: Rollback) -> None:
    if not permission:
        raise ApplicationError(permission.reason, state=rollback.state)


def clean_reason(text: str) -> str:
    """Return the trimmed reason for an operator action. Raises `InvalidInputError` if it is empty."""
    if not text.strip():
        raise InvalidInputError("Enter a reason. It will be recorded in the audit log.", field="reason")
    return text.strip()[:500]
